//! The rules of a bucket's Lease. They are client-go's, so that Knative's replicas and ours can
//! compete for one Lease during a rollout.

use std::time::Duration;

/// A Lease as one replica sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Observed<'a> {
    /// `holderIdentity`; empty once released.
    pub holder: &'a str,
    /// `leaseDurationSeconds`.
    pub duration: Duration,
    /// Time since the last renewal was seen. It is measured locally, because clocks differ.
    pub unchanged_for: Duration,
}

/// What a replica does about a Lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Claim {
    /// It is free or has expired.
    Acquire,
    /// This replica holds it.
    Renew,
    /// Another replica holds it for this long, unless it renews it.
    Wait(Duration),
}

/// The next step of the replica `identity`.
pub fn claim(lease: &Observed<'_>, identity: &str) -> Claim {
    let remaining = lease.duration.saturating_sub(lease.unchanged_for);
    if lease.holder == identity {
        Claim::Renew
    } else if lease.holder.is_empty() || remaining.is_zero() {
        Claim::Acquire
    } else {
        Claim::Wait(remaining)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_replicas_lease_is_taken_only_when_released_or_expired() {
        let seconds = Duration::from_secs;
        for (holder, unchanged, expected) in [
            ("a_10.0.0.1", 99, Claim::Renew),
            ("b_10.0.0.2", 45, Claim::Wait(seconds(15))),
            ("b_10.0.0.2", 60, Claim::Acquire),
            ("", 0, Claim::Acquire),
        ] {
            let lease = Observed { holder, duration: seconds(60), unchanged_for: seconds(unchanged) };
            assert_eq!(claim(&lease, "a_10.0.0.1"), expected, "{lease:?}");
        }
    }
}
