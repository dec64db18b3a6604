//! A daemon that leaves its session and ignores SIGTERM still ends with its pod.

use crate::support::local::client::Request;
use crate::support::local::{Instance, TestApp};
use crate::support::report::Report;
use crate::support::*;
use rustix::process::Signal;
use std::time::Duration;

/// From the pod's end to the daemon's.
const GONE: Duration = Duration::from_secs(1);

/// How the pod comes to its end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// Nobody asks any more.
    ScaleDown,
    /// `zeroscale` is told to end.
    Term,
    /// `zeroscale` is killed.
    Kill,
}

/// Starts the app, ends its pod, and looks for what is left.
pub async fn run(end: End) -> anyhow::Result<Report> {
    let mut report = Report::default();
    let app = TestApp::deaf("--daemon")?;
    let instance = Instance::start("--window 6s --stop-timeout 300ms", &app.command).await?;
    let response = Request::get("one").send(instance.address).await?;
    report.holds(format!("{end:?}: the app serves"), response.is_good(), response.status);
    wait_for("its daemon is there", async || app.journal().of("daemon").count() == 1).await?;
    report.count(format!("{end:?}: processes of the app"), instance.apps().len(), 2);
    match end {
        End::ScaleDown => {
            instance.until_status("no pod is left", |status| status.is_at_zero()).await?;
            report.count("ScaleDown: processes left when the pod is gone", instance.apps().len(), 0);
        }
        End::Term => {
            instance.signal(Signal::TERM)?;
            let ended = instance.ended().await?;
            report.holds("Term: exit code 0", ended.code == Some(0), format!("{:?}", ended.code));
            report.count("Term: processes left at once", instance.processes().len(), 0);
        }
        End::Kill => {
            instance.signal(Signal::KILL)?;
            instance.ended().await?;
            let gone = instance.until_nothing_is_left().await?;
            report.time("Kill: nothing left after", gone, GONE);
        }
    }
    Ok(report)
}
