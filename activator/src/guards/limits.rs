//! Request rate and connections per client, estimated in constant memory. An estimate is never too low.

use pingora_limits::inflight::{Guard, Inflight};
use pingora_limits::rate::{Rate, RateComponents};
use routes::internal::{Guards, RateLimit};
use std::net::IpAddr;
use std::sync::OnceLock;

/// The size of each count-min sketch: 64 KiB.
const HASHES: usize = 4;
const SLOTS: usize = 2048;

/// One client is an IPv4 address or an IPv6 /64, which a host commonly has to itself.
pub(crate) fn client_key(client: IpAddr) -> u128 {
    match client {
        IpAddr::V4(address) => address.to_bits().into(),
        IpAddr::V6(address) => address.to_bits() & !u128::from(u64::MAX),
    }
}

/// The counters take memory only once a request has come.
pub(crate) struct Limits {
    rates: Box<[(RateLimit, OnceLock<Counters>)]>,
    connections: OnceLock<Inflight>,
}

/// Together they act like a leaky bucket: a client always gets its rate, and more while its
/// requests over the time that a burst takes to drain are fewer than a burst.
struct Counters {
    period: Rate,
    burst: Option<Rate>,
}

impl Limits {
    pub(super) fn new(spec: &Guards) -> Limits {
        let rates = spec.rate_limits.iter().map(|limit| (*limit, OnceLock::new())).collect();
        Limits { rates, connections: OnceLock::new() }
    }

    /// Counts a request, or returns the limit that it exceeds.
    pub(crate) fn count_request(&self, client: u128) -> Result<(), &RateLimit> {
        let counters = || self.rates.iter().map(|(limit, all)| (limit, all.get_or_init(|| Counters::new(limit))));
        let Some((index, (limit, _))) = counters().enumerate().find(|(_, (limit, all))| !all.admit(limit, client))
        else {
            return Ok(());
        };
        counters().take(index).for_each(|(_, all)| all.undo(client));
        Err(limit)
    }

    /// Counts a request until the result is dropped; `None` beyond `max`.
    pub(crate) fn connect(&self, client: u128, max: u32) -> Option<Guard> {
        let (counted, count) = self.connections.get_or_init(Inflight::new).incr(client, 1);
        (count <= max as isize).then_some(counted)
    }
}

impl Counters {
    fn new(limit: &RateLimit) -> Counters {
        let rate = |interval| Rate::new_with_estimator_config(interval, HASHES, SLOTS);
        let drain = limit.period.mul_f64(f64::from(limit.burst) / f64::from(limit.requests));
        Counters { period: rate(limit.period), burst: (limit.burst > limit.requests).then(|| rate(drain)) }
    }

    fn admit(&self, limit: &RateLimit, client: u128) -> bool {
        let in_period = self.period.observe(&client, 1);
        self.burst.iter().for_each(|burst| _ = burst.observe(&client, 1));
        let sliding = |all: RateComponents| {
            all.prev_samples as f64 * (1.0 - all.current_interval_fraction) + all.curr_samples as f64
        };
        let is_admitted = in_period <= limit.requests as isize
            || self.burst.as_ref().is_some_and(|burst| burst.rate_with(&client, sliding) <= limit.burst.into());
        if !is_admitted {
            self.undo(client);
        }
        is_admitted
    }

    /// A refused request does not count, so that a flood neither prolongs its refusal nor spills onto other clients.
    fn undo(&self, client: u128) {
        self.burst.iter().chain([&self.period]).for_each(|rate| _ = rate.observe(&client, -1));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn addresses_of_one_network_count_as_one_client() {
        let of = |text: &str| client_key(text.parse().unwrap());
        assert_eq!(of("2001:db8::1"), of("2001:db8::ffff"));
        assert_ne!(of("2001:db8::1"), of("2001:db8:0:1::1"));
        assert_ne!(of("192.0.2.1"), of("192.0.2.2"));
    }

    #[test]
    fn each_of_many_clients_gets_the_smallest_burst_however_others_flood() {
        let limit = |requests, burst| RateLimit { requests, period: Duration::from_secs(3600), burst };
        let limits = Limits::new(&Guards { rate_limits: vec![limit(100, 100), limit(2, 10)], ..Guards::default() });
        let admitted = (0..100).map(|client| (0..500).filter(|_| limits.count_request(client).is_ok()).count());
        // All four counters of a client collide with a chance of 1 in 200,000.
        assert!(admitted.filter(|count| *count == 10).count() >= 99);
    }
}
