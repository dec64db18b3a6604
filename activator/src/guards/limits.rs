//! Limits each client's request rate with a leaky bucket, as nginx's `limit_req` does.
//!
//! A bucket is stored as the time at which it will be empty. Each request moves that time one interval later, and is
//! refused if the time would then be more than `burst` intervals away.
//!
//! All routes share one table of fixed size, so that neither clients nor routes can make it grow. The table is
//! set-associative: a bucket's key selects a small set, and the bucket may be anywhere in that set.

use parking_lot::Mutex;
use routes::guards::RateLimit;
use std::hash::{BuildHasher, Hash, RandomState};
use std::net::IpAddr;
use std::sync::OnceLock;
use std::time::Instant;

/// The table has 131,072 buckets, which take 2 MiB.
const SETS: usize = 16_384;
const BUCKETS_PER_SET: usize = 8;

/// Returns what identifies a client: its IPv4 address, or its IPv6 /64, because one host often has a whole /64.
pub(crate) fn client_key(client: IpAddr) -> u128 {
    match client {
        IpAddr::V4(address) => address.to_bits().into(),
        IpAddr::V6(address) => address.to_bits() & !u128::from(u64::MAX),
    }
}

#[derive(Clone, Copy, Default)]
struct Bucket {
    /// A hash of [`Rate::scope`] and the client.
    key: u64,
    /// When the bucket will be empty, in nanoseconds since [`Rates::began`].
    empty_at: u64,
}

type Set = Mutex<[Bucket; BUCKETS_PER_SET]>;

/// The table of all buckets.
pub(crate) struct Rates {
    began: Instant,
    /// The hasher has a random key, so that a client cannot choose whose bucket it displaces.
    hasher: RandomState,
    /// The sets are allocated at the first request that has a limit.
    sets: OnceLock<Box<[Set]>>,
}

/// One rate limit of a route or a rule.
pub(crate) struct Rate {
    pub(crate) limit: RateLimit,
    /// A hash of the limit and of the route or rule that owns it. It is part of each bucket's key.
    scope: u64,
    /// The time in which one request leaks out of a bucket, in nanoseconds.
    interval: u64,
}

impl Rate {
    /// Creates a rate. Rates with the same `limit` and `owner` share their buckets, even after the routes change.
    pub(super) fn new(limit: RateLimit, owner: impl Hash) -> Rate {
        let scope = foldhash::quality::FixedState::default().hash_one((limit, owner));
        let interval = (limit.period.as_nanos() as u64 / u64::from(limit.requests)).max(1);
        Rate { limit, scope, interval }
    }
}

impl Default for Rates {
    fn default() -> Rates {
        Rates { began: Instant::now(), hasher: RandomState::new(), sets: OnceLock::new() }
    }
}

impl Rates {
    /// Counts a request against all `rates`, or returns the first rate that it exceeds. A refused request counts
    /// against none of them, so a flood does not prolong its own refusal.
    pub(crate) fn count<'r>(&self, rates: &'r [Rate], client: u128, now: Instant) -> Result<(), &'r Rate> {
        let now = now.saturating_duration_since(self.began).as_nanos() as u64;
        for (index, rate) in rates.iter().enumerate() {
            let is_admitted = self.with_bucket(rate, client, |bucket| bucket.try_add_request(rate, now));
            if !is_admitted {
                for counted in &rates[..index] {
                    self.with_bucket(counted, client, |bucket| bucket.remove_request(counted));
                }
                return Err(rate);
            }
        }
        Ok(())
    }

    /// Calls `update` on the client's bucket for `rate`. A new client takes over the emptiest bucket of its set and
    /// starts empty, so a full table refuses nobody wrongly.
    fn with_bucket<T>(&self, rate: &Rate, client: u128, update: impl FnOnce(&mut Bucket) -> T) -> T {
        let key = self.hasher.hash_one((rate.scope, client));
        let sets = self.sets.get_or_init(|| (0..SETS).map(|_| Set::default()).collect());
        let mut set = sets[key as usize % SETS].lock();
        let index = match set.iter().position(|bucket| bucket.key == key) {
            Some(index) => index,
            None => {
                let emptiest = (0..BUCKETS_PER_SET).min_by_key(|index| set[*index].empty_at).unwrap_or_default();
                set[emptiest] = Bucket { key, empty_at: 0 };
                emptiest
            }
        };
        update(&mut set[index])
    }
}

impl Bucket {
    /// Adds a request, or returns false if the bucket has no room for it.
    fn try_add_request(&mut self, rate: &Rate, now: u64) -> bool {
        let capacity = rate.interval.saturating_mul(rate.limit.burst.into());
        let empty_at = self.empty_at.max(now).saturating_add(rate.interval);
        if empty_at - now > capacity {
            return false;
        }
        self.empty_at = empty_at;
        true
    }

    fn remove_request(&mut self, rate: &Rate) {
        self.empty_at = self.empty_at.saturating_sub(rate.interval);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    fn rate(requests: u32, seconds: u64, burst: u32) -> Rate {
        Rate::new(RateLimit { requests, period: Duration::from_secs(seconds), burst }, "route")
    }

    fn admitted(table: &Rates, rates: &[Rate], client: u128, at: Instant) -> usize {
        (0..500).filter(|_| table.count(rates, client, at).is_ok()).count()
    }

    #[test]
    fn addresses_of_one_network_count_as_one_client() {
        let of = |text: &str| client_key(text.parse().unwrap());
        assert_eq!(of("2001:db8::1"), of("2001:db8::ffff"));
        assert_ne!(of("2001:db8::1"), of("2001:db8:0:1::1"));
        assert_ne!(of("192.0.2.1"), of("192.0.2.2"));
    }

    #[test]
    fn a_client_below_its_rate_keeps_its_whole_burst() {
        let table = Rates::default();
        let mut random = fastrand::Rng::with_seed(1);
        for client in 0..200 {
            let requests = random.u32(1..100);
            let rates = [rate(requests, random.u64(1..=60), requests * random.u32(1..=5))];
            let mut now = table.began;
            for _ in 0..random.usize(..300) {
                assert!(table.count(&rates, client, now).is_ok());
                now += Duration::from_nanos(rates[0].interval).mul_f64(1.001 + random.f64());
            }
            assert_eq!(admitted(&table, &rates, client, now), rates[0].limit.burst as usize);
        }
    }

    #[test]
    fn a_flood_gets_its_burst_and_then_its_rate() {
        let table = Rates::default();
        let rates = [rate(10, 1, 50)];
        let each_second = (0..4).map(|second| admitted(&table, &rates, 1, table.began + Duration::from_secs(second)));
        assert_eq!(Vec::from_iter(each_second), [50, 10, 10, 10]);
    }

    #[test]
    fn a_request_that_one_limit_refuses_counts_for_no_other() {
        let table = Rates::default();
        assert_eq!(admitted(&table, &[rate(100, 3600, 100), rate(2, 3600, 10)], 1, table.began), 10);
        assert_eq!(admitted(&table, &[rate(100, 3600, 100)], 1, table.began), 90);
    }

    #[test]
    fn a_full_table_refuses_no_new_client_and_remembers_who_floods() {
        let table = Rates::default();
        let rates = [rate(1, 3600, 3)];
        assert_eq!(admitted(&table, &rates, 0, table.began), 3);
        for client in 1..=2 * (SETS * BUCKETS_PER_SET) as u128 {
            assert!(table.count(&rates, client, table.began).is_ok());
        }
        assert_eq!(admitted(&table, &rates, 0, table.began), 0);
    }
}
