//! The busy lease, by which an app reports background work.
//!
//! Without a lease, an app that responds first and works afterwards looks idle and is scaled down. The
//! pod's one lease counts as a request in progress and delays a drain, but takes no slot. Each
//! renewal replaces its expiry. Strict mode has no leases.

use crate::sidecar::Sidecar;
use http_proxy::message::fields::Fields;
use http_proxy::message::headers::LEASE;
use http_proxy::message::name::Name;
use model::duration;
use std::time::Duration;

/// The longest duration of a lease. The limit ensures that a dead app's lease expires.
pub(crate) const LEASE_MAX: Duration = Duration::from_secs(3600);

/// Parses the duration of a lease. A duration of zero ends the lease.
///
/// # Errors
/// Fails if the text is not a duration, or exceeds [`LEASE_MAX`].
pub(crate) fn parse_duration(text: &str) -> Result<Duration, String> {
    let requested = duration::parse(text)?;
    if requested > LEASE_MAX {
        let longest = duration::text(LEASE_MAX);
        return Err(format!("`{text}` is more than {longest}, which is the most at a time; it can be renewed"));
    }
    Ok(requested)
}

/// Applies and removes the lease header of an app's response.
pub(crate) fn take_from_response(sidecar: &Sidecar, headers: &mut Fields) {
    let lease = parse_duration(&String::from_utf8_lossy(headers.get(Name::Lease).unwrap_or_default()));
    headers.remove(Name::Lease);
    match lease {
        Ok(duration) => sidecar.set_lease(duration),
        Err(fault) => {
            // Only the first invalid lease is logged, because every response is likely to repeat it.
            let is_first = sidecar.invalid_lease_logged.set(()).is_ok();
            if is_first {
                tracing::warn!(fault, "the app sent an invalid lease; further ones are not logged ({LEASE})");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lease_is_at_most_an_hour_and_invalid_values_are_rejected() {
        assert_eq!(parse_duration("10m"), Ok(Duration::from_secs(600)));
        assert_eq!((parse_duration("1h"), parse_duration("0")), (Ok(LEASE_MAX), Ok(Duration::ZERO)));
        for wrong in ["", "10", "-5s", "soon", "61m", "3600001ms"] {
            assert!(parse_duration(wrong).unwrap_err().contains(wrong), "{wrong}");
        }
        assert!(parse_duration("61m").unwrap_err().contains("more than 1h0m0s"));
    }
}
