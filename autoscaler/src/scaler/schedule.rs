//! Scheduled minimum scale: a pod count between two cron expressions in a time zone. The decision
//! sees only the resulting minimum.

use jiff::Timestamp;
use model::moment::Moment;
use model::revision::RevisionId;
use serde::{Deserialize, Serialize};
use std::path::Path;
use std::sync::Arc;
use triggers::{Invalid, Window};

const SCHEDULES_MAX: usize = 10_000;
const MIB_MAX: u64 = 4;

/// A minimum pod count that applies during recurring periods.
#[derive(Clone, Debug)]
pub struct Schedule {
    pub(crate) revision: RevisionId,
    window: Window,
    pods: i32,
    /// The schedule as it was written, for recordings.
    entry: Arc<Entry>,
    /// A minute since the epoch, and whether the window is open in it. This saves a search for every decision.
    cached: Option<(i64, bool)>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    schedules: Vec<Entry>,
}

/// A schedule's JSON form.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Entry {
    revision: String,
    from: String,
    to: String,
    zone: String,
    pods: u32,
}

impl Schedule {
    /// Parses two five-field cron expressions in the named time zone.
    ///
    /// # Errors
    /// A message that names the invalid argument.
    pub fn new(revision: RevisionId, from: &str, to: &str, zone: &str, pods: u32) -> Result<Schedule, String> {
        let entry = Entry {
            revision: revision.to_string(),
            from: from.to_owned(),
            to: to.to_owned(),
            zone: zone.to_owned(),
            pods,
        };
        let pods = i32::try_from(pods).map_err(|_| format!("{pods} pods are too many"))?;
        let window = Window::new(from, to, zone).map_err(|Invalid { field, problem }| match field.as_str() {
            "metadata.start" => format!("`from: {from}` {problem}"),
            "metadata.end" => format!("`to: {to}` {}", problem.replace("`start`", "`from`")),
            _ => format!("`zone: {zone}` {problem}"),
        })?;
        Ok(Schedule { revision, window, pods, entry: entry.into(), cached: None })
    }

    /// Returns the minimum pod count, if the schedule is active at `now`.
    pub(crate) fn floor(&mut self, now: Moment) -> Option<i32> {
        let minute = now.unix_seconds().div_euclid(60);
        let is_open = match self.cached {
            Some((cached, is_open)) if cached == minute => is_open,
            _ => Timestamp::from_second(minute * 60).is_ok_and(|now| self.window.contains(now)),
        };
        self.cached = Some((minute, is_open));
        is_open.then_some(self.pods)
    }
}

/// Reads a file of schedules (JSON).
///
/// # Errors
/// If the file cannot be read or a schedule is invalid.
pub fn read(path: &Path) -> Result<Vec<Schedule>, String> {
    input::read_text(path, MIB_MAX).and_then(|text| parse(&text)).map_err(|why| format!("{}: {why}", path.display()))
}

fn parse(json: &str) -> Result<Vec<Schedule>, String> {
    let File { schedules } = serde_json::from_str(json).map_err(|error| error.to_string())?;
    if schedules.len() > SCHEDULES_MAX {
        return Err(format!("there are more than {SCHEDULES_MAX} schedules"));
    }
    let mut parsed = Vec::new();
    for (index, entry) in schedules.iter().enumerate() {
        parsed.push(entry.schedule().map_err(|why| format!("schedules[{index}]: {why}"))?);
    }
    Ok(parsed)
}

impl Entry {
    pub(crate) fn schedule(&self) -> Result<Schedule, String> {
        let Entry { revision, from, to, zone, pods } = self;
        let (namespace, name) = revision
            .split_once('/')
            .ok_or_else(|| format!("`revision: {revision}` is not of the form namespace/name"))?;
        Schedule::new(RevisionId::new(namespace, name), from, to, zone, *pods)
    }
}

impl From<&Schedule> for Entry {
    fn from(schedule: &Schedule) -> Entry {
        (*schedule.entry).clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Parses Unix seconds.
    fn at(text: &str) -> Moment {
        Moment::from_unix_millis(text.parse::<i64>().unwrap() * 1000)
    }

    fn office() -> Schedule {
        let id = RevisionId::new("default", "shop");
        Schedule::new(id, "0 8 * * MON-FRI", "0 18 * * MON-FRI", "Europe/Berlin", 3).unwrap()
    }

    #[test]
    fn the_minimum_follows_the_time_zone_across_daylight_saving() {
        let mut office = office();
        // Friday 27 March 2026: winter time, 08:00 is 07:00 UTC.
        for (seconds, floor) in [
            ("1774594799", None),    // 06:59:59
            ("1774594800", Some(3)), // 07:00:00
            ("1774630799", Some(3)), // 16:59:59
            ("1774630800", None),    // 17:00:00
            ("1774684800", None),    // Saturday
            // Monday 30 March: summer time, 08:00 is 06:00 UTC.
            ("1774850399", None),
            ("1774850400", Some(3)),
        ] {
            assert_eq!(office.floor(at(seconds)), floor, "{seconds}");
        }
    }

    #[test]
    fn the_minimum_ends_at_the_first_end_after_a_start() {
        // Day 0 is a Thursday.
        for (from, to, days) in [
            ("0 8 * * MON", "0 18 * * *", &[4, 11][..]),
            ("0 8 * * MON-FRI", "0 18 * * *", &[0, 1, 4, 5, 6, 7, 8, 11]),
            ("0 8 3 * *", "0 18 * * SUN", &[2, 3]),
        ] {
            let mut schedule = Schedule::new(RevisionId::new("a", "b"), from, to, "UTC", 3).unwrap();
            let noon = |day: &i64| Moment::from_unix_millis((day * 24 + 12) * 3_600_000);
            assert_eq!(Vec::from_iter((0..12).filter(|day| schedule.floor(noon(day)).is_some())), days, "{from}");
        }
    }

    #[test]
    fn errors_name_the_schedules_index() {
        let with = |revision: &str, from: &str, zone: &str| {
            let entry =
                format!(r#"{{"revision":"{revision}","from":"{from}","to":"0 18 * * *","zone":"{zone}","pods":1}}"#);
            parse(&format!(r#"{{"schedules":[{entry}]}}"#))
        };
        assert!(with("a/b", "0 8 * * *", "UTC").is_ok());
        for bad in
            [with("b", "0 8 * * *", "UTC"), with("a/b", "0 25 * * *", "UTC"), with("a/b", "0 8 * * *", "Mars/Base")]
        {
            assert!(bad.unwrap_err().starts_with("schedules[0]: "));
        }
        assert!(parse("{}").is_err());
    }

    #[test]
    fn the_minimum_follows_a_clock_that_steps_back() {
        let mut schedule = Schedule::new(RevisionId::new("a", "b"), "0 8 * * *", "0 18 * * *", "UTC", 3).unwrap();
        let floors = [9, 7, 19, 17].map(|hour| schedule.floor(Moment::from_unix_millis(hour * 3_600_000)));
        assert_eq!(floors, [Some(3), None, None, Some(3)]);
    }
}
