//! How long it takes from a request at zero to the stat that asks for a pod:
//! from the last byte of its head to the moment at which the stat leaves the
//! activator, at a thousand revisions within a second.
//!
//! The activator has a thread of its own, and so has whoever takes its stats.

use crate::support::local::jitter::Jitter;
use crate::support::report::{Report, median_and_worst, show};
use crate::support::*;
use anyhow::Context;
use model::revision::RevisionId;
use runtime::telemetry::stats::StatSource;
use std::collections::HashMap;
use std::io::Write;
use std::net::TcpStream;
use std::sync::mpsc::{Sender, channel};
use std::time::{Duration, Instant};

/// As they should be on a machine that has nothing else to do.
const MEDIAN_MAX: Duration = Duration::from_millis(1);
const NEARLY_ALL_MAX: Duration = Duration::from_millis(10);
/// That share of them is nearly all.
const NEARLY_ALL: f64 = 0.999;
/// All are woken within.
const WITHIN: Duration = Duration::from_secs(1);
/// How long the last signal may take before it is given up.
const DEADLINE: Duration = Duration::from_secs(20);

/// Wakes so many revisions in the same second, with limits stretched by `slack`.
pub fn run(revisions: usize, slack: u32) -> anyhow::Result<Report> {
    let mut report = Report::new(slack);
    let asleep = fixtures::snapshot((0..revisions).map(|number| (id(number), fixtures::view(fixtures::spec(1), []))));
    let (activator, _activator_thread) = Background::start(async || TestActivator::serving(asleep).await);
    let TestActivator { address, stats, shutdown, .. } = activator;
    let (sender, signals) = channel();
    let _stats_thread = Background::start(async || drop(tokio::spawn(forward_pokes(stats, sender))));
    // All but the last byte of each head is there before.
    let mut clients = Vec::with_capacity(revisions);
    for number in 0..revisions {
        let mut stream = TcpStream::connect(address)?;
        stream.set_nodelay(true)?;
        write!(stream, "GET / HTTP/1.1\r\nhost: {}\r\n\r", host(number))?;
        clients.push(stream);
    }
    // They are taken in meanwhile.
    std::thread::sleep(Duration::from_millis(500));
    let jitter = Jitter::measure();
    let began = Instant::now();
    let mut sent = Vec::with_capacity(revisions);
    for (number, stream) in clients.iter_mut().enumerate() {
        let due = began + WITHIN.mul_f64(number as f64 / revisions as f64);
        std::thread::sleep(due.saturating_duration_since(Instant::now()));
        sent.push(Instant::now());
        stream.write_all(b"\n")?;
    }
    let all_sent = began.elapsed();
    let mut left = HashMap::with_capacity(revisions);
    while left.len() < revisions {
        let (revision, at) = signals.recv_timeout(DEADLINE).context("not all of them signal")?;
        left.entry(revision).or_insert(at);
    }
    let late = jitter.finish();
    shutdown.stop();
    let took = |(number, sent): (usize, &Instant)| Some(left.get(&id(number))?.saturating_duration_since(*sent));
    let mut times: Vec<Duration> = sent.iter().enumerate().filter_map(took).collect();
    times.sort_unstable();
    let nearly_all = times[((times.len() as f64 * NEARLY_ALL) as usize).min(times.len() - 1)];
    let (median, worst) = median_and_worst(times);
    report.note("revisions woken, and within", format!("{revisions} in {}", show(all_sent)));
    report.note("timers here are late by, 99 % of them", show(late.p99));
    report.time("from the last byte of a head to its signal, median", median, MEDIAN_MAX);
    report.time("99.9 % of them", late.without_stall(nearly_all, slack), NEARLY_ALL_MAX);
    report.note("the longest", show(worst));
    Ok(report)
}

/// Sends each poked revision with the time at which its poke arrived.
async fn forward_pokes(mut stats: StatSource, sender: Sender<(RevisionId, Instant)>) -> anyhow::Result<()> {
    while let Some(batch) = stats.next().await {
        let now = Instant::now();
        for (revision, _) in batch.stats.into_iter().filter(|_| batch.poke) {
            sender.send((revision, now))?;
        }
    }
    Ok(())
}

fn id(number: usize) -> RevisionId {
    RevisionId::new("default", format!("rev-{number}"))
}

fn host(number: usize) -> String {
    format!("rev-{number}.example")
}
