//! Finds the constant load, and its duration, that would change a revision's pod count.

pub use crate::scaling::forecast::{Beat, Change, Edge, Forecast, When};

use super::model::RevisionSpec;
use crate::collect::Collection;
use crate::compat::Compat;
use crate::decider::Status;
use crate::moment::Moment;
use crate::overload::Overload;
use crate::scale::Memory;
use crate::scaling::forecast as current;
use crate::zero::ZeroState;

/// A revision as it stands.
#[derive(Clone, Debug)]
pub struct Course<'a> {
    /// Its limits.
    pub spec: &'a RevisionSpec,
    /// Whose rules apply.
    pub compat: Compat,
    /// The windows.
    pub collection: Collection,
    /// Arrivals and queues.
    pub overload: Overload,
    /// Requests that the ready pods took at the last evaluation.
    pub slots: f64,
    /// Panic, the delay window, and what holds a number.
    pub memory: Memory,
    /// The last decision.
    pub status: Status,
    /// The way to zero and back.
    pub zero: ZeroState,
    /// Pods ordered last.
    pub ordered: u32,
    /// Pods that take new requests.
    pub ready: u32,
    /// Pods that start.
    pub starting: u32,
    /// True when there is any pod, also one that ends.
    pub pods: bool,
    /// Since when requests go through the activator; `None` = they don't.
    pub in_path_since: Option<Moment>,
}

/// Looks ahead from `now`. `floor` returns the scheduled minimum at a time.
pub fn forecast<F>(course: &Course<'_>, beat: Beat, floor: F, now: Moment) -> Forecast
where
    F: FnMut(Moment) -> Option<i32> + Clone,
{
    let course = current::Course {
        spec: &course.spec.into(),
        compat: course.compat,
        collection: course.collection.clone(),
        overload: course.overload.clone(),
        slots: course.slots,
        memory: course.memory.clone(),
        status: course.status,
        zero: course.zero.clone(),
        ordered: course.ordered,
        ready: course.ready,
        starting: course.starting,
        pods: course.pods,
        in_path_since: course.in_path_since,
    };
    current::forecast(&course, beat, floor, now)
}
