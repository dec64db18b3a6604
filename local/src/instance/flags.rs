//! The flags that `run` and `up` share.

use super::environment::unless_empty;
use super::setting_flags::{SHARED, SettingFlags};
use crate::cli::duration;
use activator::memory_limit::parse as parse_memory_limit;
use clap::{Args, ValueEnum};
use http_proxy::client::AppProtocol;
use http_proxy::config::head_limit::head_limit;
use model::compat::Compat;
use model::service::DEFAULT_REQUEST_TIMEOUT;
use model::settings::{BUSY_CPU, Given, TIMEOUT};
use runtime::config::flags::{LISTEN, LOG_FORMAT, LOG_LEVEL};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

#[derive(Debug, Args)]
#[command(mut_arg("retention", |flag| flag.conflicts_with("sleep_after")))]
pub(crate) struct InstanceFlags {
    /// Address to listen on: 8080 (loopback), :8080 (all interfaces) or IP:PORT; port 0 picks a free port
    #[arg(long, value_name = "ADDR", default_value = "127.0.0.1:8080", env = unless_empty(&LISTEN), value_parser = listen_address)]
    pub(crate) listen: SocketAddr,

    /// Stop a service's last pod this long after its last request (1s or more) [default: the stable window, 60s]
    #[arg(long, value_name = "DURATION", value_parser = idle_time, help_heading = "Scaling")]
    pub(crate) sleep_after: Option<Duration>,
    /// Maximum number of pods across all services; 0 = no limit
    #[arg(long, value_name = "N", default_value_t = 64, help_heading = "Scaling")]
    pub(crate) max_pods: u32,
    /// Knative compatibility mode
    #[arg(long, value_enum, ignore_case = true, default_value_t = CompatFlag::Better, env = "ZEROSCALE_COMPAT", help_heading = "Scaling")]
    pub(crate) compat: CompatFlag,

    /// Protocol that the app speaks: auto, http1 or h2c
    #[arg(
        long,
        value_name = "PROTOCOL",
        default_value = "auto",
        env = "ZEROSCALE_APP_PROTOCOL",
        help_heading = "Pods"
    )]
    pub(crate) app_protocol: AppProtocol,
    /// Timeout of one readiness probe
    #[arg(long, alias = "probe-timeout", value_name = "DURATION", default_value = "10s", value_parser = duration, help_heading = "Pods")]
    pub(crate) readiness_timeout: Duration,
    #[command(flatten)]
    pub(super) settings: SettingFlags<SHARED>,
    /// Time for requests to finish when zeroscale shuts down
    #[arg(long, value_name = "DURATION", default_value = "10s", value_parser = duration, help_heading = "Pods")]
    pub(crate) shutdown_timeout: Duration,

    /// Maximum held requests per service
    #[arg(long, value_name = "N", default_value_t = 10_000, help_heading = "Requests")]
    pub(crate) held_max: usize,
    /// Maximum held requests across all services
    #[arg(long, value_name = "N", default_value_t = 20_000, help_heading = "Requests")]
    pub(crate) held_all_max: usize,
    /// Memory limit for one service's held requests
    #[arg(long, value_name = "MIB", default_value_t = 32, help_heading = "Requests")]
    pub(crate) held_mib_max: usize,
    /// Memory limit for all held requests
    #[arg(long, value_name = "MIB", default_value_t = 64, help_heading = "Requests")]
    pub(crate) held_mib_all_max: usize,
    /// Memory limit for all connections and requests [default: 11/16 of the cgroup's limit, or of a quarter of the machine]
    #[arg(long = "memory-mib-max", value_name = "MIB", env = "ZEROSCALE_MEMORY_MIB_MAX", value_parser = parse_memory_limit, help_heading = "Requests")]
    pub(crate) memory_limit: Option<usize>,
    /// Largest request head
    #[arg(long = "head-kib-max", value_name = "KIB", default_value = "1024", env = "ZEROSCALE_HEAD_KIB_MAX", value_parser = head_limit, help_heading = "Requests")]
    pub(crate) head_bytes_max: usize,
    /// Maximum time between two reads of a request body; 0 = no limit [default: 60s]
    #[arg(long, value_name = "DURATION", env = "ZEROSCALE_BODY_TIMEOUT", value_parser = duration, help_heading = "Requests")]
    pub(crate) body_timeout: Option<Duration>,
    /// Maximum time that a client may take none of its response; 0 = no limit [default: 60s]
    #[arg(long, value_name = "DURATION", env = "ZEROSCALE_SEND_TIMEOUT", value_parser = duration, help_heading = "Requests")]
    pub(crate) send_timeout: Option<Duration>,
    /// Count the time that a request is held toward its timeouts, as Knative does
    #[arg(long, help_heading = "Requests")]
    pub(crate) charge_wait: bool,
    /// Maximum cold starts per second that one client can trigger [default: no limit]
    #[arg(long, value_name = "N", help_heading = "Requests")]
    pub(crate) wakes_per_caller: Option<u32>,
    /// Address ranges whose X-Forwarded-* headers are trusted (comma-separated) [default: none]
    #[arg(long, value_name = "CIDRS", env = "ZEROSCALE_TRUSTED_PROXIES", help_heading = "Requests")]
    pub(crate) trusted_proxies: Option<String>,

    /// Threads that serve requests [default: one per core, up to 4]
    #[arg(long, value_name = "N", help_heading = "Runtime")]
    pub(crate) workers: Option<usize>,
    /// Directory for what survives a restart, such as the decision history [default: ~/.local/state/zeroscale]
    #[arg(long, value_name = "DIR", env = "ZEROSCALE_STATE_DIR", help_heading = "Runtime")]
    pub(crate) state_dir: Option<PathBuf>,
    /// Serve /metrics for Prometheus here, without a password: 9090 (loopback), :9090 (all interfaces) or IP:PORT
    #[arg(long, value_name = "ADDR", env = "ZEROSCALE_METRICS_LISTEN", value_parser = listen_address, help_heading = "Runtime")]
    pub(crate) metrics_listen: Option<SocketAddr>,
    /// Log each request as a line of JSON on standard output [env: ZEROSCALE_ACCESS_LOG]
    #[arg(long, help_heading = "Runtime")]
    pub(crate) access_log: bool,
    /// Log format
    #[arg(long, value_name = "FORMAT", value_enum, ignore_case = true, default_value_t = LogFormat::Text, env = unless_empty(&LOG_FORMAT), help_heading = "Runtime")]
    pub(crate) log_format: LogFormat,
    /// Log level: error, warn, info, debug or trace
    #[arg(long, value_name = "LEVEL", default_value = "info", env = unless_empty(&LOG_LEVEL), help_heading = "Runtime")]
    pub(crate) log_level: String,
}

impl InstanceFlags {
    /// The settings that the flags give to a service.
    pub(crate) fn given(&self) -> Given {
        let mut given = Given::default();
        if self.compat == CompatFlag::Strict {
            given.set(&TIMEOUT, DEFAULT_REQUEST_TIMEOUT);
            given.set(&BUSY_CPU, 0);
        }
        given.extend(&self.settings.0);
        given
    }
}

/// Log format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum LogFormat {
    /// Human-readable lines.
    Text,
    /// One JSON object per line.
    Json,
}

/// Knative compatibility mode.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum CompatFlag {
    /// Fix Knative's known flaws (see docs/reference/compatibility.md).
    #[value(alias = "default")]
    Better,
    /// Match Knative exactly.
    Strict,
}

impl From<CompatFlag> for Compat {
    fn from(flag: CompatFlag) -> Compat {
        match flag {
            CompatFlag::Better => Compat::Better,
            CompatFlag::Strict => Compat::Strict,
        }
    }
}

fn listen_address(text: &str) -> Result<SocketAddr, String> {
    runtime::net::listen::parse_address(text, Ipv4Addr::LOCALHOST.into())
}

pub(crate) fn idle_time(text: &str) -> Result<Duration, String> {
    if ["never", "off", "-1"].iter().any(|word| word.eq_ignore_ascii_case(text)) {
        return Err(format!("`{text}` is not a duration; to keep a pod running, set min-scale to 1"));
    }
    let time = duration(text)?;
    let valid = (Duration::from_secs(1)..=Duration::from_secs(365 * 86_400)).contains(&time);
    if valid { Ok(time) } else { Err(format!("{text} is not between 1s and a year")) }
}
