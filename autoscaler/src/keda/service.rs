//! Implements the methods of KEDA's `ExternalScaler`.
//!
//! KEDA scales down on a load of zero, but keeps the replicas on an error. The methods therefore respond with
//! `UNAVAILABLE` whenever a zero might only mean that stats are missing.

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

/// The time after a start during which a lack of stats does not yet mean that a revision is idle. Activators
/// reconnect within 2 s and report every second.
const WARM_UP: Duration = Duration::from_secs(5);
/// The interval at which `StreamIsActive` repeats `true` while requests have no pod. The message is repeated because
/// KEDA drops it if the HPA does not exist yet. It is not repeated faster because KEDA writes the ScaledObject's
/// status for each message.
const REPEAT_INTERVAL: Duration = Duration::from_secs(2);

type ResponseStream<T> = BoxStream<'static, Result<T, Status>>;

#[derive(Clone)]
pub(super) struct Service {
    shared: Arc<Shared>,
}

struct Shared {
    autoscaler: Autoscaler,
    snapshots: watch::Receiver<Arc<Snapshot>>,
    /// Cancelled [`WARM_UP`] after the first snapshot.
    warmed_up: CancellationToken,
    /// One permit for each stream that may be opened.
    streams: Arc<Semaphore>,
    shutdown: Shutdown,
}

impl Service {
    /// Creates the service and starts its warm-up.
    pub(super) fn start(
        autoscaler: Autoscaler,
        snapshots: watch::Receiver<Arc<Snapshot>>,
        streams_max: usize,
        shutdown: Shutdown,
    ) -> Service {
        let warmed_up = CancellationToken::new();
        tokio::spawn(warm_up(snapshots.clone(), warmed_up.clone()));
        let streams = Arc::new(Semaphore::new(streams_max.min(Semaphore::MAX_PERMITS)));
        Service { shared: Arc::new(Shared { autoscaler, snapshots, warmed_up, streams, shutdown }) }
    }

    fn is_warming_up(&self) -> bool {
        !self.shared.warmed_up.is_cancelled()
    }

    /// Returns the scaling settings of the queried revision, or an error if the revision is unknown.
    fn scale_spec(&self, query: &Query) -> Result<ScaleSpec, Status> {
        let snapshot = self.shared.snapshots.borrow();
        let is_before_first_snapshot = snapshot.version == 0;
        match snapshot.revisions.get(&query.revision) {
            Some(view) => Ok(view.spec.scale),
            None if is_before_first_snapshot => Err(still_starting()),
            None => Err(Status::not_found(format!(
                "there is no service {:.320}; name one of the ScaledObject's namespace in metadata.service",
                query.revision.to_string()
            ))),
        }
    }

    fn metric_spec(&self, query: &Query) -> Result<GetMetricSpecResponse, Status> {
        let scale = self.scale_spec(query)?;
        let target = query.target(&scale)?;
        let metric_name = query::name_of(query.metric(&scale)).to_owned();
        let spec = MetricSpec { metric_name, target_size: target.ceil() as i64, target_size_float: target };
        Ok(GetMetricSpecResponse { metric_specs: vec![spec] })
    }

    /// Returns the load of the queried revision. Fails if the revision looks idle but its stats may be missing.
    fn load(&self, query: &Query) -> Result<Load, Status> {
        // This call only checks that the revision exists.
        self.scale_spec(query)?;
        let mut deciders = self.shared.autoscaler.deciders.lock();
        let decider = deciders.get_mut(&query.revision).ok_or_else(still_starting)?;
        let load = Load::of(decider, query.uses_panic_window, clock::now());
        if load.is_active() {
            return Ok(load);
        }
        if self.is_warming_up() {
            return Err(still_starting());
        }
        if load.is_unreported {
            return Err(Status::unavailable(format!("the pods of {} do not report their load", query.revision)));
        }
        Ok(load)
    }

    /// Opens a stream of the messages that `produce` returns. `produce` is called at once, after each evaluation of
    /// the revision, and at least every [`REPEAT_INTERVAL`]. It returns `None` if there is nothing new to send.
    fn open_stream<T: Send + 'static>(
        &self,
        query: Query,
        produce: impl FnMut(&Service, &Query) -> Result<Option<T>, Status> + Send + 'static,
    ) -> Result<Response<ResponseStream<T>>, Status> {
        // An unknown revision is refused. Before the first snapshot, the stream opens and waits.
        if let Err(status) = self.scale_spec(&query)
            && status.code() == Code::NotFound
        {
            return Err(status);
        }
        let Ok(permit) = self.shared.streams.clone().try_acquire_owned() else {
            return Err(Status::resource_exhausted("too many streams; raise --keda-streams-max"));
        };
        let subscription = Subscription {
            service: self.clone(),
            query,
            evaluations: None,
            has_started: false,
            _permit: permit,
            produce,
        };
        let messages = stream::unfold(subscription, |mut subscription| async move {
            let message = subscription.next_message().await?;
            Some((Ok(message), subscription))
        });
        Ok(Response::new(messages.boxed()))
    }
}

/// Cancels `warmed_up` once [`WARM_UP`] has passed since the first snapshot.
async fn warm_up(mut snapshots: watch::Receiver<Arc<Snapshot>>, warmed_up: CancellationToken) {
    if snapshots.wait_for(|snapshot| snapshot.version > 0).await.is_ok() {
        sleep(WARM_UP).await;
        warmed_up.cancel();
    }
}

fn still_starting() -> Status {
    Status::unavailable("the autoscaler has just started and does not know the load yet")
}

/// The state of one open stream. See [`Service::open_stream`].
struct Subscription<F> {
    service: Service,
    query: Query,
    /// Notified after each evaluation of the revision. This is `None` while the revision has no decider.
    evaluations: Option<watch::Receiver<()>>,
    /// Whether `produce` has been called before. Its first call does not wait.
    has_started: bool,
    _permit: OwnedSemaphorePermit,
    produce: F,
}

impl<F> Subscription<F> {
    /// Waits for the next message. Returns `None` to end the stream.
    ///
    /// An open stream never ends with an error. KEDA reopens a stream 2 s after a clean end, but each error doubles
    /// that delay permanently, up to a minute.
    async fn next_message<T>(&mut self) -> Option<T>
    where
        F: FnMut(&Service, &Query) -> Result<Option<T>, Status>,
    {
        loop {
            if self.has_started {
                tokio::select! {
                    () = self.service.shared.shutdown.draining() => return None,
                    () = next_evaluation(&mut self.evaluations) => {}
                    () = sleep(REPEAT_INTERVAL) => {}
                }
            }
            self.has_started = true;
            self.subscribe();
            match (self.produce)(&self.service, &self.query) {
                Ok(Some(message)) => return Some(message),
                Ok(None) => {}
                // The load is not known yet, so the stream stays open and waits.
                Err(status) if status.code() == Code::Unavailable => {}
                Err(_) => return None,
            }
        }
    }

    /// Subscribes to the evaluations of the revision's current decider.
    fn subscribe(&mut self) {
        let mut deciders = self.service.shared.autoscaler.deciders.lock();
        let decider = deciders.get_mut(&self.query.revision);
        self.evaluations = decider.map(|decider| decider.evaluations.get_or_insert_default().subscribe());
    }
}

/// Resolves when the revision is evaluated or its decider is removed. Never resolves if there is no decider.
async fn next_evaluation(evaluations: &mut Option<watch::Receiver<()>>) {
    let Some(evaluations) = evaluations else { return std::future::pending().await };
    let _ = evaluations.changed().await;
}

#[tonic::async_trait]
impl ExternalScaler for Service {
    type StreamIsActiveStream = ResponseStream<IsActiveResponse>;
    type StreamMetricSpecStream = ResponseStream<GetMetricSpecResponse>;

    async fn is_active(&self, request: Request<ScaledObjectRef>) -> Result<Response<IsActiveResponse>, Status> {
        let query = Query::parse(request.get_ref())?;
        let load = self.load(&query)?;
        Ok(Response::new(IsActiveResponse { result: load.is_active() }))
    }

    async fn stream_is_active(
        &self,
        request: Request<ScaledObjectRef>,
    ) -> Result<Response<Self::StreamIsActiveStream>, Status> {
        let query = Query::parse(request.get_ref())?;
        let mut last_sent: Option<(bool, Instant)> = None;
        self.open_stream(query, move |service, query| {
            let load = service.load(query)?;
            let is_active = load.is_active();
            if let Some((was_active, sent_at)) = last_sent {
                let waits_for_pod = is_active && !load.has_pods;
                let is_repeat_due = waits_for_pod && sent_at.elapsed() >= REPEAT_INTERVAL;
                if is_active == was_active && !is_repeat_due {
                    return Ok(None);
                }
            }
            last_sent = Some((is_active, Instant::now()));
            Ok(Some(IsActiveResponse { result: is_active }))
        })
    }

    async fn get_metric_spec(
        &self,
        request: Request<ScaledObjectRef>,
    ) -> Result<Response<GetMetricSpecResponse>, Status> {
        let query = Query::parse(request.get_ref())?;
        self.metric_spec(&query).map(Response::new)
    }

    async fn stream_metric_spec(
        &self,
        request: Request<ScaledObjectRef>,
    ) -> Result<Response<Self::StreamMetricSpecStream>, Status> {
        let query = Query::parse(request.get_ref())?;
        let mut last_sent = None;
        self.open_stream(query, move |service, query| {
            let spec = service.metric_spec(query)?;
            if last_sent.as_ref() == Some(&spec) {
                return Ok(None);
            }
            last_sent = Some(spec.clone());
            Ok(Some(spec))
        })
    }

    async fn get_metrics(&self, request: Request<GetMetricsRequest>) -> Result<Response<GetMetricsResponse>, Status> {
        let GetMetricsRequest { scaled_object_ref, metric_name } = request.into_inner();
        let object = scaled_object_ref.ok_or_else(|| Status::invalid_argument("scaledObjectRef: required"))?;
        let query = Query::parse(&object)?;
        let metric = match metric_name.as_str() {
            "" => query.metric(&self.scale_spec(&query)?),
            name => query::metric_named(name)
                .ok_or_else(|| Status::not_found(format!("metricName: `{name:.64}` is not concurrency or rps")))?,
        };
        let load = self.load(&query)?;
        let value = match metric {
            Metric::Concurrency => load.concurrency,
            Metric::Rps => load.rps,
        };
        // An activator repeats a wake-up by reporting a few millionths of load. Rounding to thousandths, which is
        // KEDA's own precision, drops that load.
        let value = (value * 1e3).round() / 1e3;
        if value == 0.0 && self.is_warming_up() {
            return Err(still_starting());
        }
        let metric_name = query::name_of(metric).to_owned();
        let metric_value = MetricValue { metric_name, metric_value: value.ceil() as i64, metric_value_float: value };
        Ok(Response::new(GetMetricsResponse { metric_values: vec![metric_value] }))
    }
}
