//! Runs the telemetry export task.

use crate::config::Config;
use crate::observer::{NO_REQUEST_LOG, Observer, Setup};
use model::compat::Compat;
use runtime::shutdown::Shutdown;
use std::time::Duration;

/// How long the final export may delay the exit.
const LAST_MESSAGES: Duration = Duration::from_millis(500);
/// Knative's value.
const LAST_MESSAGES_STRICT: Duration = Duration::from_secs(10);
/// How long flushing standard output may delay the exit.
const LAST_LINES: Duration = Duration::from_millis(200);

/// An observer and its export task.
pub struct Sending {
    /// The handle for the request path.
    pub observer: Observer,
    stop: Shutdown,
}

impl Sending {
    /// Starts telemetry, and logs the settings that cannot be applied.
    pub fn start(config: Config, setup: Setup) -> Sending {
        let compat = setup.compat;
        let (observer, unmet) = Observer::start(config, setup);
        for error in &unmet.errors {
            tracing::error!(error = error.trim_start_matches(NO_REQUEST_LOG).trim_start(), "{NO_REQUEST_LOG}");
        }
        unmet.notices.iter().for_each(|notice| tracing::warn!("{notice}"));
        let longest = match compat {
            Compat::Better => LAST_MESSAGES,
            Compat::Strict => LAST_MESSAGES_STRICT,
        };
        let stop = Shutdown::new();
        if observer.sends() {
            let observer = observer.clone();
            let over = stop.clone();
            stop.spawn(async move { observer.run(over.draining(), longest).await });
        }
        Sending { observer, stop }
    }

    /// Flushes the remaining telemetry.
    pub async fn end(self) {
        self.stop.drain();
        self.stop.finished().await;
        self.observer.close(LAST_LINES);
    }
}
