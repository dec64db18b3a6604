//! How long it takes from a request at zero to the stat that asks for a pod:
//! from the last byte of its head to the moment at which the stat leaves the
//! activator, at a thousand revisions within a second.
//!
//! The activator has a thread of its own, and so has whoever takes its stats.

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

/// Wakes so many revisions in the same second.
pub fn run(revisions: usize) -> anyhow::Result<Report> {
    let mut report = Report::default();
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
        let (revision, poke) = signals.recv_timeout(TIMEOUT).context("not all of them signal")?;
        left.entry(revision).or_insert(poke);
    }
    shutdown.stop();
    let took = |(number, sent): (usize, &Instant)| Some(left.get(&id(number))?.at.saturating_duration_since(*sent));
    let mut times: Vec<Duration> = sent.iter().enumerate().filter_map(took).collect();
    times.sort_unstable();
    let nearly_all = times[((times.len() as f64 * NEARLY_ALL) as usize).min(times.len() - 1)];
    let (median, worst) = median_and_worst(times);
    report.note("revisions woken, and within", format!("{revisions} in {}", show(all_sent)));
    report.count("signals that waited for a batch", left.values().filter(|poke| poke.is_batched).count(), 0);
    report.time("from the last byte of a head to its signal, median", median, MEDIAN_MAX);
    report.time("99.9 % of them", nearly_all, NEARLY_ALL_MAX);
    report.note("the longest", show(worst));
    Ok(report)
}

/// One revision's signal.
struct Poke {
    at: Instant,
    /// It came together with those of other revisions.
    is_batched: bool,
}

/// Sends each poked revision with its poke.
async fn forward_pokes(mut stats: StatSource, sender: Sender<(RevisionId, Poke)>) -> anyhow::Result<()> {
    while let Some(batch) = stats.next().await {
        if !batch.poke {
            continue;
        }
        let at = Instant::now();
        let is_batched = batch.stats.len() > 1;
        for (revision, _) in batch.stats {
            sender.send((revision, Poke { at, is_batched }))?;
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
