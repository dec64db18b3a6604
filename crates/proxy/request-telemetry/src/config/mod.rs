//! `OBSERVABILITY_CONFIG` and the variables that take precedence over it.
//!
//! A malformed field is an error, which only strict mode treats as fatal. An
//! unusable endpoint or an unsupported setting is a notice for the log. Both
//! name the field or variable.

mod endpoint;
mod json;
mod variables;

pub(crate) use endpoint::Endpoint;
pub use json::unused_keys;
pub(crate) use variables::exporter_variable;

use super::component::Component;
use super::trace::Sampler;
use json::Fields;
use model::compat::Compat;
use runtime::config::env::Env;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::time::Duration;
use variables::Variables;
pub use variables::prometheus_port;

/// The default metrics export interval.
const EXPORT_EVERY: Duration = Duration::from_secs(60);
/// A shorter `exportInterval` was meant as seconds or milliseconds, and would flood the collector.
const EXPORT_EVERY_MIN: Duration = Duration::from_millis(10);

/// Whose rules the settings follow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rules {
    /// Only the JSON turns traces on, a missing rate is 0, and the JSON has keys for other programs.
    Knative,
    /// The standard variables turn traces on too.
    Own,
    /// Only the JSON turns traces on, because the standard variables may be meant for apps that inherit them.
    BesideApps,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Config {
    pub metrics: Metrics,
    pub tracing: Tracing,
    pub sampler: Sampler,
    /// Whether profiling is enabled in the settings.
    pub profiling: bool,
    /// The request log; `None` if disabled.
    pub request_log: Option<RequestLog>,
    /// Resource attributes from the environment.
    pub resource: super::identity::Resource,
    /// Warnings about ignored settings, for the log.
    pub notices: Vec<String>,
}

/// Where metrics of requests go.
#[derive(Clone, Debug, Default, PartialEq)]
pub enum Metrics {
    /// Nowhere; nothing is counted.
    #[default]
    Off,
    /// To a Prometheus scrape endpoint.
    Prometheus(Listener),
    /// To a collector.
    Otlp { export: Export, every: Duration },
}

/// Where spans go.
#[derive(Clone, Debug, Default, PartialEq)]
pub enum Tracing {
    /// Nowhere; trace headers pass untouched.
    #[default]
    Off,
    /// Nowhere, but trace context is propagated with a new span ID.
    Unrecorded,
    /// To standard output.
    Stdout,
    /// To a collector.
    Otlp(Export),
}

/// The listener of the Prometheus endpoint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listener {
    /// Address to bind; empty means every interface.
    pub host: String,
    pub port: u16,
    pub tls: Option<ListenerTls>,
}

impl Listener {
    /// Where to listen: on `bind` unless it names a host of its own.
    ///
    /// # Errors
    /// When the host has no address.
    pub fn address(&self, bind: IpAddr) -> Result<SocketAddr, String> {
        if self.host.is_empty() {
            return Ok(SocketAddr::new(bind, self.port));
        }
        let error = |error: std::io::Error| format!("{}: {error}", self.host);
        let mut found = (self.host.as_str(), self.port).to_socket_addrs().map_err(error)?;
        found.next().ok_or_else(|| format!("{}: no address", self.host))
    }
}

/// TLS of the metrics' listener (`METRICS_PROMETHEUS_TLS_*`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListenerTls {
    pub(crate) certificate: String,
    pub(crate) key: String,
    /// `none`, `optional` or `require`.
    pub(crate) client_auth: String,
    /// Path of the CA bundle for client certificates.
    pub(crate) client_ca: Option<String>,
    /// `1.2` or `1.3`.
    pub(crate) min_version: Option<String>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Export {
    pub(crate) protocol: Protocol,
    pub(crate) endpoint: Endpoint,
    /// Headers of each export (`OTEL_EXPORTER_OTLP_HEADERS`).
    pub(crate) headers: Vec<(String, String)>,
    /// The export timeout (`OTEL_EXPORTER_OTLP_TIMEOUT`); `Duration::MAX` for none.
    pub(crate) timeout: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Protocol {
    /// Protobuf by POST.
    Http,
    Grpc,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RequestLog {
    pub template: String,
    /// True when probes are logged too.
    pub probes: bool,
}

impl Config {
    /// Reads `text` (`OBSERVABILITY_CONFIG`, may be empty) and the variables.
    ///
    /// # Errors
    /// All errors, each with the name of its field or variable.
    pub fn parse(
        component: Component,
        text: &str,
        variable: impl Fn(&str) -> Option<String>,
    ) -> Result<Config, Vec<String>> {
        let (config, errors) = Config::parse_with(component, text, &variable, Rules::Knative);
        if errors.is_empty() { Ok(config) } else { Err(errors) }
    }

    /// [`Config::parse`] under any rules, with its errors as faults of `env`. Strict mode always has Knative's.
    pub fn read(component: Component, text: &str, env: &mut Env, compat: Compat, rules: Rules) -> Config {
        let rules = if compat == Compat::Strict { Rules::Knative } else { rules };
        let (config, errors) = Config::parse_with(component, text, &|name| env.raw(name).map(str::to_owned), rules);
        errors.into_iter().for_each(|error| env.fault(error));
        config
    }

    /// Serves the request metrics at `address`, unless they go to a collector.
    pub fn serve_metrics_at(&mut self, address: SocketAddr) {
        let tls = match &mut self.metrics {
            Metrics::Off => None,
            Metrics::Prometheus(listener) => listener.tls.take(),
            Metrics::Otlp { .. } => return,
        };
        self.metrics = Metrics::Prometheus(Listener { host: address.ip().to_string(), port: address.port(), tls });
    }

    /// The valid settings, and an error for each of the others.
    fn parse_with(
        component: Component,
        text: &str,
        variable: &dyn Fn(&str) -> Option<String>,
        rules: Rules,
    ) -> (Config, Vec<String>) {
        let mut errors = Vec::new();
        let mut notices = Vec::new();
        let root = Fields::parse(text, &mut errors);
        let mut env = Variables::new(variable, rules);
        let metrics = read_metrics(component, &root, &mut env, &mut errors);
        let tracing = root.object("tracing", &mut errors);
        let (tracing, sampler) = read_tracing(&tracing, &mut env, &mut errors);
        let metrics_field = component.metrics_field();
        let has_traces = tracing != Tracing::Off || names_an_export(&root, "tracing");
        env.warn_of_unused(has_traces, names_an_export(&root, metrics_field), metrics_field);
        let runtime = root.object("runtime", &mut errors);
        let profiling = runtime.string("profiling", &mut errors);
        if !matches!(profiling.as_str(), "" | "enabled" | "disabled") {
            notices.push(format!("OBSERVABILITY_CONFIG: runtime.profiling: \"{profiling}\" is unknown; it stays off"));
        }
        if profiling == "enabled" {
            notices.push("OBSERVABILITY_CONFIG: runtime.profiling: there is no profiling port here".to_owned());
        }
        let request_log = read_request_log(&root, &mut errors);
        let resource = env.resource();
        errors.append(&mut env.errors);
        notices.append(&mut env.notices);
        let profiling = profiling == "enabled";
        let mut config = Config { metrics, tracing, sampler, profiling, request_log, resource, notices };
        if rules != Rules::Knative && errors.is_empty() {
            config.warn_of_idle_keys(&root, metrics_field, has_traces);
            config.notices.extend(root.unread(text));
        }
        (config, errors)
    }

    /// Warns of the keys that belong to something that is off.
    fn warn_of_idle_keys(&mut self, root: &Fields, metrics_field: &str, has_traces: bool) {
        let tracing = root.object("tracing", &mut Vec::new());
        let metrics = root.object(metrics_field, &mut Vec::new());
        let exports_traces = self.tracing != Tracing::Stdout && has_traces;
        let exports_metrics = names_an_export(root, metrics_field);
        let logs = self.request_log.is_some();
        for (object, key, applies, missing) in [
            (&tracing, "endpoint", exports_traces, "a collector's protocol"),
            (&tracing, "samplingRate", exports_traces, "a collector's protocol"),
            (&metrics, "endpoint", exports_metrics || self.metrics != Metrics::Off, "a protocol"),
            (&metrics, "exportInterval", exports_metrics, "a collector's protocol"),
            (root, "requestLogTemplate", logs, "enableRequestLog"),
            (root, "enableProbeRequestLog", logs, "enableRequestLog"),
            // One value may configure both proxies, and then has the other proxy's key too.
            (root, "metrics", root.has(metrics_field), metrics_field),
            (root, "requestMetrics", root.has(metrics_field), metrics_field),
        ] {
            if object.has(key) && !applies {
                self.notices.push(object.error(key, &format!("has no effect; this program needs {missing}")));
            }
        }
    }
}

/// Whether the object `field` has a protocol that sends data somewhere. Its reader reports the errors.
fn names_an_export(root: &Fields, field: &str) -> bool {
    let protocol = root.object(field, &mut Vec::new()).string("protocol", &mut Vec::new());
    !matches!(protocol.as_str(), "" | "none" | "prometheus")
}

fn read_metrics(component: Component, root: &Fields, env: &mut Variables, errors: &mut Vec<String>) -> Metrics {
    let given = root.object(component.metrics_field(), errors);
    let every = match u64::try_from(given.integer("exportInterval", errors)) {
        Ok(0) => EXPORT_EVERY,
        Ok(nanos) if Duration::from_nanos(nanos) < EXPORT_EVERY_MIN => {
            let text = format!("{nanos} nanoseconds is less than 10 ms; using 60 s. Write 10000000000 for 10 s");
            env.notices.push(given.error("exportInterval", &text));
            EXPORT_EVERY
        }
        Ok(nanos) => Duration::from_nanos(nanos),
        Err(_) => {
            errors.push(given.error("exportInterval", "must not be negative"));
            EXPORT_EVERY
        }
    };
    let endpoint = given.string("endpoint", errors);
    match given.string("protocol", errors).as_str() {
        "" | "none" => Metrics::Off,
        "prometheus" => match endpoint::listener(&endpoint, component.metrics_port()) {
            Some((host, port)) => Metrics::Prometheus(env.listener(host, port)),
            None => {
                errors.push(given.error("endpoint", &format!("\"{endpoint}\" is not a host:port")));
                Metrics::Off
            }
        },
        name @ ("http/protobuf" | "grpc") => {
            let export = env.export("METRICS", protocol(name), &endpoint, &|text| given.error("endpoint", text));
            export.map_or(Metrics::Off, |export| Metrics::Otlp { export, every: env.interval().unwrap_or(every) })
        }
        other => {
            let text = format!("\"{other}\" is not one of: none, prometheus, http/protobuf, grpc");
            errors.push(given.error("protocol", &text));
            Metrics::Off
        }
    }
}

fn read_tracing(given: &Fields, env: &mut Variables, errors: &mut Vec<String>) -> (Tracing, Sampler) {
    let sampler = match given.number("samplingRate", errors) {
        Some(rate) => Sampler::rate(rate),
        None if env.rules == Rules::Knative => Sampler::Never,
        None => Sampler::FollowAlways,
    };
    let endpoint = given.string("endpoint", errors);
    let mut name = given.string("protocol", errors);
    if name.is_empty() && env.rules == Rules::Own {
        env.tracing_protocol().clone_into(&mut name);
    }
    match name.as_str() {
        "" | "none" => (Tracing::Off, Sampler::Never),
        "stdout" => (Tracing::Stdout, env.sampler().unwrap_or(Sampler::Always)),
        name @ ("http/protobuf" | "grpc") => {
            let export = env.export("TRACES", protocol(name), &endpoint, &|text| given.error("endpoint", text));
            (export.map_or(Tracing::Off, Tracing::Otlp), env.sampler().unwrap_or(sampler))
        }
        other => {
            let text = format!("\"{other}\" is not one of: none, http/protobuf, grpc, stdout");
            errors.push(given.error("protocol", &text));
            (Tracing::Off, Sampler::Never)
        }
    }
}

fn read_request_log(root: &Fields, errors: &mut Vec<String>) -> Option<RequestLog> {
    let on = root.boolean("enableRequestLog", errors);
    let probes = root.boolean("enableProbeRequestLog", errors);
    let given = root.optional_string("requestLogTemplate", errors);
    let template = given.unwrap_or_else(|| super::request_log::DEFAULT_TEMPLATE.to_owned());
    (on && !template.is_empty()).then_some(RequestLog { template, probes })
}

fn protocol(name: &str) -> Protocol {
    if name == "grpc" { Protocol::Grpc } else { Protocol::Http }
}

#[cfg(test)]
mod tests;
