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
    /// Requests per row of a trace.
    Requests,
    Cores,
    Millicores,
}

const NAMES: [(&str, Unit); 6] = [
    ("concurrency", Unit::Concurrency),
    ("rps", Unit::Rps),
    ("rpm", Unit::Rpm),
    ("requests", Unit::Requests),
    ("cpu", Unit::Cores),
    ("millicores", Unit::Millicores),
];

/// Words in a column's name that imply its unit. The first match wins.
const HINTS: [(&[&str], Unit); 5] = [
    (&["millicores", "mcpu", "cpu m"], Unit::Millicores),
    (&["cpu", "cores"], Unit::Cores),
    (&["concurrency", "concurrent", "in flight", "inflight"], Unit::Concurrency),
    (&["rpm", "req m", "req min", "requests min", "per min", "per minute"], Unit::Rpm),
    (&["rps", "qps", "req s", "requests s", "req sec", "requests sec", "per sec", "per second", "rate"], Unit::Rps),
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

    pub(crate) fn of_column(name: &str) -> Option<Unit> {
        let words: Vec<&str> = name.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty()).collect();
        let name = format!(" {} ", words.join(" ").to_lowercase());
        let matches = |hints: &[&str]| hints.iter().any(|hint| name.contains(&format!(" {hint} ")));
        HINTS.iter().find(|(hints, _)| matches(hints)).map(|(_, unit)| *unit)
    }

    pub(crate) fn demand(self) -> Demand {
        match self {
            Unit::Concurrency => Demand::Concurrency,
            Unit::Rps | Unit::Rpm | Unit::Requests => Demand::Rps,
            Unit::Cores | Unit::Millicores => Demand::Cpu,
        }
    }

    /// Converts a value that covers `seconds` to the base unit of its demand.
    pub(crate) fn to_base(self, value: f64, seconds: f64) -> f64 {
        match self {
            Unit::Concurrency | Unit::Rps | Unit::Cores => value,
            Unit::Rpm => value / 60.0,
            Unit::Requests => value / seconds,
            Unit::Millicores => value / 1000.0,
        }
    }

    pub(crate) fn description(self) -> &'static str {
        match self {
            Unit::Concurrency => "concurrent requests",
            Unit::Rps => "requests per second",
            Unit::Rpm => "requests per minute",
            Unit::Requests => "requests per row",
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
