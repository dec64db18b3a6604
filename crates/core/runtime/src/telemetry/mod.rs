//! Logging setup, metrics, trace context and the stats channel.

pub mod log_writer;
pub mod metrics;
pub mod prometheus;
pub mod stats;
pub mod trace_context;

use std::io::IsTerminal;
use std::sync::OnceLock;
pub use tracing::Level;
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{Registry, fmt, reload};

static LEVEL: OnceLock<reload::Handle<Targets, Registry>> = OnceLock::new();

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// For people.
    Text,
    /// For collectors: one JSON object a line.
    Json,
}

impl std::str::FromStr for Format {
    type Err = String;

    fn from_str(text: &str) -> Result<Format, String> {
        match text.to_ascii_lowercase().as_str() {
            "text" => Ok(Format::Text),
            "json" => Ok(Format::Json),
            _ => Err(format!("`{text}` is neither text nor json")),
        }
    }
}

/// Installs the process's log. Later calls do nothing: tests share a process.
/// Lines are buffered, so `main` should hold a [`log_writer::FlushGuard`].
pub fn install(format: Format, level: Level) {
    // Colours only on a terminal.
    let colours = std::io::stderr().is_terminal();
    let lines = fmt::layer().with_ansi(colours).with_writer(log_writer::stderr).with_target(false);
    let (filter, handle) = reload::Layer::new(filter(level));
    let registry = tracing_subscriber::registry().with(filter);
    let installed = match format {
        Format::Text => registry.with(lines).try_init(),
        Format::Json => registry.with(lines.json().flatten_event(true)).try_init(),
    };
    if installed.is_ok() {
        let _ = LEVEL.set(handle);
    }
}

/// Changes the level of the log that [`install`] set up.
pub fn set_level(level: Level) {
    if let Some(handle) = LEVEL.get() {
        let _ = handle.reload(filter(level));
    }
}

/// The kube crates log whole response bodies, which may hold Secrets, so they are silent at every
/// level. Their errors reach our own code, which logs them.
fn filter(level: Level) -> Targets {
    let libraries = ["kube_client", "kube_core", "kube_runtime"];
    // At `debug`, h2 would log each frame of the stats streams.
    let of_h2 = if level == Level::DEBUG { Level::INFO } else { level };
    let targets = Targets::new().with_default(level).with_target("h2", of_h2);
    targets.with_targets(libraries.map(|name| (name, LevelFilter::OFF)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_level_lets_the_kubernetes_client_log() {
        let filter = filter(Level::TRACE);
        for target in ["kube_client::client", "kube_runtime::watcher"] {
            assert!(!filter.would_enable(target, &Level::ERROR), "{target}");
        }
        for target in ["kube_api::watch", "kube_controller::lease", "kube_ingress", "kube_watch::cluster"] {
            assert!(filter.would_enable(target, &Level::TRACE), "{target}");
        }
    }
}
