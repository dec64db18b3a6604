//! A token bucket that limits one connection's message rate.

use parking_lot::Mutex;
use std::time::Duration;
use tokio::time::Instant;

/// A rate limit that allows a burst of one second's tokens.
pub(crate) struct RateLimiter {
    per_second: f64,
    bucket: Mutex<Bucket>,
}

#[derive(Clone, Copy)]
struct Bucket {
    tokens: f64,
    refilled_at: Instant,
}

impl RateLimiter {
    /// Creates a limiter whose bucket is full.
    pub(crate) fn new(per_second: u32) -> RateLimiter {
        let per_second = f64::from(per_second.max(1));
        let bucket = Bucket { tokens: per_second, refilled_at: Instant::now() };
        RateLimiter { per_second, bucket: Mutex::new(bucket) }
    }

    /// Takes a token. Returns false if none is available.
    pub(crate) fn try_acquire(&self) -> bool {
        let mut bucket = self.bucket.lock();
        let now = Instant::now();
        let refill = (now - bucket.refilled_at).as_secs_f64() * self.per_second;
        bucket.tokens = (bucket.tokens + refill).min(self.per_second);
        bucket.refilled_at = now;
        let has_token = bucket.tokens >= 1.0;
        if has_token {
            bucket.tokens -= 1.0;
        }
        has_token
    }

    /// Returns the time until a token is available.
    pub(crate) fn time_until_token(&self) -> Duration {
        let bucket = *self.bucket.lock();
        let tokens = bucket.tokens + bucket.refilled_at.elapsed().as_secs_f64() * self.per_second;
        let seconds = (1.0 - tokens) / self.per_second;
        Duration::from_secs_f64(seconds.max(0.0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_burst_is_allowed_and_tokens_refill_at_the_rate() {
        let rate = RateLimiter::new(10);
        assert_eq!(rate.time_until_token(), Duration::ZERO);
        assert_eq!((0..20).filter(|_| rate.try_acquire()).count(), 10);
        assert_eq!(rate.time_until_token(), Duration::from_millis(100));
        tokio::time::advance(Duration::from_millis(350)).await;
        assert_eq!((0..20).filter(|_| rate.try_acquire()).count(), 3);
        tokio::time::advance(Duration::from_secs(60)).await;
        assert_eq!((0..20).filter(|_| rate.try_acquire()).count(), 10);
    }
}
