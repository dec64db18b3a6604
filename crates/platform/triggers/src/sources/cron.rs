//! `cron`: a pod count between two cron expressions in a time zone.

use crate::fields::{Fields, invalid};
use crate::trigger::Invalid;
use cronexpr::Crontab;
use jiff::civil::DateTime;
use jiff::tz::{Offset, TimeZone};
use jiff::{SignedDuration, Timestamp};

const SECOND: SignedDuration = SignedDuration::from_secs(1);
/// Four years, so that 29 February is found.
const LOOK_BACK: SignedDuration = SignedDuration::from_hours(24 * 1461);

#[derive(Clone)]
pub(crate) struct Cron {
    pub(crate) window: Window,
    pub(crate) replicas: u32,
}

impl Cron {
    pub(crate) fn new(fields: Fields<'_>) -> Result<Cron, Invalid> {
        fields.allow(&["timezone", "start", "end", "desiredReplicas"], &[])?;
        let timezone = fields.required("timezone")?;
        let window = Window::new(fields.required("start")?, fields.required("end")?, timezone)?;
        let replicas = fields.count("desiredReplicas")?.filter(|&replicas| replicas > 0);
        let replicas = replicas.ok_or_else(|| invalid("desiredReplicas", "is required, and at least 1"))?;
        Ok(Cron { window, replicas })
    }
}

/// A recurring period of local time. It opens and closes on the minute.
#[derive(Clone, Debug)]
pub struct Window {
    /// Both expressions are in UTC and get local times, so that they never see a clock change. A start
    /// or end that the change skips then takes effect at the change, and is not lost for the day.
    start: Crontab,
    end: Crontab,
    zone: TimeZone,
    /// Whether it starts in every hour, and thus also in a repeated one.
    hourly: bool,
}

impl Window {
    /// Parses two cron expressions and a time zone.
    ///
    /// # Errors
    /// What is wrong with `start`, `end` or `timezone`.
    pub fn new(start: &str, end: &str, timezone: &str) -> Result<Window, Invalid> {
        let zone = TimeZone::get(timezone)
            .map_err(|_| invalid("timezone", "must be an IANA time zone such as Europe/Berlin or UTC"))?;
        let start = words("start", start)?;
        let end = words("end", end)?;
        if start == end {
            return Err(invalid("end", "must differ from `start`"));
        }
        let hourly = start[1] == "*";
        Ok(Window { start: crontab("start", &start)?, end: crontab("end", &end)?, zone, hourly })
    }

    /// The window is open when no end has come after its last start. KEDA asks whether the next end comes
    /// before the next start, which is wrong when the two name different days.
    pub fn contains(&self, now: Timestamp) -> bool {
        let Ok(local) = Offset::UTC.to_timestamp(self.local_time(now)) else { return false };
        let is_past =
            |crontab: &Crontab, after: Timestamp| crontab.find_next(after).is_ok_and(|next| next.timestamp() <= local);
        // The library only searches forwards, so this bisects for the second before the last start.
        let mut before = local - LOOK_BACK;
        let mut start = local;
        if !is_past(&self.start, before) {
            return false;
        }
        while start.duration_since(before) > SECOND {
            let middle = before + start.duration_since(before) / 2;
            *(if is_past(&self.start, middle) { &mut before } else { &mut start }) = middle;
        }
        !is_past(&self.end, start)
    }

    /// Stands still during a repeated hour, so that a window neither closes early nor opens twice.
    fn local_time(&self, now: Timestamp) -> DateTime {
        let local = self.zone.to_datetime(now);
        match self.zone.preceding(now + SECOND).next() {
            Some(change) if !self.hourly => local.max(self.zone.to_datetime(change.timestamp() - SECOND)),
            _ => local,
        }
    }
}

fn words(key: &str, expression: &str) -> Result<[String; 5], Invalid> {
    let words: Vec<_> = expression.split_whitespace().map(|word| word.to_uppercase().replace('?', "*")).collect();
    let [minute, hour, day, month, weekday] =
        words.try_into().map_err(|_| invalid(key, "must have five fields: minute, hour, day, month and weekday"))?;
    Ok([minute, hour, with_ranges(&day, 1, 31), month, with_ranges(&weekday, 0, 6)])
}

/// Gives each step its range. A day and a weekday that both have one are joined with OR, as in KEDA, and a
/// weekday's step ends on Saturday.
fn with_ranges(field: &str, first: u8, last: u8) -> String {
    let item = |item: &str| match item.split_once('/') {
        Some(("*", "1")) => "*".to_owned(),
        Some(("*", step)) => format!("{first}-{last}/{step}"),
        Some((from, step)) if !from.contains('-') => format!("{from}-{last}/{step}"),
        _ => item.to_owned(),
    };
    let field = field.replace("SUN/", "0/").replace("SUN-", "0-");
    field.split(',').map(item).collect::<Vec<_>>().join(",")
}

fn crontab(key: &str, words: &[String]) -> Result<Crontab, Invalid> {
    let crontab = cronexpr::parse_crontab(&format!("{} UTC", words.join(" ")))
        .map_err(|_| invalid(key, "must be a cron expression such as `30 8 * * MON-FRI`"))?;
    crontab.find_next(Timestamp::UNIX_EPOCH).map_err(|_| invalid(key, "names a date that does not exist"))?;
    Ok(crontab)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn window(zone: &str, start: &str, end: &str) -> Window {
        Window::new(start, end, zone).unwrap()
    }

    /// The minutes of the day after `from` at which the window opens (+) or closes (-), in local time.
    fn changes(zone: &str, start: &str, end: &str, from: &str) -> String {
        let window = window(zone, start, end);
        let from: Timestamp = from.parse().unwrap();
        let mut changes = Vec::new();
        for now in (0..24 * 6).map(|step| from + SignedDuration::from_mins(step * 10)) {
            let open = window.contains(now);
            if open != window.contains(now - SignedDuration::from_mins(10)) {
                assert_ne!(open, window.contains(now - SECOND), "the change at {now} is not on the minute");
                let time = now.to_zoned_datetime(window.zone.clone()).strftime("%H:%M%Z").to_string();
                changes.push(format!("{}{time}", if open { '+' } else { '-' }));
            }
        }
        changes.join(" ")
    }

    const BERLIN: &str = "Europe/Berlin";
    /// Noon before 02:00 becomes 03:00.
    const SPRING: &str = "2026-03-28T12:00+01:00";
    /// Noon before 03:00 becomes 02:00.
    const AUTUMN: &str = "2026-10-24T12:00+02:00";

    #[test]
    fn a_window_spans_midnight() {
        assert_eq!(changes("Asia/Kolkata", "0 22 * * *", "30 6 * * *", SPRING), "+22:00IST -06:30IST");
        assert_eq!(changes(BERLIN, "0 22 ? * sat", "0 1 ? * 0", SPRING), "+22:00CET -01:00CET");
        assert_eq!(changes(BERLIN, "0 22 * * 1-5", "0 1 * * 2-6", SPRING), "");
    }

    /// The days of March 2026, which begins on a Sunday, on which the window is open at this hour.
    fn days(start: &str, end: &str, hour: i64) -> Vec<i64> {
        let window = window("UTC", start, end);
        let first = "2026-03-01T00:00Z".parse::<Timestamp>().unwrap();
        (1..=14).filter(|day| window.contains(first + SignedDuration::from_hours((day - 1) * 24 + hour))).collect()
    }

    #[test]
    fn a_window_lasts_from_a_start_to_the_next_end() {
        assert_eq!(days("30 6 * * 1-5", "10 22 * * *", 12), [2, 3, 4, 5, 6, 9, 10, 11, 12, 13]);
        assert_eq!(days("30 6 * * 1-5", "10 22 * * *", 23), [0; 0]);
        assert_eq!(days("0 8 * * *", "0 18 * * FRI", 7), [1, 2, 3, 4, 5, 6, 8, 9, 10, 11, 12, 13]);
        assert_eq!(days("0 18 * * 5", "0 6 * * 1", 12), [1, 7, 8, 14]);
        assert_eq!(days("0 0 * * 1-5", "0 0 * * *", 0), [2, 3, 4, 5, 6, 9, 10, 11, 12, 13]);
        assert_eq!(days("0 0 29 2 *", "0 0 3 3 *", 12), [0; 0]);
        assert_eq!(days("0 0 1 11 *", "0 0 3 3 *", 12), [1, 2]);
    }

    #[test]
    fn steps_mean_what_they_mean_in_keda() {
        let open = |fields: &str| days(&format!("0 0 {fields}"), "59 23 * * *", 12);
        assert_eq!(open("*/5 * 1"), [1, 2, 6, 9, 11]);
        assert_eq!(open("4 * */3"), [1, 4, 7, 8, 11, 14]);
        assert_eq!(open("*/1 * 1"), [2, 9]);
        assert_eq!(open("* * 1/2"), [2, 4, 6, 9, 11, 13]);
        assert_eq!(open("* * mon/2"), [2, 4, 6, 9, 11, 13]);
        assert_eq!(open("* * sun-tue"), [1, 2, 3, 8, 9, 10]);
        assert_eq!(open("* * 0-4/2"), [1, 3, 5, 8, 10, 12]);
    }

    #[test]
    fn a_skipped_start_or_end_takes_effect_at_the_clock_change() {
        assert_eq!(changes(BERLIN, "0 22 * * *", "0 6 * * *", SPRING), "+22:00CET -06:00CEST");
        assert_eq!(changes(BERLIN, "30 2 * * *", "0 6 * * *", SPRING), "+03:00CEST -06:00CEST");
        assert_eq!(changes(BERLIN, "0 22 * * *", "30 2 * * *", SPRING), "+22:00CET -03:00CEST");
        // In Santiago the skipped hour is the first of the day.
        let santiago = changes("America/Santiago", "0 0 * * *", "0 6 * * *", "2026-09-05T12:00-04:00");
        assert_eq!(santiago, "+01:00-03 -06:00-03");
    }

    #[test]
    fn a_repeated_start_or_end_takes_effect_once() {
        assert_eq!(changes(BERLIN, "0 22 * * *", "0 6 * * *", AUTUMN), "+22:00CEST -06:00CET");
        assert_eq!(changes(BERLIN, "30 2 * * *", "0 6 * * *", AUTUMN), "+02:30CEST -06:00CET");
        assert_eq!(changes(BERLIN, "0 22 * * *", "30 2 * * *", AUTUMN), "+22:00CEST -02:30CEST");
        assert_eq!(changes(BERLIN, "0 22 * * *", "0 3 * * *", AUTUMN), "+22:00CEST -03:00CET");
    }

    #[test]
    fn an_hourly_window_also_opens_in_the_repeated_hour() {
        let changes = changes(BERLIN, "10 * * * *", "20 * * * *", AUTUMN);
        assert!(changes.contains("+02:10CEST -02:20CEST +02:10CET -02:20CET +03:10CET"), "{changes}");
    }
}
