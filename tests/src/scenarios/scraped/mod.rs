//! The autoscaler scrapes healthy and misbehaving pods: decisions stay timely, memory stays flat, and errors
//! are counted.

pub mod pods;

use crate::support::local::processes::{cpu_time, resident_bytes};
use crate::support::report::Report;
use crate::support::*;
use anyhow::{Context, Result};
use pods::{Behavior, Pods, hostile, well};
use std::collections::BTreeMap;
use std::fmt::Write;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::{Duration, Instant};
use tokio::io::AsyncReadExt;
use tokio::time::{sleep, timeout};

/// Beside well ones: a revision with one pod that answers to nobody.
const MIXED: &str = "mixed";

/// What to run.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// Revisions whose pod answers well.
    pub well: usize,
    /// With the others, or without, for comparison.
    pub hostile: bool,
    /// How long memory is watched.
    pub watched: Duration,
    /// How long anything may take.
    pub patience: Duration,
}

/// A question a second, a decision each two.
const FOLLOWED_MAX: Duration = Duration::from_secs(3);
/// What memory may grow by once all pods have been asked.
const GROWTH_MAX: u64 = 24 << 20;

/// Runs it.
///
/// # Errors
/// When nothing runs, or something does not come in time.
pub async fn run(settings: Settings) -> Result<Report> {
    // As many connections as pods.
    runtime::net::fds::raise().context("file descriptors")?;
    let pods = Pods::start();
    let files = PlatformFiles::default();
    write_atomically(&files.snapshots, &text(settings));
    let autoscaler = AutoscalerProcess::start(&files, &[], &[("ZEROSCALE_SCRAPE_PORT", &pods.port.to_string())]);
    let observer = Observer { settings, admin: autoscaler.port("admin"), orders: files.orders.clone() };
    let mut report = Report::default();

    observer.all_are_known().await?;
    let warm = resident_bytes(autoscaler.pid()).unwrap_or_default();
    let (began, before, cpu) = (Instant::now(), pods.asked_well(), cpu_time(autoscaler.pid()));
    // A load of 1 is a single request, for which one pod is enough.
    for (load, wanted) in [(2.0, 3), (3.0, 5), (4.0, 6)] {
        pods.carry(load);
        let took = observer.all_want(wanted).await?;
        report.time(format!("all follow a change to {load}"), took, FOLLOWED_MAX);
    }
    sleep(settings.watched.saturating_sub(began.elapsed())).await;
    let took = began.elapsed().as_secs_f64();
    let responses = (pods.asked_well() - before) as f64;
    let cpu = cpu_time(autoscaler.pid()).saturating_sub(cpu);
    report.note("answers of well pods a second", format_args!("{:.0}", responses / took));
    report.note("processor time an answer", format_args!("{:.1} us", cpu.as_secs_f64() * 1e6 / responses));
    report.note("pods a core, asked each second", format_args!("{:.0}", responses / cpu.as_secs_f64()));
    let late = resident_bytes(autoscaler.pid()).unwrap_or_default();
    report.note("memory when all are known, KiB", warm >> 10);
    report.at_most("memory that it grew by, KiB", late.saturating_sub(warm) >> 10, GROWTH_MAX >> 10);
    if settings.hostile {
        let asked = Behavior::ALL.map(|(behavior, _)| pods.asked(behavior));
        let page = observer.page().await?;
        let faults = faults(&page, &asked);
        // On a slow host any question may time out before its answer is read.
        let timeouts = faults.iter().find(|(why, ..)| *why == "timeout");
        let late = timeouts.map_or(0, |(_, counted, least)| counted.saturating_sub(*least));
        for (why, counted, least) in faults {
            let is_counted = counted > 0 && counted + late >= least;
            report.holds(format!("faults: {why}"), is_counted, format_args!("{counted} of {least}"));
        }
        let known = desired(&page);
        let misled: Vec<String> =
            Behavior::ALL.iter().map(|(behavior, _)| behavior.name()).filter(|name| known.contains_key(name)).collect();
        report.holds("nothing is decided on nonsense", misled.is_empty(), format_args!("{misled:?}"));
    }
    autoscaler.assert_stops().await;
    Ok(report)
}

/// Reason, how often it was counted, and how often it should have been at
/// least.
fn faults(page: &str, asked: &[usize]) -> Vec<(&'static str, u64, u64)> {
    let mut least: BTreeMap<&'static str, u64> = BTreeMap::new();
    for ((_, why), asked) in Behavior::ALL.iter().zip(asked) {
        // Questions may be open still, at one or two addresses.
        *least.entry(why).or_default() += (*asked as u64).saturating_sub(2).max(1);
    }
    let counted = |why: &str| {
        let line = format!("zeroscale_autoscaler_scrape_faults_total{{why=\"{why}\"}} ");
        page.lines().find_map(|found| found.strip_prefix(&line)?.parse().ok()).unwrap_or(0)
    };
    least.into_iter().map(|(why, least)| (why, counted(why), least)).collect()
}

struct Observer {
    settings: Settings,
    admin: SocketAddr,
    orders: PathBuf,
}

impl Observer {
    /// Waits until so many pods are wanted at least, of every revision with
    /// pods that answer well.
    async fn all_want(&self, wanted: u32) -> Result<Duration> {
        let began = Instant::now();
        let missing = async || {
            let ordered = ordered(&std::fs::read_to_string(&self.orders).unwrap_or_default());
            Vec::from_iter(
                self.names()
                    .into_iter()
                    .filter(|name| ordered.get(name).is_none_or(|ordered| *ordered < wanted))
                    .take(5),
            )
        };
        poll(self.settings.patience, missing, Vec::is_empty)
            .await
            .with_context(|| format!("some do not want {wanted}"))?;
        Ok(began.elapsed())
    }

    /// Waits until something has been decided on what they said.
    async fn all_are_known(&self) -> Result<()> {
        let all_known = async || {
            let desired = desired(&self.page().await?);
            Ok(self.names().iter().all(|name| desired.contains_key(name)))
        };
        poll(self.settings.patience, all_known, |known| !matches!(known, Ok(false)))
            .await
            .context("some have no decision")?
            .map(drop)
    }

    fn names(&self) -> Vec<String> {
        let mut names: Vec<String> = (0..self.settings.well).map(|n| format!("well-{n}")).collect();
        if self.settings.hostile {
            names.push(MIXED.to_owned());
        }
        names
    }

    async fn page(&self) -> Result<String> {
        let request = "GET /metrics HTTP/1.1\r\nhost: a\r\nconnection: close\r\n\r\n";
        let mut page = Vec::new();
        let mut stream = send(self.admin, request).await;
        timeout(self.settings.patience, stream.read_to_end(&mut page)).await.context("the metrics")??;
        Ok(String::from_utf8_lossy(&page).into_owned())
    }
}

/// Pods wished for, by revision; nothing where nothing has been decided.
fn desired(page: &str) -> BTreeMap<String, i32> {
    let lines = page.lines().filter_map(|line| line.strip_prefix("kn_revision_pods_desired{"));
    let parsed = lines.filter_map(|line| {
        let name = line.split_once("kn_revision_name=\"")?.1.split_once('"')?.0;
        Some((name.to_owned(), line.rsplit_once(' ')?.1.parse().ok()?))
    });
    parsed.collect()
}

/// Pods that are ordered, by revision.
fn ordered(file: &str) -> BTreeMap<String, u32> {
    let orders = file.split("- revision: \"default/").skip(1);
    let parsed = orders.filter_map(|order| {
        let (name, rest) = order.split_once('"')?;
        Some((name.to_owned(), rest.split_once("wanted: ")?.1.lines().next()?.parse().ok()?))
    });
    parsed.collect()
}

fn text(settings: Settings) -> String {
    let mut text = "revisions:".to_owned();
    let mut revision = |name: &str, pods: &[(String, Ipv4Addr)]| {
        let _ = write!(text, "\n- name: default/{name}\n  containerConcurrency: 1\n  path: direct");
        let _ = write!(text, "\n  scale: {{window: 6s, min: 1, max: 20}}\n  pods:");
        for (name, address) in pods {
            let _ = write!(text, "\n  - {{name: {name}, address: '{address}:8012'}}");
        }
    };
    for number in 0..settings.well {
        let name = format!("well-{number}");
        revision(&name, &[(name.clone(), well(number))]);
    }
    if settings.hostile {
        for (behavior, _) in Behavior::ALL {
            revision(&behavior.name(), &[(behavior.name(), hostile(behavior, 0))]);
        }
        let apart = settings.well;
        let pod = |number: usize| (format!("well-{number}"), well(number));
        revision(MIXED, &[pod(apart), pod(apart + 1), ("dripping".to_owned(), hostile(Behavior::Drip, 1))]);
    }
    text + "\n...\n"
}
