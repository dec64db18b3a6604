//! The entry point to telemetry, for the request path and `main`.

use super::arrival::Arrival;
use super::component::Component;
use super::config::{Config, Metrics as MetricsConfig, Tracing};
use super::identity::Identity;
use super::metrics::{Dropped, Metrics, More, Setup as MetricsSetup};
use super::otlp::{Exporter, Signal};
use super::request::RequestTelemetry;
use super::request_log::{RequestLog, Template};
use super::trace::{self, RequestTrace, Sampler, SpanQueue};
use model::compat::Compat;
use model::moment::Moment;
use runtime::telemetry::log_writer::{self, LogWriter};
use std::future::Future;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Knative's message for a template that cannot be used.
pub(crate) const NO_REQUEST_LOG: &str = "Error setting up request logger. Request logs will be unavailable.";

/// Describes the component being observed.
pub struct Setup {
    pub component: Component,
    /// Names of the pod and of what it serves.
    pub who: Identity,
    /// Strict mode reproduces Knative's telemetry exactly.
    pub compat: Compat,
    /// Host and port of the app, as labels show them; `None` at an activator,
    /// which has many pods.
    pub app: Option<(String, u16)>,
}

/// Log messages about settings that could not be applied.
#[derive(Debug, Default)]
pub struct Unmet {
    /// Errors that disable the request log.
    pub(crate) errors: Vec<String>,
    /// Settings without effect.
    pub(crate) notices: Vec<String>,
}

/// Metrics, traces and the request log of one component. Clones share them.
/// With all of them off it does nothing, at no cost.
#[derive(Clone)]
pub struct Observer {
    pub(crate) inner: Option<Arc<Inner>>,
}

/// The enabled telemetry.
pub(super) struct Inner {
    pub(super) compat: Compat,
    pub(super) component: Component,
    pub(super) app: Option<(String, u16)>,
    pub(super) metrics: Option<Arc<Metrics>>,
    pub(super) tracer: Option<Arc<Tracer>>,
    pub(super) log: Option<RequestLog>,
    /// The exporter of the metrics, and its interval.
    metrics_export: Option<(Exporter, Duration)>,
    span_export: Option<SpanExport>,
    resource: Vec<(String, String)>,
    stdout: Option<LogWriter>,
    dropped: Arc<Dropped>,
}

pub(super) struct Tracer {
    pub(super) sampler: Sampler,
    pub(super) queue: SpanQueue,
}

enum SpanExport {
    Stdout(LogWriter),
    Collector(Box<Exporter>),
}

impl Observer {
    /// Nothing is observed.
    pub fn off() -> Observer {
        Observer { inner: None }
    }

    /// Starts the configured telemetry, and reports the settings that could not be applied.
    pub fn start(config: Config, setup: Setup) -> (Observer, Unmet) {
        let Setup { component, compat, .. } = setup;
        let mut unmet = Unmet { errors: Vec::new(), notices: config.notices };
        let dropped = Arc::<Dropped>::default();
        let resource = config.resource.resolve(component, &setup.who, compat);
        let mut log = None;
        if let Some(settings) = config.request_log {
            match Template::compile(&settings.template) {
                Ok(template) => {
                    let stdout = log_writer::stdout().clone();
                    log = Some(RequestLog::new(template, setup.who, component, compat, settings.probes, stdout));
                }
                Err(errors) => {
                    unmet
                        .errors
                        .extend(errors.iter().map(|error| format!("{NO_REQUEST_LOG} requestLogTemplate: {error}")));
                }
            }
        }
        let has_traces = config.tracing != Tracing::Off;
        let uses_stdout = log.is_some() || config.tracing == Tracing::Stdout;
        let stdout = uses_stdout.then(|| log_writer::stdout().clone());

        let metrics = (config.metrics != MetricsConfig::Off).then(|| {
            let app = setup.app.clone();
            let dropped = dropped.clone();
            let setup = MetricsSetup { component, compat, resource: resource.clone(), app, dropped };
            Arc::new(Metrics::new(setup))
        });
        let metrics_export = match config.metrics {
            MetricsConfig::Otlp { export, every } => {
                Some((Exporter::new(export, component, Signal::Metrics, dropped.clone()), every))
            }
            MetricsConfig::Off | MetricsConfig::Prometheus(_) => None,
        };
        let span_export = match config.tracing {
            Tracing::Off | Tracing::Unrecorded => None,
            Tracing::Stdout => stdout.clone().map(SpanExport::Stdout),
            Tracing::Otlp(export) => {
                Some(SpanExport::Collector(Box::new(Exporter::new(export, component, Signal::Traces, dropped.clone()))))
            }
        };
        let queue = SpanQueue::new(dropped.clone());
        let tracer = has_traces.then(|| Arc::new(Tracer { sampler: config.sampler, queue }));
        if metrics.is_none() && tracer.is_none() && log.is_none() {
            return (Observer::off(), unmet);
        }
        let inner = Inner {
            compat,
            component,
            app: setup.app,
            metrics,
            tracer,
            log,
            metrics_export,
            span_export,
            resource,
            stdout,
            dropped,
        };
        (Observer { inner: Some(Arc::new(inner)) }, unmet)
    }

    /// An observer with another request log, or none. Its metrics and spans go to this one, which
    /// keeps exporting them. `log` is the template, and whether probes are logged.
    pub fn with_request_log(&self, log: Option<(Template, bool)>, setup: Setup) -> Observer {
        let Setup { component, who, compat, app } = setup;
        let stdout = || log_writer::stdout().clone();
        let log = log.map(|(template, probes)| RequestLog::new(template, who, component, compat, probes, stdout()));
        let metrics = self.metrics();
        let tracer = self.inner.as_ref().and_then(|inner| inner.tracer.clone());
        let is_on = metrics.is_some() || tracer.is_some() || log.is_some();
        let inner = is_on.then(|| Inner {
            compat,
            component,
            app,
            metrics,
            tracer,
            log,
            metrics_export: None,
            span_export: None,
            resource: Vec::new(),
            stdout: None,
            dropped: self.dropped().unwrap_or_default(),
        });
        Observer { inner: inner.map(Arc::new) }
    }

    /// True if an export task is needed.
    pub(crate) fn sends(&self) -> bool {
        self.inner.as_ref().is_some_and(|inner| inner.metrics_export.is_some() || inner.tracer.is_some())
    }

    /// Starts a request's telemetry. Call it before the head is rewritten or the request refused.
    ///
    /// An activator labels the host later, with [`RequestTelemetry::asks_for`].
    pub fn arrive(&self, arrival: &Arrival<'_>, at: Moment) -> RequestTelemetry {
        let Some(inner) = &self.inner else { return RequestTelemetry::off() };
        let is_probe = arrival.is_any_probe(inner.compat);
        let metrics = inner.metrics.as_ref().filter(|_| !is_probe);
        let tracer = inner.tracer.as_ref().filter(|_| !is_probe);
        let log = inner.log.as_ref().filter(|log| !is_probe || log.probes);
        let labels = metrics.map(|metrics| metrics.labels(arrival));
        let trace = tracer.map(|tracer| Box::new(RequestTrace::begin(arrival, inner.component, tracer.sampler)));
        let logged = log.map(|log| Box::new(log.capture(arrival, trace.as_deref())));
        if labels.is_none() && trace.is_none() && logged.is_none() {
            return RequestTelemetry::off();
        }
        RequestTelemetry::new(inner.clone(), labels, at, trace, logged)
    }

    /// Registers a reader of the number of running and queued requests.
    pub fn read_depth(&self, depth: impl Fn() -> u64 + Send + Sync + 'static) {
        if let Some(metrics) = self.inner.as_ref().and_then(|inner| inner.metrics.as_ref()) {
            metrics.read_depth(Box::new(depth));
        }
    }

    /// Registers a reader of per-revision metrics.
    pub fn read_more(&self, more: impl Fn() -> More + Send + Sync + 'static) {
        if let Some(metrics) = self.inner.as_ref().and_then(|inner| inner.metrics.as_ref()) {
            metrics.read_more(Box::new(more));
        }
    }

    /// The counters, for the user metrics port; `None` when nothing is counted.
    pub fn metrics(&self) -> Option<Arc<Metrics>> {
        self.inner.as_ref()?.metrics.clone()
    }

    pub(crate) fn dropped(&self) -> Option<Arc<Dropped>> {
        self.inner.as_ref().map(|inner| inner.dropped.clone())
    }

    /// Exports until `stop` is ready, then flushes for up to `timeout`.
    pub(crate) async fn run(&self, stop: impl Future<Output = ()>, timeout: Duration) {
        let Some(inner) = &self.inner else { return stop.await };
        tokio::select! {
            () = stop => {}
            () = inner.send_metrics() => {}
            () = inner.send_spans() => {}
        }
        let last = async { tokio::join!(inner.send_metrics_now(), inner.send_spans_now()) };
        let _ = tokio::time::timeout(timeout, last).await;
    }

    /// Blocks for up to `timeout` until standard output is flushed. Call it just before exit.
    pub(crate) fn close(&self, timeout: Duration) {
        if let Some(stdout) = self.inner.as_ref().and_then(|inner| inner.stdout.as_ref()) {
            stdout.wait_until_written(Instant::now() + timeout);
        }
    }
}

impl Inner {
    async fn send_metrics(&self) {
        let Some((_, every)) = &self.metrics_export else { return std::future::pending().await };
        loop {
            tokio::time::sleep(*every).await;
            self.send_metrics_now().await;
        }
    }

    async fn send_metrics_now(&self) {
        if let (Some((exporter, _)), Some(metrics)) = (&self.metrics_export, &self.metrics) {
            exporter.send_metrics(metrics).await;
        }
    }

    async fn send_spans(&self) {
        let Some(tracer) = &self.tracer else { return std::future::pending().await };
        loop {
            tracer.queue.ready().await;
            self.send_spans_now().await;
        }
    }

    async fn send_spans_now(&self) {
        let (Some(tracer), Some(to)) = (&self.tracer, &self.span_export) else { return };
        while let Some(batch) = tracer.queue.take() {
            let taken = match to {
                SpanExport::Stdout(stdout) => {
                    for span in batch.spans() {
                        stdout.push(trace::line(span, &self.resource).as_bytes());
                    }
                    true
                }
                SpanExport::Collector(exporter) => exporter.send_spans(batch.spans(), &self.resource).await,
            };
            batch.settle(taken);
        }
    }
}
