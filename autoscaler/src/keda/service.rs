//! Implements the methods of KEDA's `ExternalScaler`.

use super::load::Load;
use super::query::{self, Query};
use crate::Autoscaler;
use futures::stream::{self, BoxStream, StreamExt};
use model::revision::{Metric, ScaleSpec};
use model::service::Snapshot;
use proto::externalscaler::{
    GetMetricSpecResponse, GetMetricsRequest, GetMetricsResponse, IsActiveResponse, MetricSpec, MetricValue,
    ScaledObjectRef,
};
use runtime::clock;
use runtime::shutdown::Shutdown;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;
use tonic::{Code, Request, Response, Status};
use triggers::grpc::external_scaler_server::ExternalScaler;

/// How long silence does not yet mean "idle" after a start. Activators reconnect within 2 s and
/// report every second.
const WARM_UP: Duration = Duration::from_secs(5);
/// How often `true` is repeated while requests have no pod. KEDA drops a push that precedes its HPA,
/// and writes the ScaledObject's status for each one.
const REPEAT: Duration = Duration::from_secs(2);

#[derive(Clone)]
pub(super) struct Service(Arc<Shared>);

struct Shared {
    autoscaler: Autoscaler,
    world: watch::Receiver<Arc<Snapshot>>,
    /// Cancelled [`WARM_UP`] after the first snapshot.
    warm: CancellationToken,
    streams: Arc<Semaphore>,
    shutdown: Shutdown,
}

impl Service {
    pub(super) fn start(
        autoscaler: Autoscaler,
        world: watch::Receiver<Arc<Snapshot>>,
        streams_max: usize,
        shutdown: Shutdown,
    ) -> Service {
        let warm = CancellationToken::new();
        let mut first = world.clone();
        let warmed = warm.clone();
        tokio::spawn(async move {
            if first.wait_for(|snapshot| snapshot.version > 0).await.is_ok() {
                sleep(WARM_UP).await;
                warmed.cancel();
            }
        });
        let streams = Arc::new(Semaphore::new(streams_max.min(Semaphore::MAX_PERMITS)));
        Service(Arc::new(Shared { autoscaler, world, warm, streams, shutdown }))
    }

    fn scale(&self, query: &Query) -> Result<ScaleSpec, Status> {
        let world = self.0.world.borrow();
        match world.revisions.get(&query.revision) {
            Some(view) => Ok(view.spec.scale),
            None if world.version == 0 => Err(starting()),
            None => Err(Status::not_found(format!(
                "there is no service {:.320}; name one of the ScaledObject's namespace in metadata.service",
                query.revision.to_string()
            ))),
        }
    }

    fn metric_spec(&self, query: &Query) -> Result<GetMetricSpecResponse, Status> {
        let scale = self.scale(query)?;
        let target = query.target(&scale)?;
        let metric_name = query::name_of(query.metric(&scale)).to_owned();
        let spec = MetricSpec { metric_name, target_size: target.ceil() as i64, target_size_float: target };
        Ok(GetMetricSpecResponse { metric_specs: vec![spec] })
    }

    /// Fails unless a zero is known to be true: on an error KEDA keeps the replicas.
    fn load(&self, query: &Query) -> Result<Load, Status> {
        self.scale(query)?;
        let mut deciders = self.0.autoscaler.deciders.lock();
        let load = Load::of(deciders.get_mut(&query.revision).ok_or_else(starting)?, query.panic_window, clock::now());
        if load.is_active() {
            Ok(load)
        } else if !self.0.warm.is_cancelled() {
            Err(starting())
        } else if load.is_unreported {
            Err(Status::unavailable(format!("the pods of {} do not report their load", query.revision)))
        } else {
            Ok(load)
        }
    }

    /// Streams what `next` returns: at once, after each evaluation of the revision, and every [`REPEAT`].
    ///
    /// An open stream never ends with an error. KEDA reopens it 2 s after a clean end, but each error
    /// doubles that delay for good, up to a minute.
    fn stream<T: Send + 'static>(
        &self,
        query: Query,
        next: impl FnMut(&Service, &Query) -> Result<Option<T>, Status> + Send + 'static,
    ) -> Result<Response<BoxStream<'static, Result<T, Status>>>, Status> {
        if let Some(unknown) = self.scale(&query).err().filter(|status| status.code() == Code::NotFound) {
            return Err(unknown);
        }
        let permit = self.0.streams.clone().try_acquire_owned();
        let permit = permit.map_err(|_| Status::resource_exhausted("too many streams; raise --keda-streams-max"))?;
        let subscription = Subscription { service: self.clone(), query, evaluations: None, _permit: permit };
        let messages =
            stream::unfold((subscription, next, true), |(mut subscription, mut next, mut first)| async move {
                loop {
                    if !std::mem::take(&mut first) {
                        subscription.changed().await?;
                    }
                    subscription.subscribe();
                    match next(&subscription.service, &subscription.query) {
                        Ok(Some(message)) => return Some((Ok(message), (subscription, next, false))),
                        Err(status) if status.code() != Code::Unavailable => return None,
                        Ok(None) | Err(_) => {}
                    }
                }
            });
        Ok(Response::new(messages.boxed()))
    }
}

fn starting() -> Status {
    Status::unavailable("the autoscaler has just started and does not know the load yet")
}

struct Subscription {
    service: Service,
    query: Query,
    /// `None` while the revision has no decider.
    evaluations: Option<watch::Receiver<()>>,
    _permit: OwnedSemaphorePermit,
}

impl Subscription {
    fn subscribe(&mut self) {
        let mut deciders = self.service.0.autoscaler.deciders.lock();
        let decider = deciders.get_mut(&self.query.revision);
        self.evaluations = decider.map(|decider| decider.evaluations.get_or_insert_default().subscribe());
    }

    /// `None` when the server drains.
    async fn changed(&mut self) -> Option<()> {
        let evaluations = self.evaluations.as_mut();
        tokio::select! {
            () = self.service.0.shutdown.draining() => return None,
            Some(_) = async { Some(evaluations?.changed().await) } => {}
            () = sleep(REPEAT) => {}
        }
        Some(())
    }
}

#[tonic::async_trait]
impl ExternalScaler for Service {
    type StreamIsActiveStream = BoxStream<'static, Result<IsActiveResponse, Status>>;
    type StreamMetricSpecStream = BoxStream<'static, Result<GetMetricSpecResponse, Status>>;

    async fn is_active(&self, request: Request<ScaledObjectRef>) -> Result<Response<IsActiveResponse>, Status> {
        Ok(Response::new(IsActiveResponse { result: self.load(&Query::parse(request.get_ref())?)?.is_active() }))
    }

    async fn stream_is_active(
        &self,
        request: Request<ScaledObjectRef>,
    ) -> Result<Response<Self::StreamIsActiveStream>, Status> {
        let mut sent: Option<(bool, Instant)> = None;
        self.stream(Query::parse(request.get_ref())?, move |service, query| {
            let load = service.load(query)?;
            let result = load.is_active();
            let waits = load.is_active() && !load.has_pods;
            let is_due = sent.is_none_or(|(last, at)| last != result || (waits && at.elapsed() >= REPEAT));
            Ok(is_due.then(|| {
                sent = Some((result, Instant::now()));
                IsActiveResponse { result }
            }))
        })
    }

    async fn get_metric_spec(
        &self,
        request: Request<ScaledObjectRef>,
    ) -> Result<Response<GetMetricSpecResponse>, Status> {
        self.metric_spec(&Query::parse(request.get_ref())?).map(Response::new)
    }

    async fn stream_metric_spec(
        &self,
        request: Request<ScaledObjectRef>,
    ) -> Result<Response<Self::StreamMetricSpecStream>, Status> {
        let mut sent = None;
        self.stream(Query::parse(request.get_ref())?, move |service, query| {
            let spec = service.metric_spec(query)?;
            Ok((sent.replace(spec.clone()).as_ref() != Some(&spec)).then_some(spec))
        })
    }

    async fn get_metrics(&self, request: Request<GetMetricsRequest>) -> Result<Response<GetMetricsResponse>, Status> {
        let GetMetricsRequest { scaled_object_ref, metric_name } = request.into_inner();
        let query =
            Query::parse(&scaled_object_ref.ok_or_else(|| Status::invalid_argument("scaledObjectRef: required"))?)?;
        let metric = match metric_name.as_str() {
            "" => query.metric(&self.scale(&query)?),
            name => query::metric_named(name)
                .ok_or_else(|| Status::not_found(format!("metricName: `{name:.64}` is not concurrency or rps")))?,
        };
        let load = self.load(&query)?;
        let value = match metric {
            Metric::Concurrency => load.concurrency,
            Metric::Rps => load.rps,
        };
        // KEDA's own precision. It drops the millionths with which an activator repeats a wake-up.
        let value = (value * 1e3).round() / 1e3;
        if value == 0.0 && !self.0.warm.is_cancelled() {
            return Err(starting());
        }
        let metric_name = query::name_of(metric).to_owned();
        let value = MetricValue { metric_name, metric_value: value.ceil() as i64, metric_value_float: value };
        Ok(Response::new(GetMetricsResponse { metric_values: vec![value] }))
    }
}
