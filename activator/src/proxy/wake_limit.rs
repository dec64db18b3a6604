//! An optional limit on wake-ups per client and second, estimated in constant memory.

use crate::revision::Revision;
use pingora_limits::rate::Rate;
use plumbing::message::reason::Reason;
use plumbing::server::refuse::Refusal;
use std::net::IpAddr;
use std::time::Duration;

const SECOND: Duration = Duration::from_secs(1);

pub(crate) struct WakeLimit {
    bound: Option<(isize, Rate)>,
}

impl WakeLimit {
    pub(crate) fn new(wakes_max: Option<u32>) -> WakeLimit {
        let bound = wakes_max.map(|max| (isize::try_from(max).unwrap_or(isize::MAX), Rate::new(SECOND)));
        WakeLimit { bound }
    }

    /// Counts a request that would wake a revision, and refuses it beyond the limit. With thousands of
    /// clients in one second the estimate may be too high; it is never too low.
    pub(crate) fn check(&self, revision: &Revision, client: impl FnOnce() -> IpAddr) -> Result<(), Refusal> {
        let Some((max, seen)) = &self.bound else { return Ok(()) };
        if !revision.is_asleep() || seen.observe(&client_key(client()), 1) <= *max {
            return Ok(());
        }
        Err(Refusal::new(Reason::WakeLimited))
    }
}

/// One client is an IPv4 address or an IPv6 /64, which a host commonly has to itself.
fn client_key(client: IpAddr) -> u128 {
    match client {
        IpAddr::V4(address) => address.to_bits().into(),
        IpAddr::V6(address) => address.to_bits() & !u128::from(u64::MAX),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_of_one_network_count_as_one_client() {
        let of = |text: &str| client_key(text.parse().unwrap());
        assert_eq!(of("2001:db8::1"), of("2001:db8::ffff"));
        assert_ne!(of("2001:db8::1"), of("2001:db8:0:1::1"));
        assert_ne!(of("192.0.2.1"), of("192.0.2.2"));
    }
}
