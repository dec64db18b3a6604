//! Routes each stat to the local scaler, or over Knative's stat link to the replica that owns its
//! bucket.
//!
//! Each bucket has its own `queue` and connection (`link`). Unlike in Knative, a slow owner does not delay
//! the others, and the retry limit is enforced.

mod link;
mod owners;
mod queue;

pub use owners::{Owner, Owners};

use policy::sharding::forward::AGE_MAX;
use queue::{BucketQueue, Item, count_drops};
use runtime::clock;
use runtime::shutdown::Shutdown;
use runtime::telemetry::stats::{Report, StatSink, StatSource};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, watch};

/// The request path that marks stats as already forwarded. Knative's server ignores the path.
pub(crate) const PATH: &str = "/forwarded";
/// Polling interval while the scaler's queue is full.
const FULL_PAUSE: Duration = Duration::from_millis(10);
/// Capacity of the channel to one bucket's queue.
const GROUPS_MAX: usize = 256;

/// The forwarder's input and output channels.
pub struct Links {
    /// Stats of sidecars and activators.
    pub direct: StatSource,
    /// Stats from another replica. Forwarding them again is delayed, or replicas that disagree on the owner
    /// would pass them in a tight loop.
    pub forwarded: StatSource,
    /// Carries stats to this replica's scaler.
    pub local: StatSink,
}

/// Stats of one bucket.
struct Stats {
    items: Vec<Item>,
    at_once: bool,
}

/// Sends every stat to its owner, until `shutdown` drains or the links end.
pub async fn run(links: Links, owners: watch::Receiver<Arc<Owners>>, shutdown: Shutdown) {
    let Links { mut direct, mut forwarded, local } = links;
    let mut queues: BTreeMap<Arc<str>, mpsc::Sender<Stats>> = BTreeMap::new();
    loop {
        // Apply backpressure to the senders while the scaler's queue is full.
        while !local.has_room() && !shutdown.is_draining() {
            tokio::time::sleep(FULL_PAUSE).await;
        }
        let (report, at_once) = tokio::select! {
            biased;
            report = direct.next_report() => (report, true),
            report = forwarded.next_report() => (report, false),
            () = shutdown.draining() => return,
        };
        let Some(report) = report else { return };
        let table = owners.borrow().clone();
        let elsewhere = keep_own(report, &table, &local);
        for (bucket, mut items) in elsewhere {
            if !at_once {
                let all = items.len();
                let now = clock::now();
                items.retain(|item| now.since(item.at) <= AGE_MAX);
                count_drops("age", all - items.len());
            }
            let queue = queues.entry(bucket).or_insert_with_key(|bucket| {
                let (into, stats) = mpsc::channel(GROUPS_MAX);
                let queue = BucketQueue { bucket: bucket.clone(), owners: owners.clone(), local: local.clone() };
                shutdown.spawn(queue.run(stats, shutdown.clone()));
                into
            });
            if let Err(full) = queue.try_send(Stats { items, at_once }) {
                count_drops("full", full.into_inner().items.len());
            }
        }
    }
}

/// Sends this replica's stats to the scaler, and returns the rest by bucket.
fn keep_own(report: Report, owners: &Owners, local: &StatSink) -> BTreeMap<Arc<str>, Vec<Item>> {
    let Report { mut batch, responses } = report;
    let mut elsewhere: BTreeMap<Arc<str>, Vec<Item>> = BTreeMap::new();
    let at = batch.at;
    let all = std::mem::take(&mut batch.stats);
    for (revision, stat) in all {
        match owners.bucket_of(&revision) {
            Some(bucket) if owners.of(bucket) != Some(&Owner::Here) => {
                elsewhere.entry(bucket.clone()).or_default().push(Item { revision, stat, at });
            }
            _ => batch.stats.push((revision, stat)),
        }
    }
    if !batch.stats.is_empty() {
        local.send_report(Report { batch, responses });
    }
    elsewhere
}
