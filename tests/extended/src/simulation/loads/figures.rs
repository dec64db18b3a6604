//! Runs a load and measures how soon the pods follow it.

use super::{Figures, Load, Setting};
use model::compat::Compat;
use simulator::model::STEPS;

/// Runs a load through one mode of the autoscaler.
pub fn run(load: &Load, setting: &Setting, compat: Compat) -> Figures {
    let mut simulation = setting.simulation(load, compat);
    let (mut below_need, mut to_needed, mut waiting) = (0, 0, 0.0);
    // For each number of pods, the steps for which it has been needed and not ready.
    let mut missing: Vec<u64> = Vec::new();
    for second in &load.seconds {
        let need = setting.need(second.offered) as usize;
        missing.resize(need, 0);
        for _ in 0..STEPS {
            simulation.step();
            let ready = simulation.state().ready as usize;
            below_need += u64::from(ready < need);
            for (pod, steps) in missing.iter_mut().enumerate() {
                *steps = if pod < ready { 0 } else { *steps + 1 };
                to_needed = to_needed.max(*steps);
            }
        }
        waiting += simulation.state().waiting / load.seconds.len() as f64;
    }
    let outcome = simulation.finish();
    Figures {
        pod_seconds: outcome.summary.pod_seconds,
        below_need: below_need as f64 / STEPS as f64,
        to_needed: to_needed as f64 / STEPS as f64,
        peak: outcome.summary.peak_pods,
        changes: outcome.summary.scale_changes,
        waiting,
        wanted: outcome.timeline.iter().map(|state| state.wanted).collect(),
        ready: outcome.timeline.iter().map(|state| state.ready).collect(),
    }
}

/// Like [`run`], but returns the autoscaler's recording.
pub fn record(load: &Load, setting: &Setting, compat: Compat) -> Vec<u8> {
    let mut simulation = setting.simulation(load, compat);
    simulation.record();
    simulation.finish().recording
}
