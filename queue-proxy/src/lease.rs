//! The busy lease, by which an app reports background work.
//!
//! Without it, an app that responds first and works afterwards looks idle and is scaled down. The
//! pod's one lease counts as a request in progress and delays a drain, but takes no slot. Each
//! renewal replaces its expiry. Strict mode has no leases.

use crate::sidecar::Sidecar;
use http::HeaderMap;
use http_proxy::message::headers::LEASE;
use model::duration;
use std::time::Duration;

/// The longest lease, so that a dead app's lease expires.
pub(crate) const LEASE_MAX: Duration = Duration::from_secs(3600);

/// Reads the length of a lease; zero ends it.
///
/// # Errors
/// If the text is not a duration, or exceeds [`LEASE_MAX`].
pub(crate) fn span(text: &str) -> Result<Duration, String> {
    let span = duration::parse(text)?;
    if span > LEASE_MAX {
        let longest = duration::text(LEASE_MAX);
        return Err(format!("`{text}` is more than {longest}, which is the most at a time; it can be renewed"));
    }
    Ok(span)
}

/// Applies and removes the lease header of an app's response.
pub(crate) fn take_from_response(sidecar: &Sidecar, fields: &mut HeaderMap) {
    let Some(value) = fields.remove(LEASE) else { return };
    match span(&String::from_utf8_lossy(value.as_bytes())) {
        Ok(span) => sidecar.lease(span),
        // Log once, since every response is likely to repeat it.
        Err(fault) if sidecar.invalid_lease_logged.set(()).is_ok() => {
            tracing::warn!(fault, "the app sent an invalid lease; further ones are not logged ({LEASE})");
        }
        Err(_) => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lease_is_at_most_an_hour_and_invalid_values_are_rejected() {
        assert_eq!(span("10m"), Ok(Duration::from_secs(600)));
        assert_eq!((span("1h"), span("0")), (Ok(LEASE_MAX), Ok(Duration::ZERO)));
        for wrong in ["", "10", "-5s", "soon", "61m", "3600001ms"] {
            assert!(span(wrong).unwrap_err().contains(wrong), "{wrong}");
        }
        assert!(span("61m").unwrap_err().contains("more than 1h0m0s"));
    }
}
