//! The recorded form of a pod's count of responses, and of what has been learned from them.

use super::number::Number;
use super::ranges::{candidates, second};
use model::moment::Moment;
use model::service::ServiceSpec;
use policy::scaling::capacity::{Capacity, Learned, Responses, Second, WINDOW_MAX};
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

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct RecordedCapacity {
    /// The fields of each [`Second`], in order.
    seconds: Vec<(i64, u32, u32, RecordedResponses)>,
    evaluated: i64,
    last_arrival: i64,
    best: Number,
    record: (Number, u32),
    learned: Option<(Number, u32)>,
    needed: Vec<(i64, i32)>,
    /// Release 0.4.0 did not record the next three.
    #[serde(default)]
    overloaded: u32,
    #[serde(default)]
    has_slowed: bool,
    #[serde(default)]
    response_times: u64,
}

impl RecordedCapacity {
    pub(super) fn of(capacity: &Capacity) -> RecordedCapacity {
        let Capacity { seconds, evaluated, last_arrival, best, record, has_slowed, learned, needed, response_times } =
            capacity;
        RecordedCapacity {
            seconds: seconds.iter().map(|it| (it.at, it.ready, it.reports, it.sum.into())).collect(),
            evaluated: *evaluated,
            last_arrival: *last_arrival,
            best: Number(*best),
            record: (Number(record.rate), record.pods),
            learned: learned.map(|learned| (Number(learned.rate), learned.max_pods)),
            needed: needed.values(),
            overloaded: learned.map_or(0, |learned| learned.overloaded),
            has_slowed: *has_slowed,
            response_times: *response_times,
        }
    }

    pub(super) fn capacity(self, spec: &ServiceSpec) -> Result<Capacity, String> {
        if self.seconds.len() as i64 > WINDOW_MAX + 1 {
            return Err(format!("`seconds`: too many entries ({})", self.seconds.len()));
        }
        let checked = |(at, ready, reports, sum): (i64, u32, u32, RecordedResponses)| {
            Ok(Second { at: second("seconds", at)?, ready, reports, sum: sum.into() })
        };
        Ok(Capacity {
            seconds: self.seconds.into_iter().map(checked).collect::<Result<_, String>>()?,
            evaluated: second("evaluated", self.evaluated)?,
            last_arrival: second("last_arrival", self.last_arrival)?,
            best: self.best.0,
            record: policy::scaling::capacity::RecordRate { rate: self.record.0.0, pods: self.record.1 },
            has_slowed: self.has_slowed,
            learned: self.learned.map(|(rate, max_pods)| Learned {
                rate: rate.0,
                max_pods,
                overloaded: self.overloaded,
            }),
            needed: Capacity::new(spec, Moment::default()).needed.with_values(&candidates("needed", self.needed)?),
            response_times: self.response_times,
        })
    }
}
