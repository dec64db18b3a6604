//! Where a ScaledService stands between its adoption and its hand-back. No I/O.
//!
//! The phase is not stored. Each pass derives it, so a new leader goes on where the last one has stopped.

use super::finalizer::has_finalizer;
use kube_api::resource::Invalid;
use kube_api::resource::condition::Reason;
use kube_api::resource::spec::ScaledService;
use kube_api::resource::status::{Binding, Route, Status};
use kube_checks::resolution::{Resolution, Resolved};
use kube_watch::cluster::scaled::Scaled;

pub(super) enum Phase<'a> {
    /// The stored binding or the finalizer must change. Until they have, nothing is taken over or scaled, so no object
    /// of the user's changes before the finalizer and the original replicas are stored.
    Changing(Change<'a>),
    /// The stored binding stays. That includes a refused spec, so that a bad edit leaves the service running.
    Steady(Steady<'a>),
}

/// The phases of a handover.
pub(super) enum Change<'a> {
    /// The spec is valid, and the object lacks our finalizer.
    AddingFinalizer(&'a Resolved),
    /// The spec is valid, and no binding is stored.
    Binding(&'a Resolved),
    /// The spec is valid, and resolves to another binding or other routes than the stored ones.
    Rebinding { old: &'a Binding, new: &'a Resolved },
    /// The spec is refused, and the bound workload has been created anew with another selector.
    FollowingSelector { old: &'a Binding, selector: &'a str },
    /// This binding must end.
    HandingBack(&'a Binding),
    /// No binding is stored, and the finalizer must go.
    RemovingFinalizer,
    /// The object is being deleted, and no longer waits for us.
    Released,
}

/// The phases that follow from the status alone.
#[derive(Clone, Copy)]
pub(super) enum Steady<'a> {
    /// No binding is stored.
    NotAdopted,
    /// The binding has no Service, so only the replicas are written.
    Worker,
    /// The Service of this route does not depend on our slices alone yet, or not for long enough.
    TakingOver(&'a Route),
    /// Our slices decide where the Service leads.
    Routed,
}

impl<'a> Phase<'a> {
    pub(super) fn of(object: &ScaledService, scaled: &'a Scaled, resolution: &'a Resolution) -> Phase<'a> {
        let change = match resolution {
            Resolution::Valid(new) => adoption(object, &scaled.status, new),
            Resolution::Refused(_) | Resolution::Deleting => {
                release(object, scaled, resolution.refusals()).or_else(|| new_selector(&scaled.status, resolution))
            }
        };
        match change {
            Some(change) => Phase::Changing(change),
            None => Phase::Steady(Steady::of(&scaled.status)),
        }
    }
}

impl Steady<'_> {
    pub(super) fn of(status: &Status) -> Steady<'_> {
        let Some(binding) = &status.binding else { return Steady::NotAdopted };
        match (&binding.route, status.path) {
            (None, _) => Steady::Worker,
            (Some(route), None) => Steady::TakingOver(route),
            (Some(_), Some(_)) => Steady::Routed,
        }
    }
}

/// Returns the change that a valid spec needs, if any.
fn adoption<'a>(object: &ScaledService, stored: &'a Status, new: &'a Resolved) -> Option<Change<'a>> {
    if !has_finalizer(object) {
        return Some(Change::AddingFinalizer(new));
    }
    let Some(old) = &stored.binding else { return Some(Change::Binding(new)) };
    let is_stored = *old == new.binding && stored.additional_routes == new.additional_routes;
    if is_stored { None } else { Some(Change::Rebinding { old, new }) }
}

/// Returns the change that the ScaledService's deletion or one of the `refusals` needs, if any.
pub(super) fn release<'a>(object: &ScaledService, scaled: &'a Scaled, refusals: &[Invalid]) -> Option<Change<'a>> {
    let ends_binding = |refusal: &Invalid| matches!(refusal.reason, Reason::Uninstalling | Reason::SelectorMismatch);
    if !scaled.deleting && !refusals.iter().any(ends_binding) {
        return None;
    }
    if scaled.deleting && !has_finalizer(object) {
        return Some(Change::Released);
    }
    if let Some(binding) = &scaled.status.binding {
        return Some(Change::HandingBack(binding));
    }
    // The Services in `status.unbound` need the finalizer even without a binding.
    let has_spare_finalizer = has_finalizer(object) && scaled.status.unbound.is_none();
    (scaled.deleting || has_spare_finalizer).then_some(Change::RemovingFinalizer)
}

fn new_selector<'a>(stored: &'a Status, resolution: &'a Resolution) -> Option<Change<'a>> {
    let old = stored.binding.as_ref()?;
    let scale = resolution.refused_scale()?;
    let is_created_anew = scale.target == old.target && scale.selector != old.selector;
    is_created_anew.then_some(Change::FollowingSelector { old, selector: &scale.selector })
}
