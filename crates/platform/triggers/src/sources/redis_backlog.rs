//! `redis` and `redis-streams`: the number of entries that wait in a key.

use super::redis_server::{PARAMETERS, SETTINGS};
use crate::failure::Failure;
use crate::fields::{Fields, invalid};
use crate::trigger::Invalid;
use redis::aio::MultiplexedConnection;
use redis::streams::{StreamInfoGroupsReply, StreamPendingReply};
use redis::{RedisResult, Value, cmd};
use std::time::Duration;

/// KEDA's default for `listLength`, `streamLength` and `pendingEntriesCount`.
const TARGET: Option<f64> = Some(5.0);
/// The pages in which unread entries are counted. They start small, because entries can be large.
const PAGES: [u64; 8] = [1, 4, 15, 60, 120, 200, 300, 300];
/// How long the count may take if Redis's own figure can stand in for it.
const COUNT_TIMEOUT: Duration = Duration::from_millis(500);

/// What to count.
#[derive(Clone)]
pub(crate) enum Backlog {
    /// The members of a list, set, sorted set or hash.
    Members(String),
    /// All entries of a stream.
    Length(String),
    /// Entries that the group has read and not acknowledged.
    Pending { stream: String, group: String },
    /// Entries that the group has not read.
    Lag { stream: String, group: String },
}

impl Backlog {
    /// Reads a `redis` trigger and its target.
    pub(crate) fn of_list(fields: Fields<'_>) -> Result<(Backlog, f64), Invalid> {
        fields.allow(&[&["listName", "listLength", "activationListLength"], SETTINGS].concat(), &[PARAMETERS])?;
        Ok((Backlog::Members(fields.required("listName")?.to_owned()), fields.target("listLength", TARGET)?))
    }

    /// Reads a `redis-streams` trigger and its target, with KEDA's precedence among the three measures.
    pub(crate) fn of_stream(fields: Fields<'_>) -> Result<(Backlog, f64), Invalid> {
        let own = ["stream", "consumerGroup", "pendingEntriesCount", "streamLength", "lagCount", "activationLagCount"];
        fields.allow(&[&own, SETTINGS].concat(), &[PARAMETERS])?;
        let stream = fields.required("stream")?.to_owned();
        let lag = fields.number("lagCount")?.is_some_and(|lag| lag != 0.0);
        let [pending, length] = ["pendingEntriesCount", "streamLength"].map(|key| fields.text(key).is_some());
        // In the two refused cases, KEDA would ignore the only target that is given.
        let (backlog, key) = match fields.text("consumerGroup").map(str::to_owned) {
            Some(group) if lag => (Backlog::Lag { stream, group }, "lagCount"),
            Some(_) if length && !pending => return Err(invalid("streamLength", "is not used with `consumerGroup`")),
            Some(group) => (Backlog::Pending { stream, group }, "pendingEntriesCount"),
            None if (lag || pending) && !length => {
                return Err(invalid("consumerGroup", "is required with `lagCount` or `pendingEntriesCount`"));
            }
            None => (Backlog::Length(stream), "streamLength"),
        };
        Ok((backlog, fields.target(key, TARGET)?))
    }

    pub(super) async fn count(&self, mut redis: MultiplexedConnection) -> Result<u64, Failure> {
        let (Backlog::Members(key)
        | Backlog::Length(key)
        | Backlog::Pending { stream: key, .. }
        | Backlog::Lag { stream: key, .. }) = self;
        let kind: String = cmd("TYPE").arg(key).query_async(&mut redis).await?;
        let command = match (self, kind.as_str()) {
            // Redis deletes a list when it becomes empty, and creates a stream with its first entry.
            (_, "none") => return Ok(0),
            (Backlog::Members(_), "list") => "LLEN",
            (Backlog::Members(_), "set") => "SCARD",
            (Backlog::Members(_), "zset") => "ZCARD",
            (Backlog::Members(_), "hash") => "HLEN",
            (Backlog::Members(_), _) => return Err(Failure::quoting("the key of listName has the wrong type", &kind)),
            (Backlog::Length(_), _) => "XLEN",
            (Backlog::Pending { group, .. }, _) => {
                let reply: StreamPendingReply = cmd("XPENDING").arg(key).arg(group).query_async(&mut redis).await?;
                return Ok(reply.count() as u64);
            }
            (Backlog::Lag { group, .. }, _) => return lag(key, group, &mut redis).await,
        };
        Ok(cmd(command).arg(key).query_async(&mut redis).await?)
    }
}

async fn lag(stream: &str, group: &str, redis: &mut MultiplexedConnection) -> Result<u64, Failure> {
    let reply: StreamInfoGroupsReply = cmd("XINFO").arg("GROUPS").arg(stream).query_async(redis).await?;
    let Some(group) = reply.groups.into_iter().find(|known| known.name == group) else {
        // The first worker creates the group, so until then every entry is waiting.
        return Ok(cmd("XLEN").arg(stream).query_async(redis).await?);
    };
    let mut unread = Unread { least: 0, most: u64::MAX };
    let counting = unread.narrow(stream, &group.last_delivered_id, redis);
    match group.lag {
        Some(0) => Ok(0),
        // Redis 7.0 also counts the unread entries that were trimmed away, and does so for ever.
        Some(lag) => {
            let _ = tokio::time::timeout(COUNT_TIMEOUT, counting).await;
            Ok((lag as u64).min(unread.most).max(unread.least))
        }
        // Redis reports no lag before version 7, or after unread entries were deleted.
        None => match counting.await {
            Ok(()) => Ok(unread.least),
            Err(refusal) if refusal.code().is_some() && unread.least == 0 => Err(refusal.into()),
            // The replies have outgrown their limit, so something is unread.
            Err(_) => Ok(unread.least.max(1)),
        },
    }
}

/// What is known about the number of unread entries.
struct Unread {
    least: u64,
    most: u64,
}

/// A stream's entries, each with its id and its fields.
type Entries = Vec<(String, Value)>;

impl Unread {
    /// Counts the entries after `last_read`. The bounds hold also if this fails or is cancelled.
    async fn narrow(&mut self, stream: &str, last_read: &str, redis: &mut MultiplexedConnection) -> RedisResult<()> {
        let mut after = format!("({last_read}");
        for size in PAGES {
            let page: Entries = cmd("XRANGE").arg((stream, &after, "+", "COUNT", size)).query_async(redis).await?;
            self.least += page.len() as u64;
            let Some((last, _)) = page.get(size as usize - 1) else {
                self.most = self.least;
                return Ok(());
            };
            after = format!("({last}");
            if size == PAGES[0] {
                self.most = cmd("XLEN").arg(stream).query_async(redis).await?;
                let read: Entries = cmd("XRANGE").arg((stream, "-", last_read, "COUNT", 1)).query_async(redis).await?;
                if read.is_empty() {
                    self.least = self.most;
                    return Ok(());
                }
            }
        }
        Ok(())
    }
}
