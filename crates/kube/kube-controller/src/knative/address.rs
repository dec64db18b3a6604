//! Points a bucket's Service at the autoscaler that holds the bucket's Lease, for replicas in a mesh that cannot reach
//! single pods.

use super::objects::api_resource;
use knative::bucket;
use knative::object::{ENDPOINTS, Kind, SERVICE};
use kube::Api;
use kube::api::DynamicObject;
use kube_api::client::Clients;
use kube_api::client::calls::{code, post_params};
use serde_json::Value;
use std::net::IpAddr;

const ENDPOINT_SLICE: Kind = Kind { api_version: "discovery.k8s.io/v1", name: "EndpointSlice" };

/// Points the Service of the bucket `name` at `ip`, through an EndpointSlice or an Endpoints object.
///
/// Older releases of Knative write Endpoints and may lack the permission for EndpointSlices. The
/// kind that is already there is updated, so a rollback finds no stale address beside its own.
pub(super) async fn publish(clients: &Clients, name: &str, ip: IpAddr) -> kube::Result<()> {
    let namespace = &clients.namespace;
    let service = Desired::new(clients, SERVICE, bucket::service(name, namespace))?;
    let slice = Desired::new(clients, ENDPOINT_SLICE, bucket::endpoint_slice(name, namespace, ip))?;
    let endpoints = Desired::new(clients, ENDPOINTS, bucket::endpoints(name, namespace, ip))?;
    // A 409 means that the Service exists already.
    if let Err(error) = service.create().await
        && code(&error) != Some(409)
    {
        return Err(error);
    }
    // If neither kind can be updated, an EndpointSlice is created, or an Endpoints object where slices are forbidden.
    let to_create = match slice.replace(name).await {
        Err(error) if code(&error) == Some(404) => &slice,
        Err(error) if code(&error) == Some(403) => &endpoints,
        other => return other,
    };
    match endpoints.replace(name).await {
        Err(error) if matches!(code(&error), Some(403 | 404)) => to_create.create().await,
        other => other,
    }
}

struct Desired {
    api: Api<DynamicObject>,
    object: DynamicObject,
}

impl Desired {
    fn new(clients: &Clients, kind: Kind, json: Value) -> kube::Result<Desired> {
        let api = Api::namespaced_with(clients.client.clone(), &clients.namespace, &api_resource(kind));
        Ok(Desired { api, object: serde_json::from_value(json).map_err(kube::Error::SerdeError)? })
    }

    async fn create(&self) -> kube::Result<()> {
        self.api.create(&post_params(), &self.object).await.map(drop)
    }

    async fn replace(&self, name: &str) -> kube::Result<()> {
        self.api.replace(name, &post_params(), &self.object).await.map(drop)
    }
}
