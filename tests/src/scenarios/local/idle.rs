//! What services cost that have been used and now sleep: under `up`, in `autoscaler --state`, and as hosts of nginx.

use crate::support::local::client::Request;
use crate::support::local::{Instance, TestApp, processes};
use crate::support::report::Report;
use crate::support::*;
use anyhow::Context;
use model::stat::StatBatch;
use runtime::telemetry::stats;
use serde_json::{Value, json};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, SystemTime};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::sleep;
use tokio_util::task::AbortOnDropHandle;

/// Below the default of `--max-pods`.
const WOKEN_AT_ONCE: usize = 50;
/// The shortest stable window, and then the interval of `up`'s saves.
const SETTLE: Duration = Duration::from_secs(45);

/// The size of one run.
#[derive(Clone, Copy, Debug)]
pub struct Size {
    pub services: usize,
    /// How long to measure.
    pub time: Duration,
}

/// Runs it.
///
/// # Errors
/// When a program does not start or respond.
pub async fn run(Size { services, time }: Size) -> anyhow::Result<Report> {
    let app = TestApp::new("")?;
    let folder = tempfile::tempdir()?;
    let instance = used_instance(&app, services, folder.path()).await?;
    let files = PlatformFiles::default();
    let autoscaler = used_autoscaler(&files, services).await?;
    let nginx_folder = tempfile::tempdir()?;
    let nginx = nginx(services, nginx_folder.path())?;
    sleep(SETTLE).await;

    let mut subjects = vec![
        ("up", vec![instance.pid(), instance.reaper().context("no reaper")?], instance.file("")),
        ("autoscaler --state", vec![autoscaler.pid()], files.folder.path().to_owned()),
    ];
    subjects.extend(nginx.as_ref().map(|nginx| ("nginx", vec![nginx.pid()], nginx_folder.path().to_owned())));
    let cpu = |pids: &[i32]| pids.iter().map(|pid| processes::cpu_time(*pid)).sum::<Duration>();
    let before = Vec::from_iter(subjects.iter().map(|(_, pids, folder)| (cpu(pids), versions(folder))));
    sleep(time).await;
    let mut report = Report::default();
    for ((name, pids, folder), (cpu_before, files_before)) in subjects.iter().zip(before) {
        let percent = 100.0 * cpu(pids).saturating_sub(cpu_before).div_duration_f64(time);
        report.note(format!("{name}: CPU, of one core"), format!("{percent:.3} %"));
        let bytes: u64 = pids.iter().filter_map(|pid| processes::anonymous_bytes(*pid)).sum();
        report.note(format!("{name}: anonymous memory"), format!("{:.1} MiB", bytes as f64 / f64::from(1 << 20)));
        report.holds(format!("{name}: it has files"), !files_before.is_empty(), files_before.len());
        let written = versions(folder).into_iter().filter(|version| !files_before.contains(version));
        report.count(format!("{name}: files written, its log included"), written.count(), 0);
    }
    Ok(report)
}

/// The inode, the size and the time of the last write of each file below a folder.
pub(super) fn versions(folder: &Path) -> Vec<(u64, u64, SystemTime)> {
    let of_entry = |entry: std::fs::DirEntry| match entry.metadata() {
        Ok(found) if found.is_dir() => versions(&entry.path()),
        Ok(found) => Vec::from_iter(found.modified().map(|at| (found.ino(), found.len(), at))),
        Err(_) => Vec::new(),
    };
    std::fs::read_dir(folder).into_iter().flatten().flatten().flat_map(of_entry).collect()
}

async fn used_instance(app: &TestApp, services: usize, folder: &Path) -> anyhow::Result<Instance> {
    let command = Vec::from_iter(app.command.iter().map(|word| word.to_string_lossy()));
    let entry = json!({"command": command, "sleep-after": "1s"});
    let apps = Value::from_iter((0..services).map(|number| (format!("s{number}"), entry.clone())));
    let file = folder.join("services.yaml");
    std::fs::write(&file, json!({"apps": apps}).to_string())?;
    let instance = Instance::up("", &file).await?;
    let address = instance.address;
    let request = |number| async move { Request::get(number).send_to(&format!("s{number}.localhost"), address).await };
    for first in (0..services).step_by(WOKEN_AT_ONCE) {
        for response in JoinSet::from_iter((first..services).take(WOKEN_AT_ONCE).map(request)).join_all().await {
            let response = response?;
            anyhow::ensure!(response.is_good(), "{}", response.text);
        }
    }
    instance.until_zero().await?;
    Ok(instance)
}

/// Each revision has had load and a pod, which have gone since.
async fn used_autoscaler(files: &PlatformFiles, services: usize) -> anyhow::Result<AutoscalerProcess> {
    let names = Vec::from_iter((0..services).map(|number| format!("s{number}")));
    let publish = |has_pods: bool| {
        let mut text = "revisions:\n".to_owned();
        for name in &names {
            let pod = if has_pods { format!("{{name: {name}, address: '127.0.0.1:1'}}") } else { String::new() };
            text += &format!("- {{name: default/{name}, scale: {{window: 6s, grace: 1s}}, pods: [{pod}]}}\n");
        }
        write_atomically(&files.snapshots, &(text + "...\n"));
    };
    publish(true);
    let autoscaler = AutoscalerProcess::start(files, &["--state", &files.path("state.json")], &[]);
    let (sink, source) = stats::link();
    let address = autoscaler.port("stats").to_string();
    let link = activator::stats::grpc::run(address, source, watch::Sender::default(), std::future::pending());
    let _link = AbortOnDropHandle::new(tokio::spawn(link));
    for pods in [1, 0] {
        let load = f64::from(pods);
        let report_load = async || {
            let stats = names.iter().map(|name| (fixtures::id(name), fixtures::stat(name, load, load))).collect();
            sink.send(StatBatch { at: runtime::clock::now(), stats, poke: false });
            sleep(Duration::from_secs(1)).await;
            files.wanted(&names[services - 1]) == Some(pods)
        };
        wait_for("the order follows the load", report_load).await?;
    }
    publish(false);
    Ok(autoscaler)
}

/// One process, with a proxied host for each service. `None` if nginx is not installed.
fn nginx(services: usize, folder: &Path) -> anyhow::Result<Option<Process>> {
    const PROGRAM: &str = "/usr/sbin/nginx";
    let address = closed_address();
    let server = |number| {
        format!(
            "server {{ listen {address}; server_name s{number}.localhost; location / {{ proxy_pass http://{address}; }} }}\n"
        )
    };
    let temporary =
        ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(|kind| format!("{kind}_temp_path {kind};"));
    let config = format!(
        "daemon off; master_process off; pid nginx.pid; events {{}}
        http {{ access_log off; server_names_hash_max_size 65536; {} {} }}",
        temporary.concat(),
        String::from_iter((0..services).map(server)),
    );
    std::fs::write(folder.join("nginx.conf"), config)?;
    let mut command = Command::new(PROGRAM);
    command.args(["-e", "stderr", "-c", "nginx.conf", "-p"]).arg(folder);
    Ok(Path::new(PROGRAM).exists().then(|| Process::spawn(&mut command)))
}
