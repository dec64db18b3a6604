//! An optional limit on wake-ups per client and second, estimated in constant memory.

use crate::guards::limits::client_key;
use crate::revision::Revision;
use http_proxy::message::reason_code::ReasonCode;
use http_proxy::server::refusal::Refusal;
use pingora_limits::rate::Rate;
use std::net::IpAddr;
use std::time::Duration;

const SECOND: Duration = Duration::from_secs(1);

pub(crate) struct WakeLimit {
    limit: Option<Limit>,
}

struct Limit {
    max_per_second: isize,
    /// The estimated number of wake-ups by each client in the current second.
    wakes: Rate,
}

impl WakeLimit {
    pub(crate) fn new(wakes_max: Option<u32>) -> WakeLimit {
        let limit = wakes_max
            .map(|max| Limit { max_per_second: isize::try_from(max).unwrap_or(isize::MAX), wakes: Rate::new(SECOND) });
        WakeLimit { limit }
    }

    /// Counts a request that would wake a revision, and refuses the request if its client is over the limit.
    ///
    /// With thousands of clients in one second, a client's count may be estimated too high, but never too low.
    pub(crate) fn check(&self, revision: &Revision, client: impl FnOnce() -> IpAddr) -> Result<(), Refusal> {
        let Some(limit) = &self.limit else { return Ok(()) };
        if !revision.is_asleep() {
            return Ok(());
        }
        let wakes = limit.wakes.observe(&client_key(client()), 1);
        if wakes > limit.max_per_second { Err(Refusal::new(ReasonCode::WakeLimited)) } else { Ok(()) }
    }
}
