//! `zeroscale run`: serves one service until a signal arrives.

use crate::assemble::{self, Components};
use crate::cli::{LogFormat, RunFlags};
use crate::settings::{self, Settings};
use crate::{EXIT_USAGE, admin};
use platform::process::GuardCommand;
use plumbing::net::fds::{self, Budget};
use plumbing::net::listen;
use plumbing::runtime::critical;
use plumbing::runtime::signals::{Ending, Signals};
use plumbing::telemetry::log_writer;
use plumbing::telemetry::{self, Format};
use std::process::ExitCode;

/// Hidden first argument by which this program becomes the guard.
pub(crate) const GUARD_ARGUMENT: &str = "__guard";

/// As a shell reports a program ended by Ctrl-C.
pub(crate) const EXIT_INTERRUPTED: u8 = 130;

pub(crate) fn main(flags: &RunFlags) -> ExitCode {
    let settings = match (settings::from_flags(flags), flags.log_level.parse::<tracing::Level>()) {
        (Ok(settings), Ok(level)) => {
            telemetry::install(format(flags.log_format), level);
            settings
        }
        (settings, level) => {
            let mut errors = settings.err().unwrap_or_default();
            if level.is_err() {
                errors
                    .push(format!("--log-level: `{}` is not one of error, warn, info, debug, trace", flags.log_level));
            }
            errors.iter().for_each(|error| report!("{error}"));
            return ExitCode::from(EXIT_USAGE);
        }
    };
    match on_runtime(serve(flags, settings)) {
        Ok(code) => code,
        Err(error) => {
            report!("{error:#}");
            ExitCode::FAILURE
        }
    }
}

/// Runs a future on the control thread's runtime.
pub(crate) fn on_runtime<T>(future: impl Future<Output = anyhow::Result<T>>) -> anyhow::Result<T> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(future)
}

async fn serve(flags: &RunFlags, settings: Settings) -> anyhow::Result<ExitCode> {
    let mut signals = Signals::new()?;
    let listener = listen::listen(flags.listen)
        .map_err(|error| anyhow::anyhow!("cannot listen on {} (--listen): {error}", flags.listen))?;
    let (guard, budget) = prepare();
    let socket = admin::open().inspect_err(|error| {
        tracing::warn!(error = format!("{error:#}"), "no admin socket: `status` will not find this instance");
    });
    let components = assemble::start(settings, listener, guard, budget)?;
    let admin = socket.ok().map(|socket| socket.serve(admin::Source::new(&components)));
    log_writer::stdout().push(format!("zeroscale: listening on http://{}\n", components.address).as_bytes());
    let code = tokio::select! {
        ending = signals.next() => {
            tracing::info!(?ending, "shutting down");
            end(components, signals, ending).await
        }
        error = critical::ended() => {
            tracing::error!(error, "zeroscale cannot continue");
            // The apps still get TERM and time to save their state.
            end(components, signals, Ending::Terminated).await;
            ExitCode::FAILURE
        }
    };
    if let Some(admin) = admin {
        admin.close().await;
    }
    Ok(code)
}

/// Raises the file descriptor limit. Pods keep the original limit.
pub(crate) fn prepare() -> (GuardCommand, Budget) {
    let mut guard = GuardCommand::own(GUARD_ARGUMENT);
    match fds::raise() {
        Ok((old, budget)) => {
            guard.soft_nofile = Some(old);
            (guard, budget)
        }
        Err(error) => {
            tracing::warn!(%error, "cannot raise the file descriptor limit");
            (guard, Budget::unlimited())
        }
    }
}

/// Shuts down gracefully. A second signal exits immediately, and the guard then kills the pods.
pub(crate) async fn end(components: Components, mut signals: Signals, ending: Ending) -> ExitCode {
    tokio::select! {
        () = components.stop() => match ending {
            Ending::Terminated => ExitCode::SUCCESS,
            Ending::Interrupted => ExitCode::from(EXIT_INTERRUPTED),
        },
        _ = signals.next() => ExitCode::FAILURE,
    }
}

fn format(flag: LogFormat) -> Format {
    match flag {
        LogFormat::Text => Format::Text,
        LogFormat::Json => Format::Json,
    }
}
