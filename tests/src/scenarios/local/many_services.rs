//! Many services under `zeroscale up`: their cost at zero, and forty woken at once.

use crate::support::local::client::Request;
use crate::support::local::{Instance, TestApp, processes};
use crate::support::report::{Report, show};
use anyhow::Context;
use std::time::{Duration, Instant};
use tokio::task::JoinSet;

const WOKEN: usize = 40;
/// Of one core.
const CPU_PERCENT_MAX: f64 = 0.5;

/// The size of one run.
#[derive(Clone, Copy, Debug)]
pub struct Size {
    /// At least 40.
    pub services: usize,
    /// How long to measure at zero, and the limit on memory in MiB. `None` only counts.
    pub idle: Option<(Duration, u64)>,
}

/// Runs it.
///
/// # Errors
/// When `zeroscale` does not start or respond.
pub async fn run(Size { services, idle }: Size) -> anyhow::Result<Report> {
    let (mut report, app, folder) = (Report::default(), TestApp::new("")?, tempfile::tempdir()?);
    let command = serde_json::to_string(&Vec::from_iter(app.command.iter().map(|word| word.to_string_lossy())))?;
    let document = |number| {
        format!(
            "---\napiVersion: serving.knative.dev/v1\nkind: Service\nmetadata: {{name: service-{number}}}\nspec:\n  \
             template:\n    metadata: {{annotations: {{autoscaling.knative.dev/max-scale: '5'}}}}\n    \
             spec: {{containerConcurrency: 10, containers: [{{command: {command}, env: [{{name: A, value: b}}]}}]}}\n"
        )
    };
    let file = folder.path().join("services.yaml");
    std::fs::write(&file, (0..services).map(document).collect::<String>())?;
    let instance = Instance::up("", &file).await?;
    let own = [instance.pid(), instance.reaper().context("no reaper")?];

    if let Some((time, mib_max)) = idle {
        let cpu = || own.iter().map(|pid| processes::cpu_time(*pid)).sum::<Duration>();
        // The first decisions are no part of the idle cost.
        tokio::time::sleep(Duration::from_secs(5)).await;
        let before = cpu();
        tokio::time::sleep(time).await;
        let percent = 100.0 * cpu().saturating_sub(before).div_duration_f64(time);
        report.holds(
            format!("CPU at zero under {CPU_PERCENT_MAX} %"),
            percent < CPU_PERCENT_MAX,
            format!("{percent:.3} %"),
        );
        let resident = processes::resident_bytes(instance.pid()).context("zeroscale has exited")? >> 10;
        // The reaper is the same program, so its other pages are among those of `zeroscale`.
        let [anonymous, reaper] = own.map(|pid| anonymous_kib(pid).unwrap_or(u64::MAX >> 1));
        report.note("resident KiB of zeroscale, and the anonymous part", format!("{resident}, {anonymous}"));
        report.at_most("resident KiB with the reaper's anonymous memory", resident + reaper, mib_max << 10);
    }
    let status = instance.status().await?;
    report.count("revisions", status.revisions.len(), services);
    report.count("app processes at zero", instance.apps().len(), 0);
    report.at_most("threads", std::fs::read_dir(format!("/proc/{}/task", instance.pid()))?.count() as u64, 16);

    let (began, address) = (Instant::now(), instance.address);
    let request = |number| async move {
        Request::get(number).body(1).send_to(&format!("service-{number}.localhost"), address).await
    };
    let responses = (0..WOKEN).map(request).collect::<JoinSet<_>>().join_all().await;
    report.note("until the last of forty responded", show(began.elapsed()));
    report.count("good responses", responses.iter().flatten().filter(|response| response.is_good()).count(), WOKEN);
    report.count("ready pods", instance.status().await?.pods("ready"), WOKEN);
    Ok(report)
}

fn anonymous_kib(pid: i32) -> Option<u64> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    status.split_once("RssAnon:")?.1.split_whitespace().next()?.parse().ok()
}
