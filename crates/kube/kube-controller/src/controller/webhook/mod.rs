//! The mutating webhook.
//!
//! It adds the sidecar to [`pods`]. It also keeps an applied manifest from undoing an adoption: a Service gets no selector
//! back, and [`workloads`] keep their replicas. The only write that it denies is a stop that would have no effect.

mod certificate;
mod pods;
mod workloads;

use super::adopt;
use bytes::Bytes;
use http::header::CONTENT_TYPE;
use http::{Request, Response, StatusCode};
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use k8s_openapi::jiff::Timestamp;
use kube::api::DynamicObject;
use kube::core::admission::{AdmissionRequest, AdmissionResponse, AdmissionReview};
use kube_api::cache::Entry;
use kube_api::client::decode::without_managed_fields;
use kube_api::client::errors::without_values;
use kube_api::name::Name;
use kube_api::names::SELECTOR_ANNOTATION;
use kube_api::workload;
use kube_checks::context::Context;
use kube_checks::objects::ServiceInfo;
use runtime::net::accept::{self, Limits};
use runtime::shutdown::Shutdown;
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

pub(super) struct Webhook {
    pub(super) context: Arc<Context>,
}

pub(super) struct Mutation {
    pub(super) object: Value,
    /// For whoever sent the object.
    warning: Option<String>,
}

/// Serves reviews, and signals that there is a certificate to serve with by cancelling `ready`.
pub(super) async fn serve(listener: TcpListener, webhook: Webhook, ready: CancellationToken) {
    let context = webhook.context.clone();
    let webhook = Arc::new(webhook);
    context.synced().await;
    let tls = watch::Sender::<Option<TlsAcceptor>>::new(None);
    let rotating = certificate::maintain(&context.cluster, |acceptor| {
        tls.send_replace(Some(acceptor));
        ready.cancel();
    });
    let never = Shutdown::new();
    let serving = accept::serve(listener, LIMITS, &never, |stream, _| {
        let acceptor = tls.borrow().clone();
        let webhook = webhook.clone();
        async move {
            let Some(acceptor) = acceptor else { return };
            let Ok(stream) = acceptor.accept(stream).await else { return };
            let service = service_fn(|request| webhook.clone().respond(request));
            // Keep-alive is off, because the API server does not retry a call that meets a closing connection.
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
                .header(
                    http_proxy::message::headers::REASON,
                    http_proxy::message::reason_code::ReasonCode::Malformed.name(),
                )
                .body(format!("invalid AdmissionReview: {error}\n").into()),
        }
    }

    fn review(&self, body: &[u8]) -> Result<Vec<u8>, BoxError> {
        let request: AdmissionRequest<DynamicObject> =
            serde_json::from_str::<AdmissionReview<_>>(&without_managed_fields(body))?.try_into()?;
        let name = Name::new(request.namespace.as_deref().unwrap_or_default(), request.name.as_str());
        let object = serde_json::to_value(&request.object)?;
        let old = &serde_json::to_value(&request.old_object)?;
        // `kubectl diff` and GitOps tools would show a time in a dry run as drift.
        let time = (!request.dry_run).then(Timestamp::now);
        let mut response = AdmissionResponse::from(&request);
        if let Some(denial) = self.denial(&request.resource.resource, &name, &object, old) {
            return Ok(serde_json::to_vec(&response.deny(denial).into_review())?);
        }
        match self.mutate(&request.kind.kind, name, &object, old, time) {
            Ok(Some(Mutation { object: mutated, warning })) => {
                response = response.with_patch(json_patch::diff(&object, &mutated))?;
                response.warnings = warning.map(|warning| vec![warning]);
            }
            Ok(None) => {}
            Err(error) => {
                tracing::warn!(namespace = request.namespace, %error, "admitted an object unchanged");
                response.warnings = Some(vec![format!("Zeroscale left the object unchanged: {error}")]);
            }
        }
        Ok(serde_json::to_vec(&response.into_review())?)
    }

    /// Why the write must fail. `object` is of this resource, or is its scale.
    pub(super) fn denial(&self, resource: &str, name: &Name, object: &Value, old: &Value) -> Option<String> {
        let kind = workload::kinds().into_iter().find(|kind| kind.plural == resource)?.kind;
        workloads::denial(&self.context, &kind, name, object, old)
    }

    /// Returns `None` to admit `object` as it is. `old` is the stored object, and `time` is `None` in a dry run.
    pub(super) fn mutate(
        &self,
        kind: &str,
        name: Name,
        object: &Value,
        old: &Value,
        time: Option<Timestamp>,
    ) -> Result<Option<Mutation>, BoxError> {
        match kind {
            "Pod" => self.pod(name, object),
            "Service" => self.service(name, object),
            "Deployment" | "StatefulSet" => Ok(workloads::mutate(&self.context, kind, &name, object, old, time)),
            _ => Ok(None),
        }
    }

    /// Moves the selector of an adopted Service to its annotation.
    fn service(&self, name: Name, object: &Value) -> Result<Option<Mutation>, BoxError> {
        let service = ServiceInfo::new(name, decode(object)?, None);
        let is_adopted = self.context.cluster.holders(service.key()).any(|scaled| !scaled.deleting);
        if !is_adopted || !service.has_cluster_ip() {
            return Ok(None);
        }
        let Some(patch) = adopt::patch(&service) else { return Ok(None) };
        let mut mutated = object.clone();
        json_patch::merge(&mut mutated, &patch);

        let old_selector = &object["metadata"]["annotations"][SELECTOR_ANNOTATION];
        let new_selector = &mutated["metadata"]["annotations"][SELECTOR_ANNOTATION];
        let warning = (old_selector.is_string() && old_selector != new_selector).then(|| {
            let selector = new_selector.as_str().unwrap_or_default();
            format!("Zeroscale keeps the selector in the annotation {SELECTOR_ANNOTATION}, which is now {selector}")
        });
        Ok(Some(Mutation { object: mutated, warning }))
    }
}

fn decode<K: DeserializeOwned>(object: &Value) -> Result<K, String> {
    K::deserialize(object).map_err(|error| format!("it does not decode: {}", without_values(&error)))
}
