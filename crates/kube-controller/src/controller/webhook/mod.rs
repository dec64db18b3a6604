//! The mutating webhook. It injects pods, and it keeps what an applied manifest would take from an adopted
//! workload for a moment: the Service's route through the sidecar, and the replicas. It never denies a request.

mod certificate;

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
use kube_api::cache::{Entry, Key};
use kube_api::client::decode::without_managed_fields;
use kube_api::client::errors::without_values;
use kube_api::inject::{Injection, Injector, Secrets, resources};
use kube_api::name::Name;
use kube_api::names::{ACTIVATOR, INJECTED_ANNOTATION, OVERRULED_ANNOTATION, SELECTOR_ANNOTATION};
use kube_api::resource::Labels;
use kube_api::resource::status::ScaledPort;
use kube_api::workload::Overruled;
use kube_api::workload::storage::Storage;
use kube_state::context::Context;
use kube_state::objects::ServiceInfo;
use kube_state::{one_copy, ports, refusals};
use kube_watch::cluster::pod::PodInfo;
use kube_watch::cluster::scaled::Scaled;
use runtime::net::accept::{self, Limits};
use runtime::shutdown::Shutdown;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::collections::BTreeSet;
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
/// How long the note of overruled replicas also stands for further attempts with the same number.
const NOTE_LASTS: Duration = Duration::from_secs(10);

pub(super) struct Webhook {
    pub(super) context: Arc<Context>,
    pub(super) injector: Injector,
}

/// The changed object, and a warning for whoever sent it.
type Mutation = Option<(Value, Option<String>)>;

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
        let mutated = self.mutate(&request.kind.kind, name, (&object, old), time);
        let mut response = AdmissionResponse::from(&request);
        match mutated {
            Ok(Some((mutated, warning))) => {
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

    /// `time` is `None` in a dry run.
    pub(super) fn mutate(
        &self,
        kind: &str,
        name: Name,
        (object, old): (&Value, &Value),
        time: Option<Timestamp>,
    ) -> Result<Mutation, BoxError> {
        match kind {
            "Pod" => self.pod(name, object),
            "Service" => self.service(name, object),
            "Deployment" | "StatefulSet" => Ok(self.workload(kind, &name, (object, old), time)),
            _ => Ok(None),
        }
    }

    fn pod(&self, name: Name, object: &Value) -> Result<Mutation, BoxError> {
        let context = &self.context;
        let pod = PodInfo::new(name, decode(object)?, None);
        let bound = context.cluster.services_of(&pod).find_map(|scaled| Some((scaled.route()?.port.clone(), scaled)));
        // A workload that is applied with its ScaledService creates pods before the two are bound.
        let unbound = || {
            let scaled = context.cluster.scaled.find(pod.workload_key()?).pop()?;
            Some((refusals::check(context, &scaled).ok()?.into_iter().next()?.1, scaled))
        };
        let wants_sidecar = |scaled: &Scaled| {
            let fallback = scaled.status.sidecar_fallback.as_ref();
            // The sidecar would keep the pod from being ready until the app listens on a port that is no longer used.
            let is_route_lost = scaled.route().is_some_and(|route| {
                let service = context.caches.service(&scaled.name, &route.service);
                service.is_some_and(|service| ports::served_by(route, &service).is_none())
            });
            scaled.spec.sidecar
                && !is_route_lost
                && !(scaled.deleting || scaled.bypasses_sidecar() || context.cluster.is_uninstalling())
                && fallback.is_none_or(|fallback| fallback.hash != context.injection_hash(scaled))
        };
        if pod.runs_once {
            return Ok(None);
        }
        let Some((port, scaled)) = bound.or_else(unbound) else { return Ok(None) };
        let object = avoiding(object.clone(), context.cluster.suspect_nodes());
        if pod.sidecar.is_some() || !wants_sidecar(&scaled) {
            return Ok(Some((object, None)));
        }
        let (mut object, obstacle) = match self.inject(&object, &scaled, &port) {
            Ok(injected) => (injected, None),
            Err(obstacle) => (object, Some(obstacle)),
        };
        object["metadata"]["annotations"][INJECTED_ANNOTATION] = obstacle.as_deref().unwrap_or("true").into();
        Ok(Some((object, obstacle.map(|obstacle| format!("Zeroscale added no sidecar: {obstacle}")))))
    }

    fn inject(&self, pod: &Value, scaled: &Scaled, port: &ScaledPort) -> Result<Value, String> {
        let context = &self.context;
        let namespace = Key::label(&scaled.name.namespace, None);
        let list = |key: &str| pod["spec"][key].as_array().cloned().unwrap_or_default();
        let fitted = || {
            let ranges = context.caches.limit_ranges.find(namespace);
            let quotas = context.caches.quotas.find(namespace);
            let original = scaled.status.binding.as_ref().map_or(1, |binding| binding.original_replicas);
            // The quota must leave room for the replicas at the adoption, or for `minScale` pods if those are more.
            let usual = original.max(scaled.settings.revision.bounds.min_scale.into());
            let live = context.cluster.pods_of(scaled).iter().filter(|pod| !pod.terminating).count() as i64;
            resources::fit(&self.injector.resources, (&pod["spec"], (usual - live).max(1)), &ranges, &quotas)
        };
        let resources = &scaled.settings.sidecar_resources.clone().map_or_else(fitted, Ok)?;
        let labels: Labels = serde_json::from_value(pod["metadata"]["labels"].clone()).unwrap_or_default();
        let listed = scaled.wanted_ports.iter().filter_map(|wanted| context.caches.service(&scaled.name, &wanted.name));
        let services: Vec<_> = listed.chain(context.caches.services_selecting(&scaled.name, &labels)).collect();
        let ports = services.iter().flat_map(|service| service.ports());
        let targets = ports.map(|port| ScaledPort::from(port).target_port).collect();
        let mut secrets = Secrets::random()?;
        if context.cluster.replicas(ACTIVATOR).iter().any(|activator| !activator.has_gate) {
            secrets.peer = None;
        }
        let service = &scaled.name.name;
        let settings = &scaled.settings;
        let workload = context.caches.workload(&scaled.name, &scaled.spec.scale_target_ref);
        let is_awaited = one_copy::is_awaited(scaled, workload.as_deref());
        let injection = Injection { service, settings, port, targets, resources, secrets, is_awaited };
        let mut injected = self.injector.inject(pod, &injection)?;
        if let Some(changes) = &context.setup.options.security_context {
            json_patch::merge(&mut injected["spec"]["containers"][0]["securityContext"], changes);
        }
        let mut secrets = list("imagePullSecrets");
        let missing = context.setup.options.pull_secrets.iter().map(|name| json!({"name": name}));
        let missing = missing.filter(|it| !secrets.contains(it));
        secrets.extend(missing.collect::<Vec<_>>());
        if !secrets.is_empty() {
            injected["spec"]["imagePullSecrets"] = secrets.into();
        }
        Ok(injected)
    }

    fn service(&self, name: Name, object: &Value) -> Result<Mutation, BoxError> {
        let service = ServiceInfo::new(name, decode(object)?, None);
        if self.context.cluster.holders(service.key()).all(|scaled| scaled.deleting) || !service.has_cluster_ip() {
            return Ok(None);
        }
        let Some(patch) = adopt::patch(&service) else { return Ok(None) };
        let mut mutated = object.clone();
        let saved = |it: &Value| it["metadata"]["annotations"][SELECTOR_ANNOTATION].clone();
        json_patch::merge(&mut mutated, &patch);
        let selector = saved(&mutated);
        let warning = (saved(object).is_string() && saved(object) != selector).then(|| {
            let selector = selector.as_str().unwrap_or_default();
            format!("Zeroscale keeps the selector in the annotation {SELECTOR_ANNOTATION}, which is now {selector}")
        });
        Ok(Some((mutated, warning)))
    }

    /// Keeps the replicas when a manifest would lower them, as it does to 1 by leaving them out, or would start a
    /// second copy beside the one that we are stopping.
    fn workload(&self, kind: &str, name: &Name, (object, old): (&Value, &Value), time: Option<Timestamp>) -> Mutation {
        let context = &self.context;
        let running = old["spec"]["replicas"].as_i64()?;
        let is_scaling = |scaled: &Arc<Scaled>| {
            let is_left_to_others = scaled.spec.is_scaled_by_keda() || context.caches.has_hpa(scaled);
            !(scaled.deleting || scaled.pause.is_some() || is_left_to_others || context.cluster.is_uninstalling())
        };
        let scaled = context.cluster.holders(Key::workload(&name.namespace, kind, &name.name)).find(is_scaling)?;
        let asked_for = object["spec"]["replicas"].as_i64()?;
        // A new policy would also take the claims of the pods that are still stopping after a scale-down of ours.
        let existing =
            if Storage::of(&object["spec"]).deletes_claims { self.span(&scaled, &object["spec"]) } else { 0 };
        let is_stopping = kind == "Deployment" && running == 0 && self.has_old_copy(&scaled);
        let kept = if is_stopping { 0 } else { asked_for.max(running).max(existing) };
        if kept == asked_for {
            return None;
        }
        let mut mutated = object.clone();
        mutated["spec"]["replicas"] = kept.into();
        if (asked_for < running || is_stopping)
            && let Some(time) = time
        {
            let overruled = Overruled { replicas: asked_for.try_into().ok()?, time };
            mutated["metadata"]["annotations"][OVERRULED_ANNOTATION] = note(overruled, old).into();
        }
        let cause = format!("spec.replicas stays {kept}, because ScaledService {} sets it", scaled.name.name);
        Some((mutated, Some(format!("{cause}; to choose the number, set pausedReplicas or paused there"))))
    }

    /// Whether an app that runs once still has a pod that will stop.
    fn has_old_copy(&self, scaled: &Scaled) -> bool {
        let pods = self.context.cluster.pods_of(scaled);
        scaled.runs_once() && pods.iter().any(|pod| pod.workload.is_some() && !pod.node_is_down)
    }

    /// The replicas that include every pod of a StatefulSet, also those that are stopping.
    fn span(&self, scaled: &Scaled, spec: &Value) -> i64 {
        let first = spec["ordinals"]["start"].as_i64().unwrap_or(0);
        let pods = self.context.cluster.pods_of(scaled);
        let ordinals = pods.iter().filter_map(|pod| pod.name.name.rsplit_once('-')?.1.parse::<u32>().ok());
        ordinals.max().map_or(0, |last| i64::from(last) - first + 1)
    }
}

/// The annotation for overruled replicas. A recent one for the same number stays as it is in `old`, because an
/// operator would answer each change of its workload with another attempt.
fn note(overruled: Overruled, old: &Value) -> String {
    let text = old["metadata"]["annotations"][OVERRULED_ANNOTATION].as_str().unwrap_or_default();
    let same = serde_json::from_str(text).ok().filter(|last: &Overruled| last.replicas == overruled.replicas);
    let recent = same.filter(|last| overruled.time.duration_since(last.time).unsigned_abs() < NOTE_LASTS);
    json!(recent.unwrap_or(overruled)).to_string()
}

/// Makes the scheduler prefer other nodes. It would use a lost one for up to a minute.
fn avoiding(mut pod: Value, nodes: BTreeSet<String>) -> Value {
    if !nodes.is_empty() {
        // The API allows one value in a requirement for a field.
        let other = |node| json!({"key": "metadata.name", "operator": "NotIn", "values": [node]});
        let term = json!({"weight": 100, "preference": {"matchFields": nodes.iter().map(other).collect::<Value>()}});
        let terms = &mut pod["spec"]["affinity"]["nodeAffinity"]["preferredDuringSchedulingIgnoredDuringExecution"];
        *terms = terms.as_array().into_iter().flatten().cloned().chain([term]).collect();
    }
    pod
}

fn decode<K: DeserializeOwned>(object: &Value) -> Result<K, String> {
    K::deserialize(object).map_err(|error| format!("it does not decode: {}", without_values(&error)))
}
