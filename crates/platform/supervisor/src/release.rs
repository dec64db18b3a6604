//! Runs a revision's release command: once, with its app's directory and variables.

use crate::config::App;
use crate::launch::{Input, Launched};
use crate::reaper::{End, Exit};
use crate::{Shared, describe};
use model::service::PodName;
use std::ffi::OsString;
use std::time::Duration;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tracing::info;

/// A command that prepares a revision, such as a migration.
#[derive(Clone, Debug)]
pub struct Release {
    pub command: Vec<OsString>,
    /// It is stopped after this time.
    pub timeout: Duration,
}

/// Returns once the command and its descendants are gone. Its output goes where a pod's does.
pub(super) async fn run(
    shared: &Shared,
    app: &App,
    release: Release,
    shutdown: &CancellationToken,
) -> Result<(), String> {
    let name = PodName::from(format!("{}-release", app.revision.name));
    // The old copy keeps its port meanwhile.
    let app = App { command: release.command, fixed_port: None, worker_probe: None, ..app.clone() };
    let launched = Launched::start(shared, &name, &app, Input::Empty).await;
    let mut launched = launched.map_err(|error| format!("cannot start the release command: {error}"))?;
    info!(revision = %app.revision, "running the release command");
    let problem = tokio::select! {
        biased;
        end = launched.process.ended() => match end {
            End::Exited(Exit::Code(0)) => None,
            End::Exited(exit) => Some(describe::exit(exit)),
            End::AtLimit(limit) => Some(format!("cannot run: {}", limit.text())),
            End::Failed(cause) => Some(format!("cannot run: {cause}")),
        },
        () = sleep(release.timeout) => {
            Some(format!("did not end within {:?}{}", release.timeout, describe::timeout_hint(&app)))
        }
        () = shutdown.cancelled() => Some("was stopped, because zeroscale is shutting down".to_owned()),
    };
    launched.process.stop(app.spec.stop_timeout).await;
    launched.finish_output().await;
    match problem {
        Some(problem) => {
            Err(format!("the release command `{}` {problem}{}", launched.command, launched.output_suffix()))
        }
        None => Ok(()),
    }
}
