//! One pass over one ScaledService: bind, route, scale, report.
//!
//! Every step writes only what differs, and every write triggers the next pass.

use super::status::{self, Observed};
use super::{Context, adopt, bind, code, release, scale, slices};
use crate::api::{Binding, Invalid, RequestPath, Route, Stored};
use crate::cluster::cache::Entry;
use crate::cluster::errors::message;
use crate::cluster::name_of;
use crate::cluster::pod::PodInfo;
use crate::cluster::scaled::Scaled;
use crate::names::FINALIZER;
use kube::ResourceExt;
use policy::world::Path;
use serde_json::json;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::net::TcpStream;

/// Catches what no watch reports, such as a workload that is deleted at zero.
const RESYNC: Duration = Duration::from_secs(600);
/// Rechecks pods that are not ready.
const SLOW_POLL: Duration = Duration::from_secs(3);
/// Rechecks a handover that is under way.
const FAST_POLL: Duration = Duration::from_secs(1);
/// Until a change of EndpointSlices is in force: kube-proxy applies them once a second.
pub(super) const PROXY_DELAY: Duration = Duration::from_secs(2);
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// How a pass ended.
#[derive(Clone, Copy)]
pub(super) struct Outcome {
    /// The longest time until the next pass.
    pub(super) next: Duration,
    /// The reason of `Ready=False`. Not every cause is watched, so the object must be checked again.
    pub(super) refusal: Option<&'static str>,
}

pub(super) async fn reconcile(object: &Stored, context: &Context) -> kube::Result<Outcome> {
    let scaled = Scaled::new(name_of(object), object.clone(), None);
    let (pods, activators) = (context.cluster.pods_of(&scaled), context.cluster.activators_of(&scaled));
    let pass = Pass { context, object, scaled: &scaled, pods: &pods, activators: &activators };
    if scaled.deleting { pass.finalize().await.map(|next| Outcome { next, refusal: None }) } else { pass.apply().await }
}

/// The inputs of one pass.
pub(super) struct Pass<'a> {
    pub(super) context: &'a Context,
    pub(super) object: &'a Stored,
    pub(super) scaled: &'a Scaled,
    pub(super) pods: &'a [Arc<PodInfo>],
    activators: &'a [Arc<PodInfo>],
}

impl Pass<'_> {
    async fn apply(&self) -> kube::Result<Outcome> {
        let (replicas, invalid) = match bind::resolve(self.context, self.scaled).await {
            Ok((binding, replicas)) if self.scaled.binding.as_ref() == Some(&binding) && self.has_finalizer() => {
                (Some(replicas), None)
            }
            Ok((binding, _)) => return self.rebind(binding).await.map(|()| Outcome { next: FAST_POLL, refusal: None }),
            Err(bind::Error::Invalid(invalid)) => (None, Some(invalid)),
            Err(bind::Error::Api(error)) => return Err(error),
        };
        let is_unavailable = invalid.as_ref().is_some_and(|invalid| invalid.reason == bind::UNAVAILABLE);
        let mut observed = Observed { invalid, ..Observed::default() };
        let mut next = RESYNC;
        // After a bad edit the last valid binding keeps the service running.
        if let Some(binding) = &self.scaled.binding {
            // A failure to route must not keep held requests from getting their pods.
            let routed = match &binding.route {
                Some(route) => self.route(route).await,
                None => Ok(None),
            };
            let scaled = self.scale(binding, replicas).await;
            observed.path = routed.as_ref().map_or(self.scaled.path, |path| *path);
            match routed.and(scaled) {
                Ok(wait) => next = wait,
                Err(error) if matches!(code(&error), Some(400 | 403 | 422)) => {
                    observed.invalid.get_or_insert(Invalid::new("WriteDenied", "spec", message(&error)));
                }
                // The status must be written, and it names this cause.
                Err(error) if code(&error) == Some(503) && is_unavailable => {}
                Err(error) => return Err(error),
            }
            observed.order = self.context.progress(&self.scaled.name, |progress| progress.order.clone());
        }
        if self.pods.iter().any(|pod| pod.started.is_some() && !pod.was_ready) {
            next = next.min(SLOW_POLL);
        } else if observed.invalid.is_none() && observed.path.is_none() && self.scaled.route().is_some() {
            next = FAST_POLL;
        }
        status::report(self, &observed).await?;
        Ok(Outcome { next, refusal: observed.invalid.map(|invalid| invalid.reason) })
    }

    /// Records a new binding. Nothing of the user's is changed before the
    /// finalizer and the original replicas are stored.
    async fn rebind(&self, binding: Binding) -> kube::Result<()> {
        if !self.has_finalizer() {
            return self.set_finalizer(true).await;
        }
        let mut status = self.object.status.clone().unwrap_or_default();
        match &self.scaled.binding {
            Some(old) if old.route.is_some() && old.service() != binding.service() => {
                if !release::step(self, old).await? {
                    return Ok(());
                }
                status.path = None;
            }
            Some(old) if old.target != binding.target => _ = release::restore_replicas(self, old).await?,
            _ => {}
        }
        status.binding = Some(binding);
        status::write(self, status).await
    }

    async fn finalize(&self) -> kube::Result<Duration> {
        if self.has_finalizer() {
            if let Some(binding) = &self.scaled.binding
                && !release::step(self, binding).await?
            {
                return Ok(FAST_POLL);
            }
            self.set_finalizer(false).await?;
        }
        Ok(RESYNC)
    }

    fn has_finalizer(&self) -> bool {
        self.object.finalizers().iter().any(|finalizer| finalizer == FINALIZER)
    }

    async fn set_finalizer(&self, present: bool) -> kube::Result<()> {
        let others = self.object.finalizers().iter().map(String::as_str).filter(|finalizer| *finalizer != FINALIZER);
        let finalizers: Vec<&str> = others.chain(present.then_some(FINALIZER)).collect();
        let patch = json!({"metadata": {"resourceVersion": self.object.resource_version(), "finalizers": finalizers}});
        self.context.patch::<Stored>(&self.scaled.name, patch).await
    }

    /// Points the Service at the activators or the pods. `None` until it has been taken over.
    async fn route(&self, route: &Route) -> kube::Result<Option<RequestPath>> {
        let Pass { context, scaled, .. } = *self;
        let proxied_since = context.progress(&scaled.name, |progress| progress.proxied_since.take());
        let service = context.service(&scaled.name, &route.service);
        let Some(service) = service.filter(|service| service.has_cluster_ip()) else { return Ok(None) };
        if scaled.path.is_none() && proxied_since.is_none() && !self.activators_listen(route).await {
            return Ok(None);
        }
        let unchanged = if scaled.path == Some(RequestPath::Direct) { Path::Direct } else { Path::Activator };
        let ordered = context.progress(&scaled.name, |progress| progress.order.as_ref().map(|order| order.path));
        // Not left to the next order: KEDA may already be removing the pods.
        let wanted = if scaled.spec.is_scaled_by_keda() { Path::Activator } else { ordered.unwrap_or(unchanged) };
        let path = slices::path(wanted, self.pods, self.activators);
        slices::apply(context, &service, &slices::desired(&service, route, path, self.pods, self.activators)).await?;
        if !adopt::take_over(context, &service).await? {
            return Ok(scaled.path.and(Some(path)));
        }
        if path == RequestPath::Direct {
            return Ok(Some(path));
        }
        let since = proxied_since.unwrap_or_else(Instant::now);
        context.progress(&scaled.name, |progress| progress.proxied_since = Some(since));
        // Whoever has waited for `Ready` expects the Service to work at once.
        Ok((scaled.path.is_some() || since.elapsed() >= PROXY_DELAY).then_some(path))
    }

    /// Writes the ordered replicas, and returns when to look again.
    ///
    /// The autoscaler decides that a service is idle, but the step to zero is
    /// taken here, where it is known whether requests really reach an activator.
    async fn scale(&self, binding: &Binding, current: Option<i64>) -> kube::Result<Duration> {
        let Pass { context, scaled, .. } = *self;
        if scaled.spec.is_scaled_by_keda() {
            return Ok(RESYNC);
        }
        let current = match current {
            Some(replicas) => Some(replicas),
            None => scale::read(context, &scaled.name, &binding.target, &binding.resource).await?.map(|read| read.0),
        };
        let progress = context.progress(&scaled.name, |progress| progress.clone());
        let Some((current, order)) = current.zip(progress.order) else { return Ok(RESYNC) };
        let wanted = match context.hpas.find(scaled.target_key(&binding.target)).is_empty() {
            true => i64::from(order.wanted),
            // An HPA that came later owns the replicas, but it never scales from zero.
            false => current.max(1),
        };
        if wanted == current {
            return Ok(RESYNC);
        }
        if let Some(route) = binding.route.as_ref().filter(|_| wanted == 0) {
            let grace = scaled.settings.revision.bounds.grace.max(PROXY_DELAY);
            let left = progress.proxied_since.map_or(SLOW_POLL, |since| grace.saturating_sub(since.elapsed()));
            if !left.is_zero() {
                return Ok(left);
            }
            if !self.activators_listen(route).await {
                return Ok(SLOW_POLL);
            }
        } else if wanted < current && binding.route.is_some() {
            scale::mark_idle(context, &order, self.pods).await;
        }
        scale::write(context, &scaled.name, binding, wanted).await?;
        Ok(RESYNC)
    }

    /// Whether each of the service's activators has opened its port.
    async fn activators_listen(&self, route: &Route) -> bool {
        let addresses = self.activators.iter().filter_map(|pod| pod.ips.first());
        let probes: Vec<_> = addresses.map(|ip| TcpStream::connect((*ip, route.activator_port))).collect();
        let connected = tokio::time::timeout(PROBE_TIMEOUT, futures::future::try_join_all(probes)).await;
        matches!(connected, Ok(Ok(all)) if !all.is_empty())
    }
}
