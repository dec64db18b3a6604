//! The process log, formatted according to Knative's logging configuration.
//!
//! The configuration has the format of zap, the Go logger that Knative uses. Its fields override Knative's defaults,
//! which write JSON lines to standard error with upper-case severities.

mod config;
mod events;
mod line;

#[cfg(test)]
mod tests;

use config::Config;
use events::Events;
use line::Format;
#[cfg(test)]
use parking_lot::Mutex;
use request_telemetry::Identity;
use runtime::clock;
use runtime::telemetry::log_writer::{self, LogWriter};
use std::fs::OpenOptions;
use std::sync::Arc;

pub(crate) use config::{KEYS, Level};

const LOGGER: &str = "queueproxy";
/// The logger's name if the configuration is invalid.
const FALLBACK_LOGGER: &str = "fallback-logger.queueproxy";

/// The process log. Clones share its outputs.
#[derive(Clone)]
pub struct ProcessLog {
    format: Arc<Format>,
    outputs: Arc<[Output]>,
    level: Level,
}

enum Output {
    Writer(LogWriter),
    /// A buffer for tests.
    #[cfg(test)]
    Buffer(Arc<Mutex<Vec<u8>>>),
}

impl ProcessLog {
    /// Builds the log from `SERVING_LOGGING_CONFIG` and `SERVING_LOGGING_LEVEL`, which may be empty. Also returns the
    /// error if it fell back to the built-in configuration.
    pub fn new(config: &str, level: &str, identity: &Identity, commit: &str) -> (ProcessLog, Option<String>) {
        match load(config) {
            Ok((config, outputs)) => (ProcessLog::build(config, outputs, LOGGER, level, identity, commit), None),
            Err(error) => {
                let outputs = vec![Output::Writer(log_writer::stderr().clone())];
                (ProcessLog::build(Config::default(), outputs, FALLBACK_LOGGER, level, identity, commit), Some(error))
            }
        }
    }

    /// Builds the log. `level` overrides the level in `config` if it is the name of a level.
    fn build(
        config: Config,
        outputs: Vec<Output>,
        logger: &'static str,
        level: &str,
        identity: &Identity,
        commit: &str,
    ) -> ProcessLog {
        let level = Level::parse(level).unwrap_or(config.level);
        let format = Arc::new(Format::new(config, logger, identity, commit));
        ProcessLog { format, outputs: outputs.into(), level }
    }

    /// Makes this the log of the process. Later calls do nothing, because tests share a process.
    pub fn install(&self) {
        let _ = tracing::subscriber::set_global_default(Events::new(self.clone()));
    }

    /// Reports a config that could not be used, with Knative's logger name and message.
    pub fn warn_of_fallback(&self, error: &str, identity: &Identity, commit: &str) {
        let format = Format::new(Config::default(), "fallback-logger", identity, commit);
        let message = "Failed to parse logging config - using default zap production config";
        let mut line = format.begin(Level::Warn, clock::to_wall(clock::now()), None, message);
        line.add_string("error", error);
        self.write(&line.end());
    }

    fn write(&self, line: &str) {
        for output in self.outputs.iter() {
            match output {
                Output::Writer(writer) => writer.push(line.as_bytes()),
                #[cfg(test)]
                Output::Buffer(buffer) => buffer.lock().extend(line.as_bytes()),
            }
        }
    }
}

/// Parses a configuration and opens its outputs.
fn load(text: &str) -> Result<(Config, Vec<Output>), String> {
    let config = Config::parse(text)?;
    let outputs = config.outputs.iter().map(|name| open_output(name)).collect::<Result<_, _>>()?;
    Ok((config, outputs))
}

fn open_output(name: &str) -> Result<Output, String> {
    let writer = match name {
        "stdout" => log_writer::stdout().clone(),
        "stderr" => log_writer::stderr().clone(),
        path => {
            let path = path.strip_prefix("file://").unwrap_or(path);
            let file = OpenOptions::new().append(true).create(true).open(path);
            LogWriter::new(file.map_err(|error| format!("outputPaths: {path}: {error}"))?)
        }
    };
    Ok(Output::Writer(writer))
}
