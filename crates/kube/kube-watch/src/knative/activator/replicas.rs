//! What a replica tells other replicas and sidecars. It uses Knative's profiling port, the one
//! port of `activator-service` that carries no requests and is always open.

use super::objects::Objects;
use crate::routing::knative::{Progress, States};
use bytes::Bytes;
use http::{Request, Response, StatusCode};
use http_proxy::body::Body;
use http_proxy::client::simple::SimpleClient;
use http_proxy::server::side;
use kube_api::name::Name;
use kube_api::names::ANNOUNCE_PORT;
use kube_ingress::Origin;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

const TIMEOUT: Duration = Duration::from_secs(1);

/// The state that the replica port shows. Clones share it.
#[derive(Clone)]
pub struct Replicas {
    pub(super) objects: Arc<Objects>,
    pub(super) announcing: Option<watch::Receiver<bool>>,
    pub(super) states: watch::Receiver<Arc<States>>,
}

impl Replicas {
    /// `/activators` lists where sidecars announce, one address per line.
    /// `/ingresses/NAMESPACE/NAME/UID/GENERATION` succeeds if this replica serves that version.
    pub fn respond(&self, path: &str) -> Response<Body> {
        match *path.splitn(7, '/').collect::<Vec<_>>() {
            ["", "activators"] if self.announcing.as_ref().is_some_and(|enabled| *enabled.borrow()) => {
                let line = |ip: &_| format!("{}\n", SocketAddr::new(*ip, ANNOUNCE_PORT));
                Response::new(Body::full(Bytes::from(String::from_iter(
                    self.objects.activators.borrow().iter().map(line),
                ))))
            }
            ["", "ingresses", namespace, name, _, _] => {
                let name = Name::new(namespace, name);
                match self.states.borrow().get(&name) {
                    Some((origin, Progress::Served)) if path == path_of(&name, origin) => Response::new(Body::empty()),
                    _ => side::not_found(),
                }
            }
            _ => side::not_found(),
        }
    }
}

fn path_of(name: &Name, origin: &Origin) -> String {
    format!("/ingresses/{name}/{}/{}", origin.uid, origin.generation)
}

/// Asks a replica whether it serves this version of a KIngress.
pub(super) async fn serves(replica: SocketAddr, name: &Name, origin: &Origin) -> Result<(), String> {
    let exchange =
        async { SimpleClient::connect(&replica.to_string()).await?.send(Request::get(path_of(name, origin))).await };
    match tokio::time::timeout(TIMEOUT, exchange).await {
        Ok(Ok(response)) if response.status() == StatusCode::OK => Ok(()),
        Ok(Ok(_)) => Err(format!("replica {replica} does not serve this generation yet")),
        Ok(Err(error)) => Err(format!("replica {replica}: {error}")),
        Err(_) => Err(format!("replica {replica} does not respond")),
    }
}
