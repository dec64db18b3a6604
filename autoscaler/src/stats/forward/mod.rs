//! Routes each stat to the autoscaler replica that scales its revision.
//!
//! The revisions are hashed into buckets, and each bucket is owned by one replica ([`Owners`]). Stats of this
//! replica's buckets go to the local scaler. All others are forwarded over Knative's WebSocket protocol.
//!
//! Each bucket has its own `queue` and connection (`link`). Unlike in Knative, a slow owner does not delay
//! the others, and the retry limit is enforced.

mod link;
mod owners;
mod queue;

pub use owners::{Owner, Owners};

use policy::sharding::forward::AGE_MAX;
use queue::{BucketQueue, TimedStat, count_drops};
use runtime::clock;
use runtime::shutdown::Shutdown;
use runtime::telemetry::stats::{Report, StatSink, StatSource};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, watch};

/// The request path that marks stats as already forwarded. Knative's server ignores the path.
pub(crate) const PATH: &str = "/forwarded";
/// The polling interval while the scaler's queue is full.
const BACKPRESSURE_PAUSE: Duration = Duration::from_millis(10);
/// The capacity of the channel to one bucket's queue, in batches.
const BATCHES_MAX: usize = 256;

/// The forwarder's input and output channels.
pub struct Links {
    /// Stats from sidecars and activators.
    pub direct: StatSource,
    /// Stats from other replicas. If these must be forwarded again, they are delayed first. Otherwise two replicas
    /// that disagree on the owner would pass them back and forth in a tight loop.
    pub forwarded: StatSource,
    /// The channel to this replica's scaler.
    pub local: StatSink,
}

/// The stats of one report that belong to the same bucket.
struct BucketBatch {
    stats: Vec<TimedStat>,
    /// Whether the stats came from another replica. See [`Links::forwarded`].
    was_forwarded: bool,
}

/// Sends every stat to its owner, until `shutdown` drains or an input channel closes.
pub async fn run(links: Links, owners: watch::Receiver<Arc<Owners>>, shutdown: Shutdown) {
    let Links { mut direct, mut forwarded, local } = links;
    let mut queue_senders: BTreeMap<Arc<str>, mpsc::Sender<BucketBatch>> = BTreeMap::new();
    loop {
        // The senders get backpressure while the scaler's queue is full.
        while !local.has_room() && !shutdown.is_draining() {
            tokio::time::sleep(BACKPRESSURE_PAUSE).await;
        }
        let (report, was_forwarded) = tokio::select! {
            biased;
            report = direct.next_report() => (report, false),
            report = forwarded.next_report() => (report, true),
            () = shutdown.draining() => return,
        };
        let Some(report) = report else { return };
        let current_owners = owners.borrow().clone();
        let remote_stats = deliver_local_stats(report, &current_owners, &local);
        for (bucket, mut stats) in remote_stats {
            if was_forwarded {
                drop_expired(&mut stats);
            }
            let queue_sender = queue_senders.entry(bucket).or_insert_with_key(|bucket| {
                let (sender, receiver) = mpsc::channel(BATCHES_MAX);
                let queue = BucketQueue { bucket: bucket.clone(), owners: owners.clone(), local: local.clone() };
                shutdown.spawn(queue.run(receiver, shutdown.clone()));
                sender
            });
            if let Err(error) = queue_sender.try_send(BucketBatch { stats, was_forwarded }) {
                count_drops("full", error.into_inner().stats.len());
            }
        }
    }
}

/// Sends the stats of this replica's revisions to the scaler. Returns the other stats, grouped by bucket.
fn deliver_local_stats(report: Report, owners: &Owners, local: &StatSink) -> BTreeMap<Arc<str>, Vec<TimedStat>> {
    let Report { mut batch, responses } = report;
    let mut remote_stats: BTreeMap<Arc<str>, Vec<TimedStat>> = BTreeMap::new();
    for (revision, stat) in std::mem::take(&mut batch.stats) {
        if let Some(bucket) = owners.bucket_of(&revision)
            && !owners.is_owned_here(bucket)
        {
            remote_stats.entry(bucket.clone()).or_default().push(TimedStat { revision, stat, at: batch.at, responses });
        } else {
            batch.stats.push((revision, stat));
        }
    }
    if !batch.stats.is_empty() {
        local.send_report(Report { batch, responses });
    }
    remote_stats
}

/// Drops the stats that are so old that they may be looping between replicas.
fn drop_expired(stats: &mut Vec<TimedStat>) {
    let count_before = stats.len();
    let now = clock::now();
    stats.retain(|stat| now.since(stat.at) <= AGE_MAX);
    count_drops("age", count_before - stats.len());
}
