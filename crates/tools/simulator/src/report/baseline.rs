//! What a service would cost if it were always on.

use crate::load::Sample;
use crate::scenario::{Durations, Scenario};
use model::revision::Metric;
use policy::hpa::ResourceTarget;

const MINUTE: usize = 60;

/// The pods that carry the busiest minute at the target: at least one, and at most `max-scale`. It does
/// not depend on the policy, so that an overshoot does not pass for a saving.
pub(super) fn pods(scenario: &Scenario) -> u32 {
    let Scenario { load, requests, pods, service, .. } = scenario;
    let offered = Vec::from_iter(load.seconds.iter().map(|second| second.offered));
    let traced = match &scenario.variation.durations {
        Durations::Traced(samples) => Some(in_progress(&offered, requests.duration, samples)),
        Durations::Same | Durations::Drawn(_) => None,
    };
    let busy = traced.as_ref().unwrap_or(&offered);
    let millicores = || busiest_minute(busy, 0.0) * requests.cores * 1000.0;
    let needed = match (pods.cpu_target, service.scale.metric) {
        (Some(ResourceTarget::Utilization(percent)), _) => {
            millicores() / (pods.cpu_request as f64 * f64::from(percent) / 100.0)
        }
        (Some(ResourceTarget::AverageValue(each)), _) => millicores() / each as f64,
        (None, Metric::Rps) => busiest_minute(&offered, 0.0) / requests.duration / service.scale.target,
        (None, Metric::Concurrency) => {
            busiest_minute(busy, scenario.variation.durations.open_share() / requests.duration) / service.scale.target
        }
    };
    let most = Some(service.bounds.max_scale.unsigned_abs()).filter(|most| *most > 0).unwrap_or(u32::MAX);
    // The sum has rounding errors.
    ((needed - 1e-6).ceil() as u32).clamp(1, most)
}

/// The highest mean of a minute. Each second also adds the share `lasting` of its value for the rest of the run.
fn busiest_minute(seconds: &[f64], lasting: f64) -> f64 {
    let span = seconds.len().clamp(1, MINUTE) as f64;
    let mut sum = 0.0;
    let mut open = 0.0;
    let mut busiest = 0.0_f64;
    for (index, value) in seconds.iter().enumerate() {
        sum += value - index.checked_sub(MINUTE).map_or(0.0, |earlier| seconds[earlier]);
        open += value * lasting;
        busiest = busiest.max(sum / span + open);
    }
    busiest
}

/// The requests in progress in each second of a trace. The offered load cannot tell: it gives every request the `mean`
/// duration, so one WebSocket of some hours would make a burst of quick requests look like hundreds at a time.
fn in_progress(offered: &[f64], mean: f64, samples: &[Sample]) -> Vec<f64> {
    let mut changes = vec![0.0; offered.len()];
    for (second, offered) in offered.iter().enumerate() {
        let samples = Sample::standing_for(samples, second as u64);
        let requests = offered / mean / samples.len() as f64;
        for sample in samples {
            let duration = f64::from(sample.duration);
            let end = second + duration as usize;
            for (at, share) in [(second, 1.0), (end, duration.fract() - 1.0), (end + 1, -duration.fract())] {
                if let Some(change) = changes.get_mut(at) {
                    *change += requests * share;
                }
            }
        }
    }
    let mut level = 0.0;
    for change in &mut changes {
        level += *change;
        *change = level;
    }
    changes
}
