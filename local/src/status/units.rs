//! Times and sizes in the units that suit them.

use activator::traffic::Percentiles;

/// A measured time.
pub(super) fn span(seconds: f64) -> String {
    match seconds {
        s if s < 1.0 => format!("{:.0} ms", s * 1e3),
        s if s < 120.0 => format!("{s:.1} s"),
        s if s < 7200.0 => format!("{:.0} min", s / 60.0),
        s if s < 172_800.0 => format!("{:.1} h", s / 3600.0),
        s => format!("{:.1} days", s / 86400.0),
    }
}

/// A time that is known only to the second.
pub(super) fn rough_span(seconds: f64) -> String {
    if seconds < 120.0 { format!("{seconds:.0} s") } else { span(seconds) }
}

/// Load is reported once a second, so a more recent time is the present.
pub(super) fn ago(seconds: f64) -> String {
    if seconds < 1.5 { "now".to_owned() } else { format!("{} ago", rough_span(seconds)) }
}

pub(super) fn size(bytes: u64) -> String {
    match bytes as f64 / f64::from(1 << 20) {
        mib if mib < 10.0 => format!("{mib:.1} MiB"),
        mib if mib < 10_000.0 => format!("{mib:.0} MiB"),
        mib => format!("{:.1} GiB", mib / 1024.0),
    }
}

/// Such as `p50 1.2 ms, p95 30 ms, p99 2.1 s, of 500`.
pub(super) fn percentiles(of: &Percentiles) -> String {
    let time = |seconds: f64| if seconds < 0.01 { format!("{:.1} ms", seconds * 1e3) } else { span(seconds) };
    format!("p50 {}, p95 {}, p99 {}, of {}", time(of.p50_seconds), time(of.p95_seconds), time(of.p99_seconds), of.count)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_and_sizes_are_in_units_that_people_read() {
        let times = [0.0, 0.25, 59.94, 600.0, 7200.0, 259_200.0].map(span);
        assert_eq!(times, ["0 ms", "250 ms", "59.9 s", "10 min", "2.0 h", "3.0 days"]);
        assert_eq!([0.9, 12.4, 600.0].map(ago), ["now", "12 s ago", "10 min ago"]);
        assert_eq!([1 << 19, 45 << 20, 20 << 30].map(size), ["0.5 MiB", "45 MiB", "20.0 GiB"]);
    }
}
