//! `redis` and `redis-streams`: the number of entries that wait in a key.

use super::redis_server::{PARAMETERS, SETTINGS};
use crate::failure::Failure;
use crate::fields::{Fields, invalid};
use crate::trigger::Invalid;
use redis::aio::MultiplexedConnection;
use redis::streams::{StreamInfoGroupsReply, StreamPendingReply};
use redis::{Value, cmd};

/// KEDA's default for `listLength`, `streamLength` and `pendingEntriesCount`.
const TARGET: Option<f64> = Some(5.0);
/// Entries that are fetched to count a lag that Redis does not report.
const COUNTED_MAX: usize = 1000;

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
    if let Some(lag) = group.lag {
        return Ok(lag as u64);
    }
    // Redis reports no lag before version 7, or after unread entries were deleted.
    let after = format!("({}", group.last_delivered_id);
    let unread: Vec<Value> =
        cmd("XRANGE").arg(stream).arg(after).arg("+").arg("COUNT").arg(COUNTED_MAX).query_async(redis).await?;
    Ok(unread.len() as u64)
}
