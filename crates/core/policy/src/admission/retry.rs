//! The retry rule for a request that got no response, in both proxies and both HTTP versions.
//!
//! - A buffered request is retried on proof that the upstream did not read it.
//! - An idempotent request is also retried once without proof, on a new connection.
//! - Nothing else is retried. A response is final, whatever its status, and so is a timeout.

use model::compat::Compat;

/// Why sending a request twice may be harmless.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Idempotence {
    None,
    /// The request has an `Idempotency-Key` header.
    Key,
    /// The request's method is idempotent.
    Method,
}

/// When a request may be sent again although the upstream may have read it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Repeat {
    Never,
    /// Once, if the connection that failed was a reused one. This is the condition in Go, and so in Knative.
    AfterReuse,
    Once,
}

impl Repeat {
    /// Returns the rule for a request in the given mode.
    pub fn of(idempotence: Idempotence, has_body: bool, compat: Compat) -> Repeat {
        match (compat, idempotence) {
            (Compat::Better, Idempotence::Method) => Repeat::Once,
            // The app may ignore the key, so the key does not cover a POST that carries data.
            (Compat::Better, Idempotence::Key) if !has_body => Repeat::Once,
            (Compat::Strict, Idempotence::Method | Idempotence::Key) if !has_body => Repeat::AfterReuse,
            _ => Repeat::Never,
        }
    }
}

/// How an attempt ended without a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failure {
    /// There is proof that the upstream did not read the request.
    Unread,
    /// The connection closed, and the upstream may have read the request.
    Dropped { was_reused: bool },
}

/// The failed attempts of one request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Attempts {
    /// The number of attempts that the upstream may have read.
    dropped: u8,
}

impl Attempts {
    /// Records a failed attempt, and returns whether another may follow. Unread attempts are not limited here.
    ///
    /// `is_buffered` means that the whole body can be sent again.
    pub fn may_retry(&mut self, failure: Failure, repeat: Repeat, is_buffered: bool) -> bool {
        let was_reused = match failure {
            Failure::Unread => return is_buffered,
            Failure::Dropped { was_reused } => was_reused,
        };
        self.dropped = self.dropped.saturating_add(1);
        let may_repeat = match repeat {
            Repeat::Never => false,
            Repeat::AfterReuse => was_reused,
            Repeat::Once => true,
        };
        let is_first_drop = self.dropped == 1;
        is_buffered && may_repeat && is_first_drop
    }

    /// Returns whether an upstream may have read the request. The next attempt then needs a new connection, because
    /// the pool's other connections may be as stale as the one that failed.
    pub fn may_have_been_read(self) -> bool {
        self.dropped > 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FAILURES: [Failure; 3] =
        [Failure::Unread, Failure::Dropped { was_reused: true }, Failure::Dropped { was_reused: false }];

    /// How often an upstream may have read a request whose attempts fail in this order.
    fn deliveries(repeat: Repeat, is_buffered: bool, failures: &[Failure]) -> usize {
        let mut attempts = Attempts::default();
        let retries = failures.iter().take_while(|failure| attempts.may_retry(**failure, repeat, is_buffered)).count();
        failures.iter().take(retries + 1).filter(|failure| **failure != Failure::Unread).count()
    }

    #[test]
    fn no_order_of_failures_delivers_a_request_more_often_than_it_may_be() {
        let orders = (0..3_usize.pow(5)).map(|order| [1, 3, 9, 27, 81].map(|place| FAILURES[order / place % 3]));
        let most = |repeat, is_buffered| orders.clone().map(|order| deliveries(repeat, is_buffered, &order)).max();
        assert_eq!(most(Repeat::Never, true), Some(1));
        assert_eq!(most(Repeat::AfterReuse, true), Some(2));
        assert_eq!(most(Repeat::Once, true), Some(2));
        assert_eq!(most(Repeat::Once, false), Some(1));
    }

    #[test]
    fn proof_allows_any_buffered_request_and_uses_up_nothing() {
        let mut attempts = Attempts::default();
        assert!(attempts.may_retry(Failure::Unread, Repeat::Never, true));
        assert!(!attempts.may_retry(Failure::Unread, Repeat::Once, false));
        assert!(!attempts.may_have_been_read());
        assert!(attempts.may_retry(Failure::Dropped { was_reused: false }, Repeat::Once, true));
        assert!(attempts.may_have_been_read());
    }

    #[test]
    fn strict_mode_repeats_only_an_idempotent_request_without_a_body_on_a_reused_connection() {
        assert_eq!(Repeat::of(Idempotence::Method, false, Compat::Strict), Repeat::AfterReuse);
        assert_eq!(Repeat::of(Idempotence::Method, true, Compat::Strict), Repeat::Never);
        assert_eq!(Repeat::of(Idempotence::None, false, Compat::Strict), Repeat::Never);
        assert_eq!(deliveries(Repeat::AfterReuse, true, &[FAILURES[2]; 2]), 1);
    }

    #[test]
    fn a_key_covers_only_a_request_without_a_body() {
        assert_eq!(Repeat::of(Idempotence::Key, false, Compat::Better), Repeat::Once);
        assert_eq!(Repeat::of(Idempotence::Key, true, Compat::Better), Repeat::Never);
        assert_eq!(Repeat::of(Idempotence::Method, true, Compat::Better), Repeat::Once);
    }
}
