//! The command line. The doc comments here become `--help`, the man pages and the completions.

use clap::{Args, Parser, Subcommand, ValueEnum};
use plumbing::client::AppProtocol;
use std::ffi::OsString;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

const RUN_NOTES: &str = "\
Durations are written as 300ms, 60s, 1m30s or 1.5h.

Exit codes: 0 after SIGTERM or SIGHUP, 1 on failure, 64 for invalid usage, 130 after Ctrl-C.

Example: zeroscale run --container-concurrency 10 -- ./server --port {port}";

/// Scale HTTP services to zero when idle, and start them on the first request.
#[derive(Debug, Parser)]
#[command(name = "zeroscale", version, arg_required_else_help = true, max_term_width = 80)]
pub(crate) struct Cli {
    #[command(subcommand)]
    pub(crate) command: Command,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Run a command as a service that scales with load, down to zero.
    #[command(after_help = RUN_NOTES)]
    Run(Box<RunFlags>),
    /// Watch a built-in app scale up from zero and back down.
    Demo(crate::demo::DemoFlags),
    /// Show the pods, load and requests of running services.
    Status(StatusFlags),
    /// Explain a scaling decision and what would change it.
    Why(WhyFlags),
    /// Record a running autoscaler's inputs and decisions.
    Record(RecordFlags),
    /// Replay a recording, optionally with different settings.
    #[command(after_help = "Exit codes: 0 if every decision matches the recording, 1 if any differs, \
        2 for an invalid recording, 64 for invalid usage.")]
    Explain(ExplainFlags),
    /// Estimate what scaling settings cost, in virtual time.
    Simulate(crate::simulate::SimulateFlags),
    /// Watch services scale in a browser.
    Ui(crate::ui::UiFlags),
    /// Add the sidecar to Kubernetes manifests, as the webhook would.
    #[cfg(feature = "kube")]
    Inject(crate::inject::InjectFlags),
    /// Print a shell completion script.
    Completions {
        /// Shell to generate the script for
        #[arg(ignore_case = true)]
        shell: clap_complete::Shell,
    },
    /// Write the man pages to a directory.
    Man {
        /// Output directory, created if missing
        #[arg(value_name = "DIR")]
        directory: PathBuf,
    },
}

/// Metric to scale on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum MetricFlag {
    /// Concurrent requests.
    Concurrency,
    /// Requests per second.
    Rps,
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
    /// Fix Knative's known flaws (see docs/compatibility.md).
    Better,
    /// Match Knative exactly.
    Strict,
}

fn duration(text: &str) -> Result<Duration, String> {
    plumbing::duration::parse(text)
}

fn listen_address(text: &str) -> Result<SocketAddr, String> {
    plumbing::net::listen::parse_address(text, Ipv4Addr::LOCALHOST.into())
}

#[derive(Debug, Args)]
pub(crate) struct RunFlags {
    /// Name of the service [default: the command's base name]
    #[arg(long, value_name = "NAME")]
    pub(crate) name: Option<String>,
    /// Address to listen on: 8080 (loopback), :8080 (all interfaces) or IP:PORT; port 0 picks a free port
    #[arg(long, value_name = "ADDR", default_value = "127.0.0.1:8080", value_parser = listen_address)]
    pub(crate) listen: SocketAddr,

    /// Maximum concurrent requests per pod; 0 = no limit
    #[arg(long, value_name = "N", default_value_t = 0, help_heading = "Scaling")]
    pub(crate) container_concurrency: u32,
    /// Load that one pod can handle [default: the container concurrency, else 100; 200 for rps]
    #[arg(long, value_name = "N", help_heading = "Scaling")]
    pub(crate) target: Option<f64>,
    /// Percentage of --target to aim for
    #[arg(long, value_name = "PERCENT", value_parser = policy::percent::parse, default_value_t = 70.0, help_heading = "Scaling")]
    pub(crate) target_utilization_percentage: f64,
    /// Metric to scale on
    #[arg(long, value_enum, ignore_case = true, default_value_t = MetricFlag::Concurrency, help_heading = "Scaling")]
    pub(crate) metric: MetricFlag,
    /// Minimum number of pods
    #[arg(long, value_name = "N", default_value_t = 0, help_heading = "Scaling")]
    pub(crate) min_scale: u32,
    /// Maximum number of pods, including terminating ones; 0 = no limit [default: 10; 1 with --app-port]
    #[arg(long, value_name = "N", default_value_t = 10, hide_default_value = true, help_heading = "Scaling")]
    #[arg(default_value_if("app_port", clap::builder::ArgPredicate::IsPresent, "1"))]
    pub(crate) max_scale: u32,
    /// Minimum number of pods while the service has load
    #[arg(long, value_name = "N", default_value_t = 1, help_heading = "Scaling")]
    pub(crate) activation_scale: u32,
    /// Stable window: the period over which load is averaged (6s to 1h)
    #[arg(long, value_name = "DURATION", default_value = "60s", value_parser = duration, help_heading = "Scaling")]
    pub(crate) window: Duration,
    /// Length of the panic window, as a percentage of the stable window
    #[arg(long, value_name = "PERCENT", value_parser = policy::percent::parse, default_value_t = 10.0, help_heading = "Scaling")]
    pub(crate) panic_window_percentage: f64,
    /// Enter panic mode when the panic window needs this percentage of the ready pods
    #[arg(long, value_name = "PERCENT", value_parser = policy::percent::parse, default_value_t = 200.0, help_heading = "Scaling")]
    pub(crate) panic_threshold_percentage: f64,
    /// How long load must stay lower before scaling down
    #[arg(long, value_name = "DURATION", default_value = "0s", value_parser = duration, help_heading = "Scaling")]
    pub(crate) scale_down_delay: Duration,
    /// Spare capacity required before requests bypass the activator's queue; 0 = always bypass, -1 = never
    #[arg(long, value_name = "N", default_value_t = 211.0, allow_negative_numbers = true, help_heading = "Scaling")]
    pub(crate) target_burst_capacity: f64,
    /// Delay between becoming idle and stopping the last pod
    #[arg(long, value_name = "DURATION", default_value = "0s", value_parser = duration, help_heading = "Scaling")]
    pub(crate) grace: Duration,
    /// Minimum time to keep the last pod after the load stops
    #[arg(long, value_name = "DURATION", default_value = "0s", value_parser = duration, help_heading = "Scaling")]
    pub(crate) retention: Duration,
    /// Maximum number of pods across all services; 0 = no limit
    #[arg(long, value_name = "N", default_value_t = 64, help_heading = "Scaling")]
    pub(crate) max_pods: u32,
    /// Knative compatibility mode
    #[arg(long, value_enum, ignore_case = true, default_value_t = CompatFlag::Better, env = "ZEROSCALE_COMPAT", help_heading = "Scaling")]
    pub(crate) compat: CompatFlag,

    /// Port of an app that ignores $PORT; limits the service to one pod [default: a free port]
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1..), help_heading = "Pods")]
    pub(crate) app_port: Option<u16>,
    /// Protocol that the app speaks: auto, http1 or h2c
    #[arg(
        long,
        value_name = "PROTOCOL",
        default_value = "auto",
        env = "ZEROSCALE_APP_PROTOCOL",
        help_heading = "Pods"
    )]
    pub(crate) app_protocol: AppProtocol,
    /// A pod is ready when a GET of this path returns 200 to 399 [default: when its port accepts connections]
    #[arg(long, value_name = "PATH", help_heading = "Pods")]
    pub(crate) readiness_path: Option<String>,
    /// Timeout of one readiness probe
    #[arg(long, alias = "probe-timeout", value_name = "DURATION", default_value = "10s", value_parser = duration, help_heading = "Pods")]
    pub(crate) readiness_timeout: Duration,
    /// Replace a pod that takes longer than this to start, or stays unready for this long
    #[arg(long, value_name = "DURATION", default_value = "60s", value_parser = duration, help_heading = "Pods")]
    pub(crate) start_timeout: Duration,
    /// Time between SIGTERM and SIGKILL when stopping a pod
    #[arg(long, value_name = "DURATION", default_value = "10s", value_parser = duration, help_heading = "Pods")]
    pub(crate) stop_timeout: Duration,
    /// Time for requests to finish when zeroscale shuts down
    #[arg(long, value_name = "DURATION", default_value = "10s", value_parser = duration, help_heading = "Pods")]
    pub(crate) shutdown_timeout: Duration,

    /// Request timeout, counted from when the request reaches a pod
    #[arg(long, value_name = "DURATION", default_value = "300s", value_parser = duration, help_heading = "Requests")]
    pub(crate) timeout: Duration,
    /// Timeout for the first byte of a response [default: off]
    #[arg(long, value_name = "DURATION", value_parser = duration, help_heading = "Requests")]
    pub(crate) response_start_timeout: Option<Duration>,
    /// Timeout for a pause within a response [default: off]
    #[arg(long, value_name = "DURATION", value_parser = duration, help_heading = "Requests")]
    pub(crate) idle_timeout: Option<Duration>,
    /// Maximum lifetime of a WebSocket or other upgraded connection; 0 = no limit [default: --timeout]
    #[arg(long, value_name = "DURATION", value_parser = duration, help_heading = "Requests")]
    pub(crate) upgrade_timeout: Option<Duration>,
    /// Maximum time that a request is held waiting for a pod
    #[arg(long, value_name = "DURATION", default_value = "300s", value_parser = duration, help_heading = "Requests")]
    pub(crate) wait_limit: Duration,
    /// Maximum held requests for this service
    #[arg(long, value_name = "N", default_value_t = 10_000, help_heading = "Requests")]
    pub(crate) held_max: usize,
    /// Maximum held requests across all services
    #[arg(long, value_name = "N", default_value_t = 20_000, help_heading = "Requests")]
    pub(crate) held_all_max: usize,
    /// Buffer limit for the bodies of this service's held requests
    #[arg(long, value_name = "MIB", default_value_t = 32, help_heading = "Requests")]
    pub(crate) held_mib_max: usize,
    /// Buffer limit for the bodies of all held requests
    #[arg(long, value_name = "MIB", default_value_t = 64, help_heading = "Requests")]
    pub(crate) held_mib_all_max: usize,
    /// Count the time that a request is held toward its timeouts, as Knative does
    #[arg(long, help_heading = "Requests")]
    pub(crate) charge_wait: bool,
    /// When a client disconnects, keep its slot until the app has responded
    #[arg(long, env = "ZEROSCALE_HOLD_SLOT", value_parser = clap::builder::BoolishValueParser::new(), help_heading = "Requests")]
    pub(crate) hold_slot: bool,
    /// Maximum cold starts per second that one client can trigger [default: no limit]
    #[arg(long, value_name = "N", help_heading = "Requests")]
    pub(crate) wakes_per_caller: Option<u32>,
    /// Address ranges whose X-Forwarded-* headers are trusted (comma-separated) [default: none]
    #[arg(long, value_name = "CIDRS", env = "ZEROSCALE_TRUSTED_PROXIES", help_heading = "Requests")]
    pub(crate) trusted_proxies: Option<String>,

    /// Threads that serve requests [default: one per core, up to 4]
    #[arg(long, value_name = "N", help_heading = "Runtime")]
    pub(crate) workers: Option<usize>,
    /// Log format
    #[arg(long, value_enum, ignore_case = true, default_value_t = LogFormat::Text, help_heading = "Runtime")]
    pub(crate) log_format: LogFormat,
    /// Log level: error, warn, info, debug or trace
    #[arg(long, value_name = "LEVEL", default_value = "info", help_heading = "Runtime")]
    pub(crate) log_level: String,

    /// Command that serves HTTP on the port in $PORT, or on {port} in its arguments
    #[arg(last = true, required = true, value_name = "COMMAND")]
    pub(crate) command: Vec<OsString>,
}

#[derive(Debug, Args)]
pub(crate) struct StatusFlags {
    #[command(flatten)]
    pub(crate) cluster: crate::cluster::KubeFlags,
    /// Show only this service or revision
    #[arg(value_name = "NAME")]
    pub(crate) name: Option<String>,
    /// Print JSON
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Debug, Args)]
pub(crate) struct WhyFlags {
    #[command(flatten)]
    pub(crate) cluster: crate::cluster::KubeFlags,
    /// Service or revision name
    #[arg(value_name = "SERVICE")]
    pub(crate) service: String,
    /// Explain a past decision: -5m (five minutes ago), 9:30 (local time) or 2026-05-04T09:30:00Z [default:
    /// now]
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    pub(crate) at: Option<String>,
    /// Print JSON
    #[arg(long)]
    pub(crate) json: bool,
    /// Query this admin port (HOST:PORT) or admin socket [default: all local instances]
    #[arg(long, value_name = "ADDR", conflicts_with = "kube")]
    pub(crate) admin: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct RecordFlags {
    #[command(flatten)]
    pub(crate) cluster: crate::cluster::KubeFlags,
    /// Output directory, created if missing [default: zeroscale-recording-TIME]
    #[arg(long, value_name = "DIR")]
    pub(crate) out: Option<PathBuf>,
    /// Only this service or revision; repeatable [default: all]
    #[arg(long, value_name = "NAME")]
    pub(crate) service: Vec<String>,
    /// How long to record [default: until Ctrl-C, or until the autoscaler exits]
    #[arg(long = "for", value_name = "DURATION", value_parser = duration)]
    pub(crate) length: Option<Duration>,
    /// Record from this admin port (HOST:PORT) or admin socket [default: the local instance]
    #[arg(long, value_name = "ADDR", conflicts_with = "kube")]
    pub(crate) admin: Option<String>,
    /// Start a new file at this size
    #[arg(long, value_name = "MIB", default_value_t = 64, value_parser = clap::value_parser!(u64).range(1..=1 << 20))]
    pub(crate) file_mib: u64,
    /// Number of files to keep; older ones are deleted
    #[arg(long, value_name = "N", default_value_t = 16, value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) files: u64,
}

#[derive(Debug, Args)]
pub(crate) struct ExplainFlags {
    /// The recording's directory, or its files in order
    #[arg(required = true, value_name = "FILE")]
    pub(crate) files: Vec<PathBuf>,
    /// Replay in this compatibility mode [default: as recorded]
    #[arg(long, value_enum, ignore_case = true)]
    pub(crate) mode: Option<ModeFlag>,
    /// Only this service or revision; repeatable [default: all]
    #[arg(long, value_name = "NAME")]
    pub(crate) service: Vec<String>,
    /// Override a setting, such as target=50 or stable-window=30s; repeatable
    #[arg(long, value_name = "KEY=VALUE")]
    pub(crate) set: Vec<String>,
    /// Print each decision as a line of JSON
    #[arg(long)]
    pub(crate) json: bool,
}

/// The compatibility mode, as recordings name it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum ModeFlag {
    /// Fix Knative's known flaws, like `run --compat better`.
    Default,
    /// Match Knative exactly.
    Strict,
}
