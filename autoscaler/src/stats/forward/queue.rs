//! Queues one bucket's stats and delivers them to its owner, with retries.
//!
//! The stats wait in an [`Outbox`], which decides when each is due and when to give up on it. A [`Parcel`] is a
//! queued stat with its retry state.

use super::link::{self, Link};
use super::{BucketBatch, Owner, Owners};
use metrics::counter;
use model::moment::Moment;
use model::revision::RevisionId;
use model::stat::{Stat, StatBatch};
use policy::scaling::capacity::Responses;
use policy::sharding::forward::{GivenUp, Outbox, Parcel};
use proto::stats::{WireStatMessage, WireStatMessages};
use runtime::clock;
use runtime::shutdown::Shutdown;
use runtime::telemetry::stats::{Report, StatSink};
use std::sync::Arc;
use tokio::sync::{mpsc, watch};
use tokio::time::{Duration, sleep};

/// The most stats queued for one owner. 1,000 revisions produce this many in about a minute.
const QUEUED_STATS_MAX: usize = 65_536;
/// The most stats in one WebSocket message.
const MESSAGE_STATS_MAX: usize = 4096;

/// Stats forwarded to another replica.
pub(crate) const FORWARDED: &str = "zeroscale_autoscaler_forwarded_stats_total";
/// Stats that could not be forwarded. The label `why` is `attempts` (every attempt failed), `full` (65,536 stats were
/// queued), `age` (the stat was too old) or `end` (the autoscaler shut down).
pub(crate) const DROPPED: &str = "zeroscale_autoscaler_forward_drops_total";

/// A stat with its revision and the time of its measurement.
pub(super) struct TimedStat {
    pub(super) revision: RevisionId,
    pub(super) stat: Stat,
    pub(super) at: Moment,
    pub(super) responses: Option<Responses>,
}

/// The task that forwards the stats of one bucket.
pub(super) struct BucketQueue {
    pub(super) bucket: Arc<str>,
    pub(super) owners: watch::Receiver<Arc<Owners>>,
    /// The channel to this replica's scaler, which gets the queued stats if this replica becomes the owner.
    pub(super) local: StatSink,
}

impl BucketQueue {
    /// Forwards stats until `batches` closes or `shutdown` drains.
    pub(super) async fn run(mut self, mut batches: mpsc::Receiver<BucketBatch>, shutdown: Shutdown) {
        let mut outbox = Outbox::new(QUEUED_STATS_MAX);
        let mut owner = self.current_owner();
        // The connection to `owner` is opened by the first delivery that needs it.
        let mut link: Option<Link> = None;
        loop {
            let parcels = take_due(&mut outbox, clock::now());
            if !parcels.is_empty() {
                if let Err(why) = self.deliver(&parcels, owner.as_ref(), &mut link).await {
                    tracing::debug!(bucket = %self.bucket, why, stats = parcels.len(), "stats could not be forwarded");
                    link = None;
                    schedule_retries(&mut outbox, parcels);
                }
                // More stats may be due. During a drain the `select!` must run instead, because it ends the loop.
                if !shutdown.is_draining() {
                    continue;
                }
            }
            let until_due = outbox.due().map(|due_at| due_at.since(clock::now()));
            tokio::select! {
                // Stats that are already in the channel are received before a shutdown ends the loop.
                biased;
                batch = batches.recv() => match batch {
                    Some(batch) => enqueue(&mut outbox, batch),
                    None => break,
                },
                () = sleep(until_due.unwrap_or_default()), if until_due.is_some() => {}
                why = link::keep_alive(&mut link) => {
                    tracing::info!(bucket = %self.bucket, why, "lost the connection to the bucket's owner");
                    link = None;
                }
                Ok(()) = self.owners.changed() => {
                    let new_owner = self.current_owner();
                    if new_owner != owner {
                        tracing::info!(bucket = %self.bucket, owner = ?new_owner, "bucket owner changed");
                        owner = new_owner;
                        link = None;
                    }
                }
                () = shutdown.draining() => break,
            }
        }
        count_drops("end", outbox.queued());
        if let Some(link) = link {
            link.close();
        }
    }

    fn current_owner(&mut self) -> Option<Owner> {
        self.owners.borrow_and_update().of(&self.bucket).cloned()
    }

    /// Makes one attempt to send `parcels` to `owner`. Opens `link` first if the owner is remote and not connected.
    async fn deliver(
        &self,
        parcels: &[Parcel<TimedStat>],
        owner: Option<&Owner>,
        link: &mut Option<Link>,
    ) -> Result<(), String> {
        let addresses = match owner {
            None => return Err("the bucket has no owner".to_owned()),
            Some(Owner::Here) => {
                self.deliver_locally(parcels);
                return Ok(());
            }
            Some(Owner::At(addresses)) => addresses,
        };
        let link = match link {
            Some(link) => link,
            None => link.insert(Link::open(addresses).await?),
        };
        // A message has room for one count of responses, so a stat with a count travels alone.
        for group in parcels.chunk_by(|one, next| one.load.responses.is_none() && next.load.responses.is_none()) {
            let messages = group.iter().map(|parcel| wire_message(&parcel.load)).collect();
            link.send(proto::responses::encode_with(&WireStatMessages { messages }, group[0].load.responses)).await?;
        }
        counter!(FORWARDED).increment(parcels.len() as u64);
        Ok(())
    }

    fn deliver_locally(&self, parcels: &[Parcel<TimedStat>]) {
        for parcel in parcels {
            let TimedStat { revision, stat, at, responses } = &parcel.load;
            let stats = vec![(revision.clone(), stat.clone())];
            self.local.send_report(Report { batch: StatBatch { at: *at, stats, poke: false }, responses: *responses });
        }
    }
}

/// Queues new stats. Those that another replica has already forwarded become due only after a delay.
fn enqueue(outbox: &mut Outbox<TimedStat>, batch: BucketBatch) {
    for stat in batch.stats {
        let now = clock::now();
        let result = if batch.was_forwarded { outbox.put_later(stat, now) } else { outbox.put(stat, now) };
        count_if_dropped(result);
    }
}

/// Removes the stats that are due from `outbox`, up to the size of one message.
fn take_due(outbox: &mut Outbox<TimedStat>, now: Moment) -> Vec<Parcel<TimedStat>> {
    std::iter::from_fn(|| outbox.next(now)).take(MESSAGE_STATS_MAX).collect()
}

fn schedule_retries(outbox: &mut Outbox<TimedStat>, failed: Vec<Parcel<TimedStat>>) {
    for parcel in failed {
        let result = outbox.failed(parcel, clock::now());
        count_if_dropped(result);
    }
}

fn count_if_dropped(result: Result<(), GivenUp>) {
    if let Err(why) = result {
        count_drops(why.as_str(), 1);
    }
}

pub(super) fn count_drops(why: &'static str, stats: usize) {
    counter!(DROPPED, "why" => why).increment(stats as u64);
}

fn wire_message(timed: &TimedStat) -> WireStatMessage {
    let process_uptime = Duration::ZERO;
    let mut stat = proto::stats::Stat::of(&timed.stat, process_uptime);
    // Without a timestamp, the receiver would count the stat in the second of its arrival.
    stat.timestamp = clock::to_wall(timed.at).unix_seconds();
    let RevisionId { namespace, name } = &timed.revision;
    WireStatMessage { namespace: namespace.as_bytes().to_vec(), name: name.as_bytes().to_vec(), stat: Some(stat) }
}
