//! Times as Go writes them, in UTC: containers have no other zone.

use jiff::Timestamp;
use model::moment::Moment;
use std::fmt::Write;

fn timestamp(at: Moment) -> Timestamp {
    // Its range is wider than that of a `Moment`.
    Timestamp::from_nanosecond(at.unix_nanos().into()).unwrap_or_default()
}

/// `time.RFC3339`.
pub fn rfc3339(out: &mut String, at: Moment) {
    let _ = write!(out, "{:.0}", timestamp(at));
}

/// `time.RFC3339Nano`, which omits trailing zeros.
pub fn rfc3339_nanos(out: &mut String, at: Moment) {
    let _ = write!(out, "{}", timestamp(at));
}

/// `2006-01-02T15:04:05.000Z0700`, zap's ISO 8601.
pub fn iso8601(out: &mut String, at: Moment) {
    let _ = write!(out, "{:.3}", timestamp(at));
}

#[cfg(test)]
mod tests {
    use super::*;

    fn written(with: fn(&mut String, Moment), nanos: i64) -> String {
        let mut out = String::new();
        with(&mut out, Moment::from_unix_nanos(nanos));
        out
    }

    #[test]
    fn times_read_as_those_of_go() {
        let at = 1_796_012_389_063_448_390;
        assert_eq!(written(rfc3339_nanos, at), "2026-11-30T04:19:49.06344839Z");
        assert_eq!(written(rfc3339, at), "2026-11-30T04:19:49Z");
        assert_eq!(written(iso8601, at), "2026-11-30T04:19:49.063Z");
        assert_eq!(written(rfc3339_nanos, 0), "1970-01-01T00:00:00Z");
        assert_eq!(written(rfc3339, 951_782_400_000_000_000), "2000-02-29T00:00:00Z");
        assert_eq!(written(rfc3339, -1_000_000_000), "1969-12-31T23:59:59Z");
    }
}
