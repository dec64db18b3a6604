//! Request rates per client: a leaky bucket each, as in nginx's `limit_req`.
//!
//! All routes share one table of fixed size, so that neither strangers nor routes make it grow.

use parking_lot::Mutex;
use routes::guards::RateLimit;
use std::hash::{BuildHasher, Hash, RandomState};
use std::net::IpAddr;
use std::sync::OnceLock;
use std::time::Instant;

/// 131,072 buckets in 2 MiB.
const SETS: usize = 16_384;
const BUCKETS_PER_SET: usize = 8;

/// One client is an IPv4 address or an IPv6 /64, which a host commonly has to itself.
pub(crate) fn client_key(client: IpAddr) -> u128 {
    match client {
        IpAddr::V4(address) => address.to_bits().into(),
        IpAddr::V6(address) => address.to_bits() & !u128::from(u64::MAX),
    }
}

#[derive(Clone, Copy, Default)]
struct Bucket {
    /// A hash of the limit and the client.
    key: u64,
    /// When it will be empty, in nanoseconds since [`Rates::began`].
    empty_at: u64,
}

type Set = Mutex<[Bucket; BUCKETS_PER_SET]>;

pub(crate) struct Rates {
    began: Instant,
    /// Keyed, so that a client cannot choose whose bucket it displaces.
    hasher: RandomState,
    /// Allocated at the first request that has a limit.
    sets: OnceLock<Box<[Set]>>,
}

/// A limit, and which requests count together for it.
pub(crate) struct Rate {
    pub(crate) limit: RateLimit,
    scope: u64,
    /// The nanoseconds in which one request drains.
    interval: u64,
}

impl Rate {
    /// Equal limits of equal `scope` share their buckets, also across changes of the routes.
    pub(super) fn new(limit: RateLimit, scope: impl Hash) -> Rate {
        let scope = foldhash::quality::FixedState::default().hash_one((limit, scope));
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
    /// Counts a request, or returns the limit that it exceeds. A refused request does not count,
    /// so a flood does not prolong its own refusal.
    pub(crate) fn count<'r>(&self, rates: &'r [Rate], client: u128, now: Instant) -> Result<(), &'r Rate> {
        let now = now.saturating_duration_since(self.began).as_nanos() as u64;
        for (index, rate) in rates.iter().enumerate() {
            let capacity = rate.interval.saturating_mul(rate.limit.burst.into());
            let fits = self.with_bucket(rate, client, |empty_at| {
                let after = (*empty_at).max(now).saturating_add(rate.interval);
                let fits = after - now <= capacity;
                if fits {
                    *empty_at = after;
                }
                fits
            });
            if !fits {
                for counted in &rates[..index] {
                    self.with_bucket(counted, client, |empty_at| *empty_at = empty_at.saturating_sub(counted.interval));
                }
                return Err(rate);
            }
        }
        Ok(())
    }

    /// A new client replaces the bucket that is nearest to empty, so a full table refuses nobody wrongly.
    fn with_bucket<T>(&self, rate: &Rate, client: u128, change: impl FnOnce(&mut u64) -> T) -> T {
        let key = self.hasher.hash_one((rate.scope, client));
        let sets = self.sets.get_or_init(|| (0..SETS).map(|_| Set::default()).collect());
        let mut set = sets[key as usize % SETS].lock();
        let index = set.iter().position(|bucket| bucket.key == key).unwrap_or_else(|| {
            let emptiest = (0..BUCKETS_PER_SET).min_by_key(|index| set[*index].empty_at).unwrap_or_default();
            set[emptiest] = Bucket { key, empty_at: 0 };
            emptiest
        });
        change(&mut set[index].empty_at)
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
