//! Finds the constant load, and its duration, that would change a revision's pod count.

pub use crate::scaling::forecast::{Beat, Change, Edge, Forecast, When};

use super::types::RevisionSpec;
use crate::load::collect::Collection;
use crate::overload::Overload;
use crate::scaling::backlog::Backlog;
use crate::scaling::decider::Status;
use crate::scaling::forecast as current;
use crate::scaling::scale::Memory;
use crate::scaling::zero::ZeroState;
use model::compat::Compat;
use model::moment::Moment;

/// A copy of a revision's scaler state, from which a forecast starts.
#[derive(Clone, Debug)]
pub struct Course<'a> {
    /// The revision's settings.
    pub spec: &'a RevisionSpec,
    /// The compatibility mode.
    pub compat: Compat,
    /// The load windows.
    pub collection: Collection,
    /// The storage for the backlog state. The overload detector itself is not used.
    pub overload: Overload,
    /// Total concurrency limit of the ready pods. The forecast does not read it.
    pub slots: f64,
    /// Panic, scale-down delay and hysteresis state.
    pub memory: Memory,
    /// The last decision.
    pub status: Status,
    /// The scale-to-zero state machine.
    pub zero: ZeroState,
    /// The pod count of the last order.
    pub ordered: u32,
    /// Pods that take new requests.
    pub ready: u32,
    /// Pods that are starting.
    pub starting: u32,
    /// Whether any pod exists, including terminating ones.
    pub pods: bool,
    /// When the activator entered the request path, if it is in it.
    pub in_path_since: Option<Moment>,
}

/// Looks ahead from `now`. `floor` returns the scheduled minimum at a time.
pub fn forecast<F>(course: &Course<'_>, beat: Beat, floor: F, now: Moment) -> Forecast
where
    F: FnMut(Moment) -> Option<i32> + Clone,
{
    let backlog = match course.overload.backlog.as_deref() {
        Some(backlog) => backlog.clone(),
        None => Backlog::new(&course.spec.windows),
    };
    let course = current::Course {
        spec: &course.spec.into(),
        compat: course.compat,
        collection: course.collection.clone(),
        backlog,
        memory: course.memory.clone(),
        status: course.status,
        zero: course.zero,
        own_order: course.ordered,
        ready: course.ready,
        starting: course.starting,
        pods: course.pods,
        in_path_since: course.in_path_since,
    };
    current::forecast(&course, beat, floor, now)
}
