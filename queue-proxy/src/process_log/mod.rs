//! The process log, formatted according to Knative's logging configuration.
//!
//! The configuration is that of zap, Go's logger. It overrides Knative's built-in one, which writes JSON lines to
//! standard error with upper-case severities.

mod config;
mod events;
mod line;

#[cfg(test)]
mod tests;

use config::Config;
use events::Events;
use line::Format;
use observe::Identity;
#[cfg(test)]
use parking_lot::Mutex;
use runtime::clock;
use runtime::telemetry::log_writer::{self, LogWriter};
use std::fs::OpenOptions;
use std::io::Write;
use std::sync::{Arc, OnceLock};

pub use config::Level;

const LOGGER: &str = "queueproxy";
/// The logger's name if the configuration is invalid.
const FALLBACK: &str = "fallback-logger.queueproxy";

static INSTALLED: OnceLock<ProcessLog> = OnceLock::new();

/// The process log. Clones share its outputs.
#[derive(Clone)]
pub struct ProcessLog {
    form: Arc<Format>,
    targets: Arc<[Target]>,
    level: Level,
}

enum Target {
    Writer(LogWriter),
    /// A buffer for tests.
    #[cfg(test)]
    Kept(Arc<Mutex<Vec<u8>>>),
}

impl ProcessLog {
    /// Builds the log from `SERVING_LOGGING_CONFIG` and `SERVING_LOGGING_LEVEL`, which may be empty. Also returns the
    /// error if it fell back to the built-in configuration.
    pub fn new(config: &str, level: &str, who: &Identity, commit: &str) -> (ProcessLog, Option<String>) {
        let read = Config::parse(config).and_then(|config| Ok((targets(&config.outputs)?, config)));
        let (targets, mut config, logger, fault) = match read {
            Ok((targets, config)) => (targets, config, LOGGER, None),
            Err(fault) => {
                (vec![Target::Writer(log_writer::stderr().clone())], Config::default(), FALLBACK, Some(fault))
            }
        };
        if let Some(level) = Level::parse(level) {
            config.level = level;
        }
        let level = config.level;
        let form = Arc::new(Format::new(config, logger, who, commit));
        (ProcessLog { form, targets: targets.into(), level }, fault)
    }

    /// Makes it the process's log. Later calls do nothing: tests share a process.
    pub fn install(&self) {
        let _ = INSTALLED.set(self.clone());
        let _ = tracing::subscriber::set_global_default(Events::new(self.clone()));
    }

    /// Reports a config that could not be used, with Knative's logger name and message.
    pub fn warn_of_fallback(&self, error: &str, who: &Identity, commit: &str) {
        let form = Format::new(Config::default(), "fallback-logger", who, commit);
        let message = "Failed to parse logging config - using default zap production config";
        let mut line = form.begin(Level::Warn, clock::to_wall(clock::now()), None, message);
        line.text("error", error);
        self.write(&line.end());
    }

    /// Logs at the fatal level, which `tracing` lacks. The caller exits.
    pub fn fatal(&self, message: &str, error: &str) {
        let mut line = self.form.begin(Level::Fatal, clock::to_wall(clock::now()), None, message);
        if !error.is_empty() {
            line.text("error", error);
        }
        self.write(&line.end());
        log_writer::flush();
    }

    fn write(&self, line: &str) {
        for target in self.targets.iter() {
            match target {
                Target::Writer(writer) => writer.push(line.as_bytes()),
                #[cfg(test)]
                Target::Kept(kept) => kept.lock().extend(line.as_bytes()),
            }
        }
    }
}

/// Logs a fatal error to the installed log, or as plain text to standard error if there is none yet.
pub fn fatal(message: &str, error: &str) {
    match INSTALLED.get() {
        Some(log) => log.fatal(message, error),
        None => {
            let _ = writeln!(std::io::stderr(), "{message}: {error}");
        }
    }
}

fn targets(outputs: &[String]) -> Result<Vec<Target>, String> {
    outputs.iter().map(|output| target(output)).collect()
}

fn target(output: &str) -> Result<Target, String> {
    match output {
        "stdout" => Ok(Target::Writer(log_writer::stdout().clone())),
        "stderr" => Ok(Target::Writer(log_writer::stderr().clone())),
        path => {
            let path = path.strip_prefix("file://").unwrap_or(path);
            let file = OpenOptions::new().append(true).create(true).open(path);
            file.map(|file| Target::Writer(LogWriter::new(file)))
                .map_err(|error| format!("outputPaths: {path}: {error}"))
        }
    }
}
