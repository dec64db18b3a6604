//! `OBSERVABILITY_CONFIG` and the variables that take precedence over it.
//!
//! A malformed field is an error, which only strict mode treats as fatal. An
//! unusable endpoint or an unsupported setting is a notice for the log. Both
//! name the field or variable.

mod endpoint;
mod json;
mod variables;

pub use endpoint::Endpoint;
pub(crate) use variables::exporter_variable;

use super::component::Component;
use super::trace::Sampler;
use json::Fields;
use model::compat::Compat;
use runtime::config::env::Env;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::time::Duration;
use variables::Variables;

/// The default metrics export interval.
const EXPORT_EVERY: Duration = Duration::from_secs(60);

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
    pub certificate: String,
    pub key: String,
    /// `none`, `optional` or `require`.
    pub client_auth: String,
    /// Path of the CA bundle for client certificates.
    pub client_ca: Option<String>,
    /// `1.2` or `1.3`.
    pub min_version: Option<String>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Export {
    pub protocol: Protocol,
    pub endpoint: Endpoint,
    /// Headers of each export (`OTEL_EXPORTER_OTLP_HEADERS`).
    pub headers: Vec<(String, String)>,
    /// The export timeout (`OTEL_EXPORTER_OTLP_TIMEOUT`); `Duration::MAX` for none.
    pub timeout: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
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
        let (config, errors) = Config::parse_lenient(component, text, variable);
        if errors.is_empty() { Ok(config) } else { Err(errors) }
    }

    /// Reads a program's telemetry settings; `text` is `OBSERVABILITY_CONFIG`.
    ///
    /// The settings are cluster-wide, so a mistake must not stop every new pod:
    /// errors become notices. They are added to `env` instead in strict mode, and
    /// when startup has already failed and the notices would never be logged.
    pub fn from_env(component: Component, text: &str, env: &mut Env, compat: Compat) -> Config {
        let (mut config, errors) = Config::parse_lenient(component, text, |name| env.raw(name).map(str::to_owned));
        if compat == Compat::Strict || env.has_faults() {
            errors.into_iter().for_each(|error| env.fault(error));
        } else {
            config.notices.extend(errors.iter().map(|error| format!("{error}; starting without this setting")));
        }
        config
    }

    /// The valid settings, and an error for each of the others.
    fn parse_lenient(
        component: Component,
        text: &str,
        variable: impl Fn(&str) -> Option<String>,
    ) -> (Config, Vec<String>) {
        let mut errors = Vec::new();
        let mut notices = Vec::new();
        let root = Fields::parse(text, &mut errors);
        let mut env = Variables::new(&variable);
        let metrics = read_metrics(component, &root, &mut env, &mut errors);
        let tracing = root.object("tracing", &mut errors);
        let (tracing, sampler) = read_tracing(&tracing, &mut env, &mut errors);
        let metrics_field = component.metrics_field();
        env.warn_of_unused(names_an_export(&root, "tracing"), names_an_export(&root, metrics_field), metrics_field);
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
        (Config { metrics, tracing, sampler, profiling, request_log, resource, notices }, errors)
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
    let sampler = Sampler::rate(given.number("samplingRate", errors));
    let endpoint = given.string("endpoint", errors);
    match given.string("protocol", errors).as_str() {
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
