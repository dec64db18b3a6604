//! The mutating webhook. It injects pods, and it keeps a re-applied selector
//! off an adopted Service, which would send requests past the sidecar for a
//! moment. It never denies a request.

use super::{Injector, certificate};
use crate::api;
use crate::cluster::Name;
use crate::cluster::cache::Entry;
use crate::cluster::decode::without_managed_fields;
use crate::cluster::errors::without_values;
use crate::cluster::pod::PodInfo;
use crate::controller::objects::ServiceInfo;
use crate::controller::{Context, adopt};
use bytes::Bytes;
use http::header::CONTENT_TYPE;
use http::{Request, Response, StatusCode};
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use kube::api::DynamicObject;
use kube::core::admission::{AdmissionRequest, AdmissionResponse, AdmissionReview};
use plumbing::internal::accept::{self, Limits};
use plumbing::runtime::shutdown::Shutdown;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;
use tower::BoxError;

/// The API server's own limit for a request body.
const BODY_BYTES_MAX: usize = 3 << 20;
/// Reviews are short, so a fixed lifetime covers every way to stall.
const LIMITS: Limits = Limits { connections: 1024, per_peer: 64, lifetime: Duration::from_secs(30) };

struct Webhook {
    context: Arc<Context>,
    injector: Injector,
}

pub(crate) async fn serve(listener: TcpListener, context: Arc<Context>, injector: Injector, ready: CancellationToken) {
    context.synced().await;
    let tls = watch::Sender::<Option<TlsAcceptor>>::new(None);
    let webhook = Arc::new(Webhook { context: context.clone(), injector });
    let rotating = certificate::maintain(&context.cluster, |acceptor| {
        tls.send_replace(Some(acceptor));
        ready.cancel();
    });
    let never = Shutdown::new();
    let serving = accept::serve(listener, LIMITS, &never, |stream, _| {
        let (acceptor, webhook) = (tls.borrow().clone(), webhook.clone());
        async move {
            let Some(acceptor) = acceptor else { return };
            let Ok(stream) = acceptor.accept(stream).await else { return };
            let service = service_fn(|request| webhook.clone().respond(request));
            // The API server does not retry a call that meets a closing connection.
            let _ = http1::Builder::new().keep_alive(false).serve_connection(TokioIo::new(stream), service).await;
        }
    });
    tokio::join!(rotating, serving);
}

impl Webhook {
    async fn respond(self: Arc<Self>, request: Request<Incoming>) -> http::Result<Response<Full<Bytes>>> {
        let body = Limited::new(request.into_body(), BODY_BYTES_MAX).collect().await;
        match body.and_then(|body| self.review(&body.to_bytes())) {
            Ok(review) => Response::builder().header(CONTENT_TYPE, "application/json").body(review.into()),
            Err(error) => Response::builder()
                .status(StatusCode::BAD_REQUEST)
                .header(CONTENT_TYPE, "text/plain")
                .header(plumbing::message::headers::REASON, plumbing::message::reason::Reason::Malformed.code())
                .body(format!("invalid AdmissionReview: {error}\n").into()),
        }
    }

    fn review(&self, body: &[u8]) -> Result<Vec<u8>, BoxError> {
        let request: AdmissionRequest<DynamicObject> =
            serde_json::from_str::<AdmissionReview<_>>(&without_managed_fields(body))?.try_into()?;
        let name = Name::new(request.namespace.as_deref().unwrap_or_default(), request.name.as_str());
        let object = serde_json::to_value(&request.object)?;
        let mutated = match request.kind.kind.as_str() {
            "Pod" => self.pod(name, &object),
            "Service" => self.service(name, &object),
            _ => Ok(None),
        };
        let mut response = AdmissionResponse::from(&request);
        match mutated {
            Ok(Some(mutated)) => response = response.with_patch(json_patch::diff(&object, &mutated))?,
            Ok(None) => {}
            Err(error) => {
                tracing::warn!(namespace = request.namespace, %error, "admitted an object unchanged");
                response.warnings = Some(vec![format!("Zeroscale left the object unchanged: {error}")]);
            }
        }
        Ok(serde_json::to_vec(&response.into_review())?)
    }

    fn pod(&self, name: Name, object: &Value) -> Result<Option<Value>, BoxError> {
        let (context, pod) = (&self.context, PodInfo::new(name, decode(object)?, None));
        let bound = context.cluster.services_of(&pod).find_map(|scaled| Some((scaled.route()?.port.clone(), scaled)));
        // A workload that is applied with its ScaledService creates pods before the two are bound.
        let unbound = || {
            let key = pod.workload_key()?;
            let scaled = context.cluster.scaled.find(key).pop();
            let scaled =
                scaled.filter(|scaled| scaled.spec.is_scaled_by_keda() || context.hpas.find(key).is_empty())?;
            let wanted = scaled.spec.service.as_ref()?;
            let service = context.service(&scaled.name, &wanted.name)?;
            Some((api::scaled_port(wanted, &service.spec).ok()?, scaled))
        };
        match bound.or_else(unbound) {
            Some((port, scaled)) if scaled.spec.sidecar && !scaled.deleting && pod.sidecar.is_none() => {
                Ok(Some(self.injector.inject(object, &scaled.name.name, &scaled.settings, &port)?))
            }
            _ => Ok(None),
        }
    }

    fn service(&self, name: Name, object: &Value) -> Result<Option<Value>, BoxError> {
        let service = ServiceInfo::new(name, decode(object)?, None);
        let users = self.context.cluster.scaled.find(service.key());
        let is_managed =
            users.iter().any(|scaled| !scaled.deleting && scaled.held_keys().any(|key| key == service.key()));
        Ok(adopt::patch(&service).filter(|_| is_managed).map(|patch| {
            let mut object = object.clone();
            json_patch::merge(&mut object, &patch);
            object
        }))
    }
}

fn decode<K: DeserializeOwned>(object: &Value) -> Result<K, String> {
    K::deserialize(object).map_err(|error| format!("it does not decode: {}", without_values(&error)))
}
