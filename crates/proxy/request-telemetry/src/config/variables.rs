//! The variables that take precedence over `OBSERVABILITY_CONFIG`.

use super::endpoint::Endpoint;
use super::{Export, Listener, ListenerTls, Protocol, Rules};
use crate::identity::Resource;
use crate::trace::Sampler;
use std::time::Duration;

/// The OTLP specification's default export timeout.
const EXPORT_TIMEOUT: Duration = Duration::from_secs(10);

const TLS_CERT: &str = "METRICS_PROMETHEUS_TLS_CERT";
const TLS_KEY: &str = "METRICS_PROMETHEUS_TLS_KEY";

/// Standard variables that are not supported, and get a warning.
const IGNORED: &[&str] = &[
    "OTEL_ATTRIBUTE_COUNT_LIMIT",
    "OTEL_ATTRIBUTE_VALUE_LENGTH_LIMIT",
    "OTEL_BSP_EXPORT_TIMEOUT",
    "OTEL_BSP_MAX_EXPORT_BATCH_SIZE",
    "OTEL_BSP_MAX_QUEUE_SIZE",
    "OTEL_BSP_SCHEDULE_DELAY",
    "OTEL_CONFIG_FILE",
    "OTEL_EXPERIMENTAL_CONFIG_FILE",
    "OTEL_EXPORTER_OTLP_COMPRESSION",
    "OTEL_EXPORTER_OTLP_METRICS_COMPRESSION",
    "OTEL_EXPORTER_OTLP_METRICS_DEFAULT_HISTOGRAM_AGGREGATION",
    "OTEL_EXPORTER_OTLP_METRICS_PROTOCOL",
    "OTEL_EXPORTER_OTLP_METRICS_TEMPORALITY_PREFERENCE",
    "OTEL_EXPORTER_OTLP_TRACES_COMPRESSION",
    "OTEL_METRICS_EXEMPLAR_FILTER",
    "OTEL_METRICS_EXPORTER",
    "OTEL_METRIC_EXPORT_TIMEOUT",
    "OTEL_PROPAGATORS",
    "OTEL_SPAN_ATTRIBUTE_COUNT_LIMIT",
    "OTEL_SPAN_ATTRIBUTE_VALUE_LENGTH_LIMIT",
];
/// The standard variables that have an effect only if they choose the protocol for traces.
const FOR_PROTOCOL: [&str; 4] =
    ["OTEL_EXPORTER_OTLP_PROTOCOL", "OTEL_EXPORTER_OTLP_TRACES_PROTOCOL", "OTEL_SDK_DISABLED", "OTEL_TRACES_EXPORTER"];

/// The standard variables that ask for traces, and for metrics at a collector.
const FOR_TRACES: [&str; 2] = ["OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", "OTEL_TRACES_SAMPLER"];
const FOR_METRICS: [&str; 2] = ["OTEL_EXPORTER_OTLP_METRICS_ENDPOINT", "OTEL_METRIC_EXPORT_INTERVAL"];
/// Those that serve both.
const FOR_BOTH: [&str; 2] = ["OTEL_EXPORTER_OTLP_ENDPOINT", "OTEL_EXPORTER_OTLP_HEADERS"];

/// Name and value of `OTEL_EXPORTER_OTLP_{signal}_{suffix}`, or else of the variable for both signals.
pub(crate) fn exporter_variable(
    get: impl Fn(&str) -> Option<String>,
    signal: &str,
    suffix: &str,
) -> Option<(String, String)> {
    let names = [format!("OTEL_EXPORTER_OTLP_{signal}_{suffix}"), format!("OTEL_EXPORTER_OTLP_{suffix}")];
    names.into_iter().find_map(|name| get(&name).filter(|value| !value.is_empty()).map(|value| (name, value)))
}

/// Reads variables, and collects errors and warnings.
pub(super) struct Variables<'a> {
    get: &'a dyn Fn(&str) -> Option<String>,
    pub(super) rules: Rules,
    /// Whether [`Variables::tracing_protocol`] was asked.
    chooses_protocol: bool,
    pub(super) errors: Vec<String>,
    pub(super) notices: Vec<String>,
}

impl<'a> Variables<'a> {
    pub(super) fn new(get: &'a dyn Fn(&str) -> Option<String>, rules: Rules) -> Variables<'a> {
        Variables { get, rules, chooses_protocol: false, errors: Vec::new(), notices: Vec::new() }
    }

    /// Returns the `tracing.protocol` that the standard variables ask for.
    pub(super) fn tracing_protocol(&mut self) -> &'static str {
        self.chooses_protocol = true;
        if self.get("OTEL_SDK_DISABLED").is_some_and(|value| value.eq_ignore_ascii_case("true")) {
            return "none";
        }
        match self.get("OTEL_TRACES_EXPORTER").map(|name| name.to_ascii_lowercase()).as_deref() {
            None if self.of_signal("TRACES", "ENDPOINT").is_none() => "none",
            None | Some("otlp") => self.otlp_protocol("TRACES"),
            Some("console") => "stdout",
            Some("none") => "none",
            Some(other) => {
                self.notices
                    .push(format!("OTEL_TRACES_EXPORTER: {other:?} is not otlp, console or none; traces are off"));
                "none"
            }
        }
    }

    /// Returns the protocol that the collector of a signal speaks. Without a variable for it, the port tells.
    fn otlp_protocol(&mut self, signal: &str) -> &'static str {
        let Some((name, protocol)) = self.of_signal(signal, "PROTOCOL") else {
            let (_, url) = self.of_signal(signal, "ENDPOINT").unwrap_or_default();
            return if url.trim_end_matches('/').ends_with(":4317") { "grpc" } else { "http/protobuf" };
        };
        if protocol == "grpc" {
            return "grpc";
        }
        if protocol != "http/protobuf" {
            self.notices.push(format!("{name}: {protocol:?} is not supported; http/protobuf takes its place"));
        }
        "http/protobuf"
    }

    /// Warns of each variable that is not supported, or that belongs to an export that is off.
    pub(super) fn warn_of_unused(&mut self, has_traces: bool, exports_metrics: bool, metrics_field: &str) {
        if self.rules != Rules::BesideApps {
            let overruled = if self.chooses_protocol { &[][..] } else { &FOR_PROTOCOL };
            for name in IGNORED.iter().chain(overruled) {
                if let Some(value) = self.get(name) {
                    self.notices.push(format!("{name}={value} has no effect here"));
                }
            }
        }
        // Whoever has turned the traces off needs no hint at turning them on.
        let has_traces = has_traces || self.are_traces_declined();
        if !has_traces {
            self.warn_until_named(&FOR_TRACES, "TRACES", "tracing");
        }
        if !exports_metrics {
            self.warn_until_named(&FOR_METRICS, "METRICS", metrics_field);
        }
        if !has_traces && !exports_metrics {
            self.warn_until_named(&FOR_BOTH, "TRACES", "tracing");
        }
    }

    fn are_traces_declined(&self) -> bool {
        let is = |name: &str, word: &str| self.get(name).is_some_and(|value| value.eq_ignore_ascii_case(word));
        self.chooses_protocol && (is("OTEL_SDK_DISABLED", "true") || is("OTEL_TRACES_EXPORTER", "none"))
    }

    fn warn_until_named(&mut self, names: &[&str], signal: &str, field: &str) {
        let effect = if self.rules == Rules::BesideApps { "reaches only the apps" } else { "has no effect" };
        let rate = if self.rules == Rules::Knative && signal == "TRACES" { r#","samplingRate":1"# } else { "" };
        for name in names {
            if self.get(name).is_some() {
                let protocol = self.otlp_protocol(signal);
                self.notices.push(format!(
                    r#"{name} {effect} until OBSERVABILITY_CONFIG names a protocol, as in {{"{field}":{{"protocol":"{protocol}"{rate}}}}}"#
                ));
            }
        }
    }

    /// An empty value counts as unset, as OpenTelemetry specifies.
    fn get(&self, name: &str) -> Option<String> {
        (self.get)(name).filter(|value| !value.is_empty())
    }

    /// OpenTelemetry's SDKs, and so Knative's programs, ignore an invalid number.
    fn number<T: std::str::FromStr>(&mut self, name: &str) -> Option<T> {
        let value = self.get(name)?;
        let number = value.trim().parse().ok();
        if number.is_none() {
            self.notices.push(format!("{name}: \"{value}\" is not a valid number; ignoring it"));
        }
        number
    }

    /// The collector of one signal (`METRICS` or `TRACES`).
    pub(super) fn export(
        &mut self,
        signal: &str,
        protocol: Protocol,
        given: &str,
        error: &dyn Fn(&str) -> String,
    ) -> Option<Export> {
        let path = format!("/v1/{}", signal.to_lowercase());
        let endpoint = match self.of_signal(signal, "ENDPOINT") {
            Some((name, url)) => {
                // The specification applies INSECURE only to gRPC endpoints without a scheme.
                let insecure =
                    self.of_signal(signal, "INSECURE").is_some_and(|(_, value)| value.eq_ignore_ascii_case("true"));
                let scheme = if insecure && protocol == Protocol::Grpc { "http" } else { "https" };
                let mut endpoint = Endpoint::parse(&url, scheme, "/");
                if let (Some(base), "OTEL_EXPORTER_OTLP_ENDPOINT") = (&mut endpoint, name.as_str()) {
                    base.path = format!("{}{path}", base.path.trim_end_matches('/'));
                }
                endpoint.ok_or_else(|| format!("{name}: \"{url}\""))
            }
            // Knative puts `https://` before a bare host:port, for both protocols.
            None => {
                let url = if given.is_empty() { default_url(protocol) } else { given };
                Endpoint::parse(url, "https", &path).ok_or_else(|| error(&format!("\"{url}\"")))
            }
        };
        let unusable = |setting| format!("{setting} is not an http or https URL; {} are off", signal.to_lowercase());
        let endpoint = endpoint.map_err(|setting| self.notices.push(unusable(setting))).ok()?;
        let timeout = self
            .number(&format!("OTEL_EXPORTER_OTLP_{signal}_TIMEOUT"))
            .or_else(|| self.number("OTEL_EXPORTER_OTLP_TIMEOUT"))
            .map_or(EXPORT_TIMEOUT, |millis| if millis == 0 { Duration::MAX } else { Duration::from_millis(millis) });
        let headers = self.pairs(&[&format!("OTEL_EXPORTER_OTLP_{signal}_HEADERS"), "OTEL_EXPORTER_OTLP_HEADERS"]);
        if headers.iter().any(|(name, value)| {
            name.parse::<http::HeaderName>().is_err() || http::HeaderValue::from_bytes(value.as_bytes()).is_err()
        }) {
            // The header is not logged, because it may be a secret.
            self.notices
                .push(format!("an OTLP header for {} is not valid in HTTP, and is not sent", signal.to_lowercase()));
        }
        Some(Export { protocol, endpoint, headers, timeout })
    }

    fn of_signal(&self, signal: &str, suffix: &str) -> Option<(String, String)> {
        exporter_variable(self.get, signal, suffix)
    }

    /// The metrics export interval, if set.
    pub(super) fn interval(&mut self) -> Option<Duration> {
        let millis = self.number("OTEL_METRIC_EXPORT_INTERVAL")?;
        (millis > 0).then(|| Duration::from_millis(millis))
    }

    pub(super) fn sampler(&mut self) -> Option<Sampler> {
        let Some(name) = self.get("OTEL_TRACES_SAMPLER") else {
            if self.get("OTEL_TRACES_SAMPLER_ARG").is_some() {
                self.notices.push("OTEL_TRACES_SAMPLER_ARG has no effect without OTEL_TRACES_SAMPLER".to_owned());
            }
            return None;
        };
        let name = name.trim().to_ascii_lowercase();
        // Other samplers take arguments that are not numbers.
        let rate = if name.ends_with("traceidratio") { self.sampling_rate().unwrap_or(1.0) } else { 1.0 };
        let sampler = Sampler::named(&name, rate);
        if sampler.is_none() {
            self.notices.push(format!("OTEL_TRACES_SAMPLER: \"{name}\" is unknown and has no effect"));
        }
        sampler
    }

    fn sampling_rate(&mut self) -> Option<f64> {
        let rate = self.number("OTEL_TRACES_SAMPLER_ARG")?;
        if !(0.0..=1.0).contains(&rate) {
            self.notices.push(format!("OTEL_TRACES_SAMPLER_ARG: {rate} is not between 0 and 1; ignoring it"));
            return None;
        }
        Some(rate)
    }

    pub(super) fn listener(&mut self, host: String, port: u16) -> Listener {
        let host = self.get("METRICS_PROMETHEUS_HOST").unwrap_or(host);
        let given = self.get("METRICS_PROMETHEUS_PORT").map_or(Ok(None), |text| prometheus_port(&text));
        let given = given.map_err(|error| self.errors.push(format!("METRICS_PROMETHEUS_PORT: {error}")));
        let port = given.ok().flatten().unwrap_or(port);
        let certificate = self.get(TLS_CERT);
        let key = self.get(TLS_KEY);
        if certificate.is_some() != key.is_some() {
            let (given, missing) = if key.is_some() { (TLS_KEY, TLS_CERT) } else { (TLS_CERT, TLS_KEY) };
            self.errors.push(format!("{missing}: is needed beside {given}"));
        }
        // Half a key pair still enables TLS: the port must not open in plain text instead.
        let tls = (certificate.is_some() || key.is_some()).then(|| ListenerTls {
            certificate: certificate.unwrap_or_default(),
            key: key.unwrap_or_default(),
            client_auth: self.get("METRICS_PROMETHEUS_TLS_CLIENT_AUTH").unwrap_or_else(|| "none".to_owned()),
            client_ca: self.get("METRICS_PROMETHEUS_TLS_CLIENT_CA_FILE"),
            min_version: self.get("METRICS_PROMETHEUS_TLS_MIN_VERSION"),
        });
        Listener { host, port, tls }
    }

    pub(super) fn resource(&mut self) -> Resource {
        Resource {
            service_name: self.get("OTEL_SERVICE_NAME"),
            pod_name: self.get("POD_NAME").or_else(|| self.get("HOSTNAME")),
            attributes: self.pairs(&["OTEL_RESOURCE_ATTRIBUTES"]),
        }
    }

    /// `a=b,c=d` of the first of these variables that is set, percent-decoded.
    fn pairs(&mut self, names: &[&str]) -> Vec<(String, String)> {
        let Some((name, list)) = names.iter().find_map(|name| Some((*name, self.get(name)?))) else {
            return Vec::new();
        };
        let mut pairs = Vec::new();
        for entry in list.split(',').map(str::trim).filter(|entry| !entry.is_empty()) {
            match entry.split_once('=') {
                Some((key, value)) if !key.trim().is_empty() => {
                    pairs.push((key.trim().to_owned(), decode(value.trim())));
                }
                // The entry is not logged, because it may be a secret.
                _ => self.notices.push(format!("{name}: an entry without \"=\" has no effect")),
            }
        }
        pairs
    }
}

/// Parses `METRICS_PROMETHEUS_PORT`. Returns `None` for the URL that Kubernetes puts there for a Service named
/// `metrics-prometheus`.
///
/// # Errors
/// If it is no port.
pub fn prometheus_port(text: &str) -> Result<Option<u16>, String> {
    if text.starts_with("tcp://") {
        return Ok(None);
    }
    text.trim().parse().map(Some).map_err(|_| format!("`{text}` is not a port"))
}

/// OTLP's own default.
fn default_url(protocol: Protocol) -> &'static str {
    match protocol {
        Protocol::Grpc => "http://localhost:4317",
        Protocol::Http => "http://localhost:4318",
    }
}

fn decode(text: &str) -> String {
    percent_encoding::percent_decode_str(text).decode_utf8_lossy().into_owned()
}
