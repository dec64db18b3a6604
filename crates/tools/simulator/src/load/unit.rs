//! The units in which users give load.

use crate::scenario::values;

/// What a load measures.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Demand {
    /// Requests in progress.
    Concurrency,
    /// Requests per second.
    Rps,
    /// CPU cores.
    Cpu,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unit {
    Concurrency,
    Rps,
    Rpm,
    Rph,
    /// Requests per row of a trace.
    Requests,
    /// Requests so far.
    Counter,
    /// Each row of a trace is one request.
    Events,
    Cores,
    Millicores,
    /// CPU time so far.
    CpuSeconds,
}

const NAMES: [(&str, Unit); 10] = [
    ("concurrency", Unit::Concurrency),
    ("rps", Unit::Rps),
    ("rpm", Unit::Rpm),
    ("rph", Unit::Rph),
    ("requests", Unit::Requests),
    ("counter", Unit::Counter),
    ("events", Unit::Events),
    ("cpu", Unit::Cores),
    ("millicores", Unit::Millicores),
    ("cpu-seconds", Unit::CpuSeconds),
];

impl Unit {
    pub(crate) fn parse(text: &str) -> Result<Unit, String> {
        Unit::of_suffix(text).map_or_else(|| values::choice(&NAMES)(text), Ok)
    }

    /// The unit that follows a number, as Grafana and Kubernetes write it.
    pub(crate) fn of_suffix(suffix: &str) -> Option<Unit> {
        Some(match suffix.to_ascii_lowercase().as_str() {
            "rps" | "qps" | "req/s" | "reqps" | "req/sec" | "requests/s" | "ops/s" | "ops" | "c/s" | "/s" => Unit::Rps,
            "rpm" | "req/m" | "req/min" | "ops/m" | "ops/min" | "c/m" | "/min" => Unit::Rpm,
            "core" | "cores" | "cpu" => Unit::Cores,
            "millicores" => Unit::Millicores,
            _ => return None,
        })
    }

    pub(crate) fn is_cumulative(self) -> bool {
        matches!(self, Unit::Counter | Unit::CpuSeconds)
    }

    pub(crate) fn demand(self) -> Demand {
        match self {
            Unit::Concurrency => Demand::Concurrency,
            Unit::Rps | Unit::Rpm | Unit::Rph | Unit::Requests | Unit::Counter | Unit::Events => Demand::Rps,
            Unit::Cores | Unit::Millicores | Unit::CpuSeconds => Demand::Cpu,
        }
    }

    /// Converts a value that covers `seconds` to the base unit of its demand.
    pub(crate) fn to_base(self, value: f64, seconds: f64) -> f64 {
        match self {
            Unit::Concurrency | Unit::Rps | Unit::Cores => value,
            Unit::Rpm => value / 60.0,
            Unit::Rph => value / 3600.0,
            Unit::Requests | Unit::Counter | Unit::Events | Unit::CpuSeconds => value / seconds,
            Unit::Millicores => value / 1000.0,
        }
    }

    pub(crate) fn description(self) -> &'static str {
        match self {
            Unit::Concurrency => "concurrent requests",
            Unit::Rps => "requests per second",
            Unit::Rpm => "requests per minute",
            Unit::Rph => "requests per hour",
            Unit::Requests => "requests per row",
            Unit::Counter => "a cumulative counter of requests",
            Unit::Events => "one request per row",
            Unit::CpuSeconds => "a cumulative counter of CPU seconds",
            Unit::Cores => "CPU cores",
            Unit::Millicores => "CPU millicores",
        }
    }
}

impl Demand {
    /// The unit in which reports show it.
    pub(crate) fn base(self) -> Unit {
        match self {
            Demand::Concurrency => Unit::Concurrency,
            Demand::Rps => Unit::Rps,
            Demand::Cpu => Unit::Cores,
        }
    }
}
