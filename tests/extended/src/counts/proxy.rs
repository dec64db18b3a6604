//! A proxy running under callgrind.

use anyhow::{Context, ensure};
use rcgen::{CertifiedKey, KeyPair};
use serde_json::json;
use std::fs::File;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Command;
use tests::replay::cases::env::BASE;
use tests::support::*;

const PROMETHEUS: &str = r#"{"protocol":"prometheus","endpoint":"127.0.0.1:0"}"#;

/// Functions that a timer runs. They are not counted, because a slow machine runs them more often per request.
const PERIODIC: [&str; 2] = [
    "metrics_exporter_prometheus::recorder::PrometheusHandle::run_upkeep",
    "snapshot_file::follow::Follower::run::{{closure}}",
];

/// Each has a concurrency limit and request metrics.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Proxy {
    Sidecar,
    /// For an app that is declared to speak HTTP/2.
    H2cSidecar,
    /// With the request log, and with tracing that samples nothing.
    LoggingSidecar,
    Activator,
    /// The activator with a concurrency limit of 1.
    QueueingActivator,
    /// The activator with a route on a TLS port.
    TlsIngress,
    /// The same in front of a plain upstream.
    BrowserIngress,
    /// The activator with a route that has an allow list, limits and basic auth.
    GuardedIngress,
}

/// Kills the proxy when dropped.
pub(super) struct Running {
    pub(super) address: SocketAddr,
    /// What it presents over TLS.
    pub(super) certificate: rcgen::Certificate,
    process: Process,
    profile: PathBuf,
}

impl Proxy {
    /// Starts the proxy, not yet counting. Its files are `stem` with various extensions.
    pub(super) async fn start(self, programs: &Path, apps: &[SocketAddr], stem: &Path) -> anyhow::Result<Running> {
        let address = TcpListener::bind("127.0.0.1:0")?.local_addr()?;
        let mut command = Command::new("valgrind");
        command.args(["--tool=callgrind", "--instr-atstart=no", &format!("--callgrind-out-file={}", stem.display())]);
        command.args(["--dump-instr=yes", "--compress-pos=no", "--compress-strings=no"]);
        command.args(PERIODIC.map(|function| format!("--toggle-collect={function}")));
        // This option comes last, because each toggle turns it off.
        command.arg("--collect-atstart=yes");
        command.env_clear().env("ZEROSCALE_BIND", "127.0.0.1");
        let pair = rcgen::generate_simple_self_signed(["shop.example".to_owned()])?;
        if self == Proxy::H2cSidecar {
            command.env("ZEROSCALE_APP_PROTOCOL", "h2c");
        }
        if matches!(self, Proxy::Sidecar | Proxy::H2cSidecar | Proxy::LoggingSidecar) {
            configure_sidecar(
                command.arg(programs.join("queue-proxy")),
                address,
                apps[0],
                self == Proxy::LoggingSidecar,
            );
        } else {
            let file = stem.with_extension("yaml");
            let ingress = self.ingress(address, apps, stem, &pair)?;
            let port = if ingress.is_empty() { address.port() } else { 0 };
            configure_activator(command.arg(programs.join("activator")), port, &file);
            let limit = if self == Proxy::QueueingActivator { 1 } else { 100 };
            let revision =
                format!("name: default/shop, hosts: [shop.example], fallback: true, containerConcurrency: {limit}");
            let pods = apps.iter().enumerate().map(|(index, app)| json!({"name": format!("p{index}"), "address": app}));
            let pods = format!("pods: {}", serde_json::Value::from_iter(pods));
            std::fs::write(file, format!("revisions:\n- {{{revision}, {pods}}}\n{ingress}...\n"))?;
        }
        let log = stem.with_extension("log");
        let output = File::create(&log)?;
        let child = command.stdout(output.try_clone()?).stderr(output).spawn().context("starting valgrind")?;
        let process = Process::from(child);
        let connected =
            poll(2 * TIMEOUT, async || TcpStream::connect(address), |stream| stream.is_ok() || !process.is_running());
        ensure!(connected.await?.is_ok(), "the proxy exited: {}", std::fs::read_to_string(&log)?);
        Ok(Running { address, certificate: pair.cert, process, profile: stem.with_extension("1") })
    }

    /// The snapshot file's `ingress` section, if it has one. Writes the files that this names.
    fn ingress(
        self,
        address: SocketAddr,
        apps: &[SocketAddr],
        stem: &Path,
        pair: &CertifiedKey<KeyPair>,
    ) -> std::io::Result<String> {
        let write = |extension, text: &str| {
            let path = std::path::absolute(stem.with_extension(extension))?;
            std::fs::write(&path, text).map(|()| path)
        };
        let mut listener = json!({"port": address.port()});
        let (backend, upstreams) = match self {
            Proxy::BrowserIngress => (json!({"upstream": "app"}), json!([{"name": "app", "endpoints": apps}])),
            _ => (json!({"revision": "default/shop"}), json!([])),
        };
        let mut route = json!({"name": "shop", "hosts": "shop.example", "rules": [{"backends": [backend]}]});
        match self {
            Proxy::TlsIngress | Proxy::BrowserIngress => {
                let certificate = write("crt", &pair.cert.pem())?;
                let key = write("key", &pair.signing_key.serialize_pem())?;
                listener["certificates"] = json!([{"certificate": certificate, "key": key}]);
            }
            Proxy::GuardedIngress => {
                route["guards"] = json!({
                    "allow": "127.0.0.0/8",
                    "rateLimit": {"requests": 100_000},
                    "maxConnections": 100,
                    "maxBodySize": "8m",
                    "basicAuth": {"file": write("users", "ann:{PLAIN}secret")?},
                });
            }
            _ => return Ok(String::new()),
        }
        Ok(format!("ingress: {}\n", json!({"listeners": [listener], "upstreams": upstreams, "routes": [route]})))
    }
}

fn configure_sidecar(command: &mut Command, address: SocketAddr, app: SocketAddr, logs: bool) {
    let logging = if logs { r#","enableRequestLog":true,"tracing":{"protocol":"stdout"}"# } else { "" };
    command.envs(BASE.iter().copied()).envs([
        ("CONTAINER_CONCURRENCY", "100"),
        ("OBSERVABILITY_CONFIG", &format!(r#"{{"requestMetrics":{PROMETHEUS}{logging}}}"#)),
        ("OTEL_TRACES_SAMPLER", "always_off"),
        ("QUEUE_SERVING_PORT", &address.port().to_string()),
        ("QUEUE_SERVING_TLS_PORT", "0"),
        ("SERVING_READINESS_PROBE", r#"{"tcpSocket":{"host":"127.0.0.1"},"successThreshold":1}"#),
        ("USER_PORT", &app.port().to_string()),
        ("ZEROSCALE_ADMIN_PORT", "0"),
        ("ZEROSCALE_METRICS_PORT", "0"),
    ]);
}

/// The app stands in for the pod, so probing is off.
fn configure_activator(command: &mut Command, port: u16, file: &Path) {
    command.envs([
        ("METRICS_PROMETHEUS_PORT", "0"),
        ("OBSERVABILITY_CONFIG", &format!(r#"{{"metrics":{PROMETHEUS}}}"#)),
        ("POD_IP", "127.0.0.1"),
        ("POD_NAME", "activator-1"),
        ("PROFILING_PORT", "0"),
        ("SYSTEM_NAMESPACE", "knative-serving"),
        ("ZEROSCALE_AUTOSCALER", "127.0.0.1:1"),
        ("ZEROSCALE_HTTP2_PORT", "0"),
        ("ZEROSCALE_HTTPS_PORT", "0"),
        ("ZEROSCALE_HTTP_PORT", &port.to_string()),
        ("ZEROSCALE_LOG_LEVEL", "error"),
        ("ZEROSCALE_MESH", "disabled"),
        ("ZEROSCALE_PLATFORM", &format!("file:{}", file.display())),
        ("ZEROSCALE_WORKERS", "1"),
    ]);
}

impl Running {
    /// Returns callgrind's profile of what the proxy executes during `work`. Call it once.
    pub(super) async fn profile(&self, work: impl Future<Output = anyhow::Result<()>>) -> anyhow::Result<String> {
        self.control("--instr=on").await?;
        work.await?;
        self.control("--instr=off").await?;
        self.control("--dump").await?;
        std::fs::read_to_string(&self.profile).context("reading callgrind's profile")
    }

    async fn control(&self, option: &str) -> anyhow::Result<()> {
        let mut command = Command::new("callgrind_control");
        command.arg(option).arg(self.process.pid().to_string());
        let output = tokio::task::spawn_blocking(move || command.output()).await?.context("callgrind_control")?;
        ensure!(output.status.success(), "callgrind_control {option}: {}", String::from_utf8_lossy(&output.stderr));
        Ok(())
    }
}
