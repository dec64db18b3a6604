//! What a service would cost if it were always on.

use crate::scenario::Scenario;
use model::revision::Metric;
use policy::hpa::ResourceTarget;

const MINUTE: usize = 60;

/// The pods that carry the busiest minute at the target: at least one, and at most `max-scale`. It does
/// not depend on the policy, so that an overshoot does not pass for a saving.
pub(super) fn pods(scenario: &Scenario) -> u32 {
    let seconds = &scenario.load.seconds;
    let scale = &scenario.service.scale;
    let open_share = scenario.variation.durations.open_share();
    let mut sum = 0.0;
    let mut busiest = 0.0_f64;
    let mut open = 0.0;
    let mut busiest_with_open = 0.0_f64;
    let span = seconds.len().clamp(1, MINUTE) as f64;
    for (index, second) in seconds.iter().enumerate() {
        sum += second.offered - index.checked_sub(MINUTE).map_or(0.0, |earlier| seconds[earlier].offered);
        busiest = busiest.max(sum / span);
        open += second.offered / scenario.requests.duration * open_share;
        busiest_with_open = busiest_with_open.max(sum / span + open);
    }
    let millicores = busiest * scenario.requests.cores * 1000.0;
    let needed = match (scenario.pods.cpu_target, scale.metric) {
        (Some(ResourceTarget::Utilization(percent)), _) => {
            millicores / (scenario.pods.cpu_request as f64 * f64::from(percent) / 100.0)
        }
        (Some(ResourceTarget::AverageValue(each)), _) => millicores / each as f64,
        (None, Metric::Rps) => busiest / scenario.requests.duration / scale.target,
        (None, Metric::Concurrency) => busiest_with_open / scale.target,
    };
    let most = Some(scenario.service.bounds.max_scale.unsigned_abs()).filter(|most| *most > 0).unwrap_or(u32::MAX);
    // The sum has rounding errors.
    ((needed - 1e-6).ceil() as u32).clamp(1, most)
}
