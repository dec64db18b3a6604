//! Logging setup, metrics, trace context and the stats channel.

pub mod log_writer;
pub mod metrics;
pub mod prometheus;
pub mod stats;
pub mod trace_context;

use std::io::IsTerminal;
pub use tracing::Level;
use tracing_subscriber::filter::LevelFilter;
use tracing_subscriber::fmt;

/// How lines are written.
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
    // Colours only for a person's eyes.
    let colours = std::io::stderr().is_terminal();
    let lines = fmt()
        .with_ansi(colours)
        .with_max_level(LevelFilter::from_level(level))
        .with_writer(log_writer::stderr)
        .with_target(false);
    let _ = match format {
        Format::Text => lines.try_init(),
        Format::Json => lines.json().flatten_event(true).try_init(),
    };
}
