//! Turns the pods that one load window needs into a pod count that the scaling rates allow.
//!
//! The arithmetic follows Knative's Go code, including its results for NaN and overflow.

use crate::scaling::limit::{LimitKind, Steps};
use model::compat::Compat;
use model::revision::ScaleSpec;

/// The range of pod counts that `max-scale-up-rate` and `max-scale-down-rate` allow.
pub(super) struct RateLimits {
    min_pods: f64,
    max_pods: f64,
}

/// The range of pod counts that sizing for a backlog allows. If the bounds conflict, `max` wins.
#[derive(Clone, Copy)]
pub(super) struct BacklogRange {
    pub(super) min: i32,
    pub(super) max: i32,
}

/// A pod count, and the limits that led to it.
pub(super) struct Limited {
    pub(super) pods: i32,
    pub(super) steps: Steps,
}

impl RateLimits {
    /// Computes the range from the current pods. Strict mode passes 0 for `starting`, because Knative limits
    /// scale-down by the ready pods alone, and so can remove all starting pods at once.
    pub(super) fn new(spec: &ScaleSpec, ready: u32, starting: u32) -> RateLimits {
        let max_pods = (spec.max_scale_up_rate * f64::from(ready.max(1))).ceil();
        if !spec.reachable {
            // An unreachable revision gets no traffic, so it may scale down at once.
            return RateLimits { min_pods: 0.0, max_pods };
        }
        let existing = ready.saturating_add(starting);
        let min_pods = (f64::from(existing.max(1)) / spec.max_scale_down_rate).floor();
        RateLimits { min_pods: min_or_nan(min_pods, max_pods), max_pods }
    }

    /// Applies the backlog's range, the rates and `activation-scale` to the pods that a window needs, in that order.
    pub(super) fn apply(
        &self,
        needed: f64,
        backlog: Option<BacklogRange>,
        spec: &ScaleSpec,
        compat: Compat,
    ) -> Limited {
        let mut steps = Steps::new();
        let mut desired = needed;
        if let Some(backlog) = backlog {
            let unbounded = truncate_saturating(needed);
            let bounded = unbounded.max(backlog.min).min(backlog.max);
            steps.change(LimitKind::StartingPods, unbounded, bounded);
            desired = f64::from(bounded);
        }

        let within_rates = min_or_nan(max_or_nan(desired, self.min_pods), self.max_pods);
        let mut pods = truncate(within_rates, compat);
        if desired < self.min_pods {
            steps.change(LimitKind::RateDown, truncate_saturating(desired), pods);
        } else if desired > self.max_pods {
            steps.change(LimitKind::RateUp, truncate_saturating(desired), pods);
        }

        let has_load = desired > 0.0;
        if has_load && spec.activation_scale > 1 && spec.activation_scale > pods {
            pods = steps.change(LimitKind::ActivationScale, pods, spec.activation_scale);
        }
        Limited { pods, steps }
    }
}

/// Like [`f64::max`], but propagates NaN as Go does.
fn max_or_nan(a: f64, b: f64) -> f64 {
    if a.is_nan() || b.is_nan() { f64::NAN } else { a.max(b) }
}

/// Like [`f64::min`], but propagates NaN as Go does.
fn min_or_nan(a: f64, b: f64) -> f64 {
    if a.is_nan() || b.is_nan() { f64::NAN } else { a.min(b) }
}

/// Like [`truncate`], but saturates in either mode.
fn truncate_saturating(number: f64) -> i32 {
    truncate(number, Compat::Better)
}

/// Truncates to `i32`. NaN becomes `i32::MIN`, which later means "unknown". Overflow saturates,
/// except in strict mode, where it gives `i32::MIN` as recorded from Knative.
pub(super) fn truncate(number: f64, compat: Compat) -> i32 {
    // The bounds are `i32::MIN - 1` and `i32::MAX + 1`, which `f64` represents exactly.
    let fits = number > -2_147_483_649.0 && number < 2_147_483_648.0;
    if number.is_nan() || (compat == Compat::Strict && !fits) { i32::MIN } else { number as i32 }
}
