//! Parses `SERVING_READINESS_PROBE`: one or more Kubernetes probes as JSON.

use http::header::{HeaderName, HeaderValue};
use model::compat::Compat;
use policy::sidecar::probe::{ATTEMPT_MAX, Manner};
use serde::Deserialize;
use serde_json::Value;
use std::fmt::Display;
use std::net::SocketAddr;
use std::num::NonZeroU16;

/// The probes that must all pass for the pod to be ready.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Readiness {
    /// The probes, one for each container that has one. Without any, the pod is always ready.
    pub probes: Vec<Probe>,
    /// Whether HTTP probes try HTTP/2 first (`ENABLE_HTTP2_AUTO_DETECTION`).
    pub(crate) detect_http2: bool,
}

/// One container's readiness probe.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Probe {
    /// The probe's handler.
    pub check: Check,
    /// Whether the probe makes one attempt with a timeout, or retries eagerly.
    pub manner: Manner,
}

/// A probe's handler, as Kubernetes calls it: the kind of test that the probe makes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Check {
    /// Passes if a connection is accepted.
    Tcp(Target),
    /// Passes if a GET returns 200 to 399.
    Http(HttpGet),
    /// Passes if gRPC's health check returns `SERVING`.
    Grpc {
        /// The server to check.
        target: Target,
        /// The service name; empty for the whole server.
        service: String,
    },
    /// A command. It always fails here, because only the kubelet can run it in the app's container.
    Exec,
    /// A probe without a handler, which always fails.
    Nothing,
}

/// The host and port of a server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Target {
    /// An IP address or a DNS name.
    pub(crate) host: String,
    pub port: u16,
}

/// An `httpGet` handler.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpGet {
    /// The server to probe.
    pub target: Target,
    /// The path with its leading slash, and the query.
    pub path: String,
    pub https: bool,
    /// The headers from the probe's `httpHeaders`.
    pub headers: Vec<(HeaderName, HeaderValue)>,
}

impl Target {
    /// Returns `host:port`, with an IPv6 address in brackets.
    pub(crate) fn authority(&self) -> String {
        let Target { host, port } = self;
        if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
    }
}

impl From<SocketAddr> for Target {
    fn from(address: SocketAddr) -> Target {
        Target { host: address.ip().to_string(), port: address.port() }
    }
}

impl Readiness {
    /// The keys of a probe that the sidecar reads.
    pub(crate) const KEYS: &[&str] = &[
        "httpGet",
        "httpGet.path",
        "httpGet.port",
        "httpGet.host",
        "httpGet.scheme",
        "httpGet.httpHeaders",
        "httpGet.httpHeaders.name",
        "httpGet.httpHeaders.value",
        "tcpSocket",
        "tcpSocket.port",
        "tcpSocket.host",
        "grpc",
        "grpc.port",
        "grpc.service",
        "exec",
        "periodSeconds",
        "timeoutSeconds",
        "successThreshold",
    ];

    /// Returns a readiness without probes, which is always ready.
    pub(crate) fn none() -> Readiness {
        Readiness::default()
    }

    /// Returns a readiness whose probe makes one attempt to connect.
    pub fn tcp(app: SocketAddr) -> Readiness {
        Readiness::once(Check::Tcp(app.into()))
    }

    /// Returns a readiness whose probe makes one GET of `path`.
    pub fn http(app: SocketAddr, path: &str) -> Readiness {
        let get = HttpGet { target: app.into(), path: normalize_path(path), https: false, headers: Vec::new() };
        Readiness::once(Check::Http(get))
    }

    fn once(check: Check) -> Readiness {
        let probe = Probe { check, manner: Manner::Once { limit: ATTEMPT_MAX } };
        Readiness { probes: vec![probe], detect_http2: false }
    }

    /// Parses one probe, or a list of probes if `is_list`. An empty text means that the pod is always ready. A probe
    /// whose host is loopback or omitted goes to the address of `app`.
    pub fn parse(json: &str, is_list: bool, app: SocketAddr, compat: Compat) -> Result<Readiness, String> {
        if json.trim().is_empty() {
            return Ok(Readiness::none());
        }
        let value: Value = serde_json::from_str(json).map_err(|error| format!("is not JSON: {error}"))?;
        let values = split_probes(value, is_list)?;
        let forms = values.into_iter().map(ProbeForm::from_json).collect::<Result<Vec<ProbeForm>, _>>()?;
        let probes = forms.into_iter().map(|form| form.into_probe(app, compat)).collect::<Result<_, _>>()?;
        Ok(Readiness { probes, detect_http2: false })
    }
}

/// Returns the JSON value of each probe.
fn split_probes(value: Value, is_list: bool) -> Result<Vec<Value>, String> {
    if is_list {
        return match value {
            Value::Null => Ok(Vec::new()),
            Value::Array(probes) => Ok(probes),
            _ => Err("is not an array of Kubernetes probes (ENABLE_MULTI_CONTAINER_PROBES)".to_owned()),
        };
    }
    if value.is_array() {
        return Err("is an array where one Kubernetes probe is expected".to_owned());
    }
    Ok(vec![value])
}

/// A Kubernetes probe in its JSON form, before it is validated. Fields that the sidecar does not use are ignored.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct ProbeForm {
    http_get: Option<HttpGetForm>,
    tcp_socket: Option<TcpForm>,
    grpc: Option<GrpcForm>,
    exec: Option<Value>,
    period_seconds: i32,
    timeout_seconds: i32,
    success_threshold: i32,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct HttpGetForm {
    path: String,
    port: PortForm,
    host: String,
    scheme: String,
    #[serde(rename = "httpHeaders")]
    headers: Option<Vec<HeaderForm>>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct HeaderForm {
    name: String,
    value: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct TcpForm {
    port: PortForm,
    host: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct GrpcForm {
    port: i64,
    service: Option<String>,
}

/// A port, which Kubernetes writes as a number or as text.
#[derive(Deserialize)]
#[serde(untagged)]
enum PortForm {
    Number(i64),
    Text(String),
}

impl Default for PortForm {
    fn default() -> PortForm {
        PortForm::Number(0)
    }
}

impl ProbeForm {
    fn from_json(value: Value) -> Result<ProbeForm, String> {
        match value {
            Value::Null => Ok(ProbeForm::default()),
            Value::Object(_) => {
                serde_json::from_value(value).map_err(|error| format!("is not a Kubernetes probe: {error}"))
            }
            other => Err(format!("is not a Kubernetes probe: {other}")),
        }
    }

    fn into_probe(self, app: SocketAddr, compat: Compat) -> Result<Probe, String> {
        let period = non_negative("periodSeconds", self.period_seconds, compat)?;
        let timeout = non_negative("timeoutSeconds", self.timeout_seconds, compat)?;
        let threshold = non_negative("successThreshold", self.success_threshold, compat)?;
        Ok(Probe { manner: Manner::new(period, timeout, threshold), check: self.into_check(app)? })
    }

    /// Returns the first handler that is present, in the order HTTP, TCP, gRPC, exec.
    fn into_check(self, app: SocketAddr) -> Result<Check, String> {
        if let Some(get) = self.http_get {
            return Ok(Check::Http(get.into_http_get(app)?));
        }
        if let Some(TcpForm { port, host }) = self.tcp_socket {
            return Ok(Check::Tcp(resolve_target(&host, &port, app)?));
        }
        if let Some(GrpcForm { port, service }) = self.grpc {
            let target = resolve_target("", &PortForm::Number(port), app)?;
            return Ok(Check::Grpc { target, service: service.unwrap_or_default() });
        }
        Ok(if self.exec.is_some() { Check::Exec } else { Check::Nothing })
    }
}

impl HttpGetForm {
    fn into_http_get(self, app: SocketAddr) -> Result<HttpGet, String> {
        let https = match self.scheme.to_ascii_uppercase().as_str() {
            "" | "HTTP" => false,
            "HTTPS" => true,
            _ => return Err(format!("has the scheme `{}`, which is neither HTTP nor HTTPS", self.scheme)),
        };
        let headers =
            self.headers.unwrap_or_default().into_iter().map(HeaderForm::into_header).collect::<Result<_, _>>()?;
        let target = resolve_target(&self.host, &self.port, app)?;
        Ok(HttpGet { target, path: normalize_path(&self.path), https, headers })
    }
}

impl HeaderForm {
    fn into_header(self) -> Result<(HeaderName, HeaderValue), String> {
        match (self.name.parse(), HeaderValue::from_bytes(self.value.as_bytes())) {
            (Ok(name), Ok(value)) => Ok((name, value)),
            _ => Err(format!("has the header `{}: {}`, which is not valid HTTP", self.name, self.value)),
        }
    }
}

/// Checks a setting of the probe that must not be negative. Strict mode takes a negative value as 0.
fn non_negative(name: &str, value: i32, compat: Compat) -> Result<u32, String> {
    if value < 0 && compat == Compat::Better {
        return Err(format!("has a negative {name}: {value}"));
    }
    Ok(u32::try_from(value).unwrap_or(0))
}

/// Returns the server that a probe names. An omitted host or port is the app's.
fn resolve_target(host: &str, port: &PortForm, app: SocketAddr) -> Result<Target, String> {
    let port = match port {
        PortForm::Number(0) => app.port(),
        PortForm::Number(port) => u16::try_from(*port).map_err(|_| invalid_port(port))?,
        PortForm::Text(text) if text.is_empty() => app.port(),
        PortForm::Text(text) => text.parse::<NonZeroU16>().map_err(|_| invalid_port(text))?.get(),
    };
    // In a pod the app shares the sidecar's network, so a probe of loopback is meant for the app. The app's real
    // address replaces it, because that address may differ when many sidecars share a machine.
    let host = match host {
        "" | "127.0.0.1" | "localhost" => app.ip().to_string(),
        other => other.trim_start_matches('[').trim_end_matches(']').to_owned(),
    };
    Ok(Target { host, port })
}

fn invalid_port(port: impl Display) -> String {
    format!("has the port `{port}`, which is not a number from 1 to 65535")
}

/// Normalizes a path for the request line: adds a leading slash, and escapes characters that would end the line.
pub(super) fn normalize_path(path: &str) -> String {
    let mut normalized = String::from("/");
    for byte in path.strip_prefix('/').unwrap_or(path).bytes() {
        if byte.is_ascii_graphic() {
            normalized.push(char::from(byte));
        } else {
            normalized.push_str(&format!("%{byte:02X}"));
        }
    }
    normalized
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    fn app() -> SocketAddr {
        "127.0.0.1:8080".parse().unwrap()
    }

    fn one(json: &str) -> Probe {
        let mut readiness = Readiness::parse(json, false, app(), Compat::Better).unwrap();
        assert_eq!(readiness.probes.len(), 1);
        readiness.probes.remove(0)
    }

    fn fault(json: &str, several: bool) -> String {
        Readiness::parse(json, several, app(), Compat::Better).unwrap_err()
    }

    #[test]
    fn the_typical_value_is_eager_tcp_at_the_app() {
        let probe = one(r#"{"tcpSocket":{"port":8080,"host":"127.0.0.1"},"successThreshold":1}"#);
        let expected = Probe { check: Check::Tcp(app().into()), manner: Manner::Eager { threshold: 1 } };
        assert_eq!(probe, expected);
    }

    #[test]
    fn the_first_handler_that_is_there_counts() {
        let get = one(r#"{"httpGet":{"path":"ready?x=1","port":"81","scheme":"HTTP",
            "httpHeaders":[{"name":"X-A","value":"é"}]},"tcpSocket":{"port":1},"periodSeconds":5,"timeoutSeconds":2}"#);
        let Check::Http(http) = &get.check else { panic!("{get:?}") };
        assert_eq!((http.path.as_str(), http.target.port, http.https), ("/ready?x=1", 81, false));
        assert_eq!(http.headers, [("x-a".parse().unwrap(), "é".as_bytes().try_into().unwrap())]);
        assert_eq!(get.manner, Manner::Once { limit: Duration::from_secs(2) });
        let grpc = one(r#"{"grpc":{"port":9000,"service":"a.B"},"exec":{"command":["x"]}}"#).check;
        let target = Target { host: "127.0.0.1".into(), port: 9000 };
        assert_eq!(grpc, Check::Grpc { target, service: "a.B".into() });
        assert_eq!(one(r#"{"exec":{"command":["x"]}}"#).check, Check::Exec);
        assert_eq!(one("{}").check, Check::Nothing);
        assert_eq!(one("null").check, Check::Nothing);
    }

    #[test]
    fn nothing_is_always_ready_and_several_come_as_a_list() {
        assert_eq!(Readiness::parse("", false, app(), Compat::Better), Ok(Readiness::none()));
        let list = r#"[{"tcpSocket":{"port":8080}},{"httpGet":{"path":"/x","port":81}}]"#;
        assert_eq!(Readiness::parse(list, true, app(), Compat::Better).unwrap().probes.len(), 2);
        assert!(fault(list, false).contains("is an array"));
        assert!(fault(r#"{"tcpSocket":{"port":8080}}"#, true).contains("not an array"));
    }

    #[test]
    fn errors_name_the_problem() {
        for (json, named) in [
            ("nonsense", "is not JSON"),
            ("7", "not a Kubernetes probe: 7"),
            (r#"{"tcpSocket":{"port":"http"}}"#, "port `http`"),
            (r#"{"tcpSocket":{"port":70000}}"#, "port `70000`"),
            (r#"{"httpGet":{"port":1,"scheme":"FTP"}}"#, "scheme `FTP`"),
            (r#"{"httpGet":{"port":1,"httpHeaders":[{"name":"a b","value":"1"}]}}"#, "header `a b: 1`"),
            (r#"{"httpGet":{"port":1,"httpHeaders":[{"name":"a","value":"1\r\nb: 2"}]}}"#, "header `a: 1"),
            (r#"{"periodSeconds":-1}"#, "periodSeconds"),
        ] {
            assert!(fault(json, false).contains(named), "{json}: {}", fault(json, false));
        }
        let strict = Readiness::parse(r#"{"periodSeconds":-1}"#, false, app(), Compat::Strict).unwrap();
        assert_eq!(strict.probes[0].manner, Manner::Eager { threshold: 1 });
    }

    #[test]
    fn a_path_cannot_end_the_request_line() {
        assert_eq!(normalize_path("/a b\r\nX: y/é?q=1%20"), "/a%20b%0D%0AX:%20y/%C3%A9?q=1%20");
        assert_eq!(normalize_path(""), "/");
        assert_eq!(normalize_path("//x"), "//x");
    }

    #[test]
    fn loopback_means_the_app_wherever_it_listens() {
        let app = "127.0.0.9:80".parse().unwrap();
        for host in ["", "127.0.0.1", "localhost"] {
            let json = format!(r#"{{"tcpSocket":{{"host":"{host}","port":81}}}}"#);
            let readiness = Readiness::parse(&json, false, app, Compat::Better).unwrap();
            let target = Target { host: "127.0.0.9".into(), port: 81 };
            assert_eq!(readiness.probes[0].check, Check::Tcp(target));
        }
        assert_eq!(Target { host: "::1".into(), port: 80 }.authority(), "[::1]:80");
    }
}
