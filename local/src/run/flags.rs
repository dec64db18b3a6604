//! The flags of `run` that describe its one service.

use crate::instance::flags::InstanceFlags;
use crate::instance::setting_flags::{PER_APP, SettingFlags};
use clap::{Args, ValueEnum};
use routes::service::{Affinity, ServiceRules};
use std::ffi::OsString;
use std::path::PathBuf;

pub(crate) const NOTES: &str = "\
Durations are written as 300ms, 60s, 1m30s, 1.5h or 7d.

Exit codes: 0 after SIGTERM or SIGHUP, 1 on failure, 64 for invalid usage, 130 after Ctrl-C.";

pub(crate) const EXAMPLE: &str = "Example: zeroscale run --sleep-after 10m -- ./server --port {port}";

pub(crate) fn in_short_help(flag: clap::Arg) -> clap::Arg {
    crate::cli::in_short_help(flag, &["command", "name", "listen", "sleep_after"])
}

/// One megabyte, in thousandths of a byte. Less is a mistake in the unit, like Docker's `512m`.
pub(super) const MEMORY_MIN: i64 = 1_000_000_000;

#[derive(Debug, Args)]
pub(crate) struct RunFlags {
    /// Name of the service [default: the command's base name]
    #[arg(long, value_name = "NAME")]
    pub(crate) name: Option<String>,

    /// Load that one pod can handle; for cpu and memory, a percentage of the request or an amount such as 500m or 200Mi
    /// [default: the container concurrency, else 100; 200 for rps; 80% for cpu]
    #[arg(long, value_name = "N", value_parser = target, help_heading = "Scaling")]
    pub(crate) target: Option<Target>,
    /// Metric to scale on
    #[arg(long, value_enum, ignore_case = true, default_value_t = MetricFlag::Concurrency, help_heading = "Scaling")]
    pub(crate) metric: MetricFlag,
    /// Also scale on these KEDA triggers: a YAML list of them, or a ScaledObject
    #[arg(long, value_name = "FILE", help_heading = "Scaling")]
    pub(crate) triggers: Option<PathBuf>,
    /// CPU that counts as 100% of a pod, such as 250m or 2 [default: 1]
    #[arg(long, value_name = "CORES", value_parser = quantity, help_heading = "Scaling")]
    pub(crate) cpu_request: Option<i64>,
    /// Memory that counts as 100% of a pod, such as 512Mi
    #[arg(long, value_name = "BYTES", value_parser = memory, help_heading = "Scaling")]
    pub(crate) memory_request: Option<i64>,
    /// Keep each client at its pod. KEY says where the app issues a session: header=NAME or cookie=NAME
    #[arg(long, value_name = "KEY", num_args = 0..=1, default_missing_value = "", value_parser = sticky)]
    #[arg(conflicts_with = "worker", help_heading = "Scaling")]
    pub(crate) sticky: Option<ServiceRules>,
    /// The command serves no HTTP, like a queue consumer: no port is opened, and a pod is ready once started
    #[arg(long, conflicts_with_all = ["app_port", "readiness_path"], help_heading = "Pods")]
    pub(crate) worker: bool,
    /// Port of an app that ignores $PORT; limits the service to one pod [default: a free port]
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1..), help_heading = "Pods")]
    pub(crate) app_port: Option<u16>,
    /// A pod is ready when a GET of this path returns 200 to 399 [default: when its port accepts connections]
    #[arg(long, value_name = "PATH", help_heading = "Pods")]
    pub(crate) readiness_path: Option<String>,
    #[command(flatten)]
    pub(crate) app: SettingFlags<PER_APP>,
    #[command(flatten)]
    pub(crate) instance: InstanceFlags,

    /// Command that serves HTTP on the port in $PORT, or on {port} in its arguments; any command with --worker
    #[arg(last = true, required = true, value_name = "COMMAND")]
    pub(crate) command: Vec<OsString>,
}

/// Metric to scale on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum MetricFlag {
    /// Concurrent requests.
    Concurrency,
    /// Requests per second.
    Rps,
    /// CPU usage. Requests still wake the service.
    Cpu,
    /// Memory usage. Requests still wake the service.
    Memory,
}

/// `--target` as it was written.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Target {
    Number(f64),
    Percent(f64),
    /// With a Kubernetes suffix, in thousandths.
    Quantity(i64),
}

fn target(text: &str) -> Result<Target, String> {
    if text.ends_with('%') {
        return model::percent::parse(text).map(Target::Percent);
    }
    let target = text.parse().map(Target::Number).or_else(|_| quantity(text).map(Target::Quantity));
    target.map_err(|_| "expected a number, a percentage, or a quantity such as 500m or 200Mi".to_owned())
}

fn sticky(key: &str) -> Result<ServiceRules, String> {
    let mut affinity = Affinity { header: None, cookie: None, sticky: true };
    match key.split_once(['=', ':']) {
        Some(("header", name)) => affinity.header = Some(name.trim().to_owned()),
        Some(("cookie", name)) => affinity.cookie = Some(name.trim().to_owned()),
        None if matches!(key, "" | "true") => {}
        _ => return Err("expected header=NAME, cookie=NAME or no value".to_owned()),
    }
    let rules = ServiceRules { affinity: Some(affinity), ..ServiceRules::default() };
    rules.validate()?;
    Ok(rules)
}

/// A positive quantity, in thousandths.
fn quantity(text: &str) -> Result<i64, &'static str> {
    let milli = model::quantity::parse(text).map(|units| (units * 1000.0).round() as i64);
    milli.filter(|&milli| milli > 0).ok_or("expected a positive quantity such as 2, 250m or 512Mi")
}

fn memory(text: &str) -> Result<i64, &'static str> {
    quantity(text)
        .ok()
        .filter(|&milli| milli >= MEMORY_MIN)
        .ok_or("expected at least 1M, with a unit as in 512Mi or 2G")
}
