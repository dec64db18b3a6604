//! Queues one bucket's stats and delivers them to its owner, with retries.

use super::link::{self, Link};
use super::{Owner, Owners, Stats};
use metrics::counter;
use model::moment::Moment;
use model::revision::RevisionId;
use model::stat::{Stat, StatBatch};
use policy::sharding::forward::{GivenUp, Outbox, Parcel};
use proto::stats::{WireStatMessage, WireStatMessages};
use runtime::clock;
use runtime::shutdown::Shutdown;
use runtime::telemetry::stats::StatSink;
use std::sync::Arc;
use tokio::sync::{mpsc, watch};
use tokio::time::{Duration, sleep};

/// Maximum stats queued for one owner: a minute's worth for 1,000 revisions.
const WAITING_MAX: usize = 65_536;
const MESSAGE_STATS_MAX: usize = 4096;

/// Stats forwarded to another replica.
pub(crate) const FORWARDED: &str = "zeroscale_autoscaler_forwarded_stats_total";
/// Stats that could not be forwarded. The label `why` is `attempts` (every attempt failed), `full` (65,536 stats were
/// queued), `age` (the stat was too old) or `end` (the autoscaler shut down).
pub(crate) const DROPPED: &str = "zeroscale_autoscaler_forward_drops_total";

/// A stat with its revision and the time of its measurement.
pub(super) struct Item {
    pub(super) revision: RevisionId,
    pub(super) stat: Stat,
    pub(super) at: Moment,
}

pub(super) struct BucketQueue {
    pub(super) bucket: Arc<str>,
    pub(super) owners: watch::Receiver<Arc<Owners>>,
    pub(super) local: StatSink,
}

pub(super) fn count_drops(why: &'static str, stats: usize) {
    counter!(DROPPED, "why" => why).increment(stats as u64);
}

impl BucketQueue {
    /// Runs until the channel closes or `shutdown` drains.
    pub(super) async fn run(mut self, mut stats: mpsc::Receiver<Stats>, shutdown: Shutdown) {
        let mut outbox = Outbox::new(WAITING_MAX);
        let mut link: Option<Link> = None;
        // The owner that `link` connects to.
        let mut owner = self.owner();
        loop {
            let due = take_due(&mut outbox, clock::now());
            if !due.is_empty() {
                if let Err(why) = self.deliver(&due, owner.as_ref(), &mut link).await {
                    tracing::debug!(bucket = %self.bucket, why, stats = due.len(), "stats could not be forwarded");
                    link = None;
                    due.into_iter().for_each(|parcel| note(outbox.failed(parcel, clock::now())));
                }
                if !shutdown.is_draining() {
                    continue;
                }
            }
            let pause = outbox.due().map(|due| due.since(clock::now()));
            tokio::select! {
                // Take queued stats before reacting to a shutdown.
                biased;
                received = stats.recv() => match received {
                    Some(Stats { items, at_once }) => for item in items {
                        let now = clock::now();
                        note(if at_once { outbox.put(item, now) } else { outbox.put_later(item, now) });
                    },
                    None => break,
                },
                () = sleep(pause.unwrap_or_default()), if pause.is_some() => {}
                why = link::keep_alive(&mut link) => {
                    tracing::info!(bucket = %self.bucket, why, "lost the connection to the bucket's owner");
                    link = None;
                }
                Ok(()) = self.owners.changed() => {
                    let now = self.owner();
                    if now != owner {
                        tracing::info!(bucket = %self.bucket, owner = ?now, "bucket owner changed");
                        (owner, link) = (now, None);
                    }
                }
                () = shutdown.draining() => break,
            }
        }
        count_drops("end", outbox.len());
        if let Some(link) = link {
            link.close();
        }
    }

    fn owner(&mut self) -> Option<Owner> {
        self.owners.borrow_and_update().of(&self.bucket).cloned()
    }

    async fn deliver(
        &self,
        parcels: &[Parcel<Item>],
        owner: Option<&Owner>,
        link: &mut Option<Link>,
    ) -> Result<(), String> {
        let addresses = match owner {
            None => return Err("the bucket has no owner".to_owned()),
            Some(Owner::Here) => {
                let own = parcels.iter().map(|parcel| &parcel.load);
                own.for_each(|Item { revision, stat, at }| {
                    let stats = vec![(revision.clone(), stat.clone())];
                    self.local.send(StatBatch { at: *at, stats, poke: false });
                });
                return Ok(());
            }
            Some(Owner::At(addresses)) => addresses,
        };
        let link = match link {
            Some(link) => link,
            None => link.insert(Link::open(addresses).await?),
        };
        let messages = parcels.iter().map(|parcel| message(&parcel.load)).collect();
        link.send(proto::encode(&WireStatMessages { messages })).await?;
        counter!(FORWARDED).increment(parcels.len() as u64);
        Ok(())
    }
}

fn take_due(outbox: &mut Outbox<Item>, now: Moment) -> Vec<Parcel<Item>> {
    std::iter::from_fn(|| outbox.next(now)).take(MESSAGE_STATS_MAX).collect()
}

fn note(outcome: Result<(), GivenUp>) {
    if let Err(why) = outcome {
        count_drops(why.as_str(), 1);
    }
}

fn message(item: &Item) -> WireStatMessage {
    let mut stat = proto::stats::Stat::of(&item.stat, Duration::ZERO);
    // Without a timestamp, the receiver would count the stat in the second of its arrival.
    stat.timestamp = runtime::clock::to_wall(item.at).unix_seconds();
    let RevisionId { namespace, name } = &item.revision;
    WireStatMessage { namespace: namespace.as_bytes().to_vec(), name: name.as_bytes().to_vec(), stat: Some(stat) }
}
