//! The recorded form of a pod's count of responses, and of what has been learned from them.

use super::number::Number;
use super::ranges::{checked_candidates, checked_second};
use model::moment::Moment;
use model::service::ServiceSpec;
use policy::scaling::capacity::{Capacity, Learned, RecordRate, Responses, Second, WINDOW_MAX};
use serde::{Deserialize, Serialize};

/// The fields of [`Responses`], in order.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct RecordedResponses(u32, u32, u32, u32);

impl From<Responses> for RecordedResponses {
    fn from(Responses { arrived, responded, abandoned, quickest_micros }: Responses) -> RecordedResponses {
        RecordedResponses(arrived, responded, abandoned, quickest_micros)
    }
}

impl From<RecordedResponses> for Responses {
    fn from(RecordedResponses(arrived, responded, abandoned, quickest_micros): RecordedResponses) -> Responses {
        Responses { arrived, responded, abandoned, quickest_micros }
    }
}

/// The recorded form of [`Capacity`], which explains the fields. Times are Unix seconds.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct RecordedCapacity {
    /// The fields of each [`Second`], in order.
    seconds: Vec<(i64, u32, u32, RecordedResponses)>,
    evaluated: i64,
    last_arrival: i64,
    best: Number,
    /// The `rate` and the `pods` of [`RecordRate`].
    record: (Number, u32),
    /// The `rate` and the `max_pods` of [`Learned`].
    learned: Option<(Number, u32)>,
    needed: Vec<(i64, i32)>,
    /// The `pods_at_onset` of [`Learned`]. Recordings of release 0.4.0 lack this field and the next two.
    #[serde(default)]
    overloaded: u32,
    #[serde(default)]
    has_slowed: bool,
    #[serde(default)]
    response_times: u64,
}

impl RecordedCapacity {
    pub(super) fn of(capacity: &Capacity) -> RecordedCapacity {
        let Capacity {
            seconds,
            evaluated,
            last_arrival,
            best_rate_per_pod,
            record,
            has_slowed,
            learned,
            pods_needed,
            response_times,
        } = capacity;
        RecordedCapacity {
            seconds: seconds
                .iter()
                .map(|second| (second.at, second.ready, second.reports, second.sum.into()))
                .collect(),
            evaluated: *evaluated,
            last_arrival: *last_arrival,
            best: Number(*best_rate_per_pod),
            record: (Number(record.rate), record.pods),
            learned: learned.map(|learned| (Number(learned.rate), learned.max_pods)),
            needed: pods_needed.values(),
            overloaded: learned.map_or(0, |learned| learned.pods_at_onset),
            has_slowed: *has_slowed,
            response_times: *response_times,
        }
    }

    pub(super) fn capacity(self, spec: &ServiceSpec) -> Result<Capacity, String> {
        if self.seconds.len() as i64 > WINDOW_MAX + 1 {
            return Err(format!("`seconds`: too many entries ({})", self.seconds.len()));
        }
        let mut seconds = Vec::new();
        for (at, ready, reports, sum) in self.seconds {
            seconds.push(Second { at: checked_second("seconds", at)?, ready, reports, sum: sum.into() });
        }
        let (record_rate, record_pods) = self.record;
        let pods_at_onset = self.overloaded;
        // A new capacity supplies the length of the sliding window, which is not recorded.
        let empty = Capacity::new(spec, Moment::default());
        Ok(Capacity {
            seconds: seconds.into(),
            evaluated: checked_second("evaluated", self.evaluated)?,
            last_arrival: checked_second("last_arrival", self.last_arrival)?,
            best_rate_per_pod: self.best.get(),
            record: RecordRate { rate: record_rate.get(), pods: record_pods },
            has_slowed: self.has_slowed,
            learned: self.learned.map(|(rate, max_pods)| Learned { rate: rate.get(), max_pods, pods_at_onset }),
            pods_needed: empty.pods_needed.with_values(&checked_candidates("needed", self.needed)?),
            response_times: self.response_times,
        })
    }
}
