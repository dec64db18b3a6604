//! Keeps a service awake while a pod without requests uses more CPU than its `busy-cpu`.

use super::actions::Actions;
use crate::signals::usage;
use model::moment::Moment;
use model::service::{PodName, ServiceView, Snapshot};
use model::settings::idle_time;
use queue_proxy::awake::Cause;
use runtime::clock;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

const SAMPLE_EVERY: Duration = Duration::from_millis(500);
/// The samples that are judged together.
const SAMPLES: usize = 10;
/// One of this many is left out. A garbage collection may straddle two samples, and is no work.
const SAMPLES_PER_OUTLIER: usize = 5;

/// A pod since its last request.
struct Quiet {
    /// See [`queue_proxy::activity::Activity::arrived`].
    arrived: u32,
    since: Moment,
    /// The CPU time that it had used at the last sample.
    last: Option<(Moment, Duration)>,
    /// Its use in each of the last samples, in percent of one core.
    percents: VecDeque<f64>,
}

impl Quiet {
    fn new(arrived: u32) -> Quiet {
        Quiet { arrived, since: clock::now(), last: None, percents: VecDeque::new() }
    }

    fn add(&mut self, at: Moment, cpu: Duration) {
        if let Some((before, cpu_before)) = self.last.replace((at, cpu)) {
            // The sum drops when a process leaves the tree without being waited for.
            self.percents.push_front(100.0 * cpu.saturating_sub(cpu_before).div_duration_f64(at.since(before)));
            self.percents.truncate(SAMPLES);
        }
    }
}

/// Whether these samples show work that goes on, and not just a moment of it.
fn is_working(percents: impl IntoIterator<Item = f64>, threshold: f64) -> bool {
    let mut percents = Vec::from_iter(percents);
    percents.sort_by(f64::total_cmp);
    percents.truncate(percents.len() - percents.len() / SAMPLES_PER_OUTLIER);
    percents.iter().sum::<f64>() > threshold * percents.len() as f64
}

/// Sleeps while no such service has a pod. A pod that gets requests is not measured, because they keep it awake.
pub(crate) async fn run(actions: Actions) {
    let mut snapshots = actions.snapshots.clone();
    let is_watched = |view: &ServiceView| {
        view.spec.busy_cpu > 0.0 && view.pods.iter().any(|pod| actions.activities.of(&pod.name).is_some())
    };
    let any_is_watched = |snapshot: &Arc<Snapshot>| snapshot.revisions.values().any(|view| is_watched(view));
    let mut pods = BTreeMap::<PodName, Quiet>::new();
    let mut ticks = clock::ticks(SAMPLE_EVERY, Duration::ZERO);
    while snapshots.wait_for(any_is_watched).await.is_ok() {
        let snapshot = snapshots.borrow().clone();
        let mut earlier = std::mem::take(&mut pods);
        let mut unasked = Vec::new();
        for (id, view) in snapshot.revisions.iter().filter(|(_, view)| is_watched(view)) {
            for process in actions.pods.processes(id) {
                let Some(activity) = actions.activities.of(&process.pod) else { continue };
                let is_quiet = |quiet: &Quiet| quiet.arrived == activity.arrived() && activity.requests() == 0;
                let quiet = earlier.remove(&process.pod).filter(is_quiet);
                let has_had_request = quiet.is_none();
                pods.insert(process.pod.clone(), quiet.unwrap_or_else(|| Quiet::new(activity.arrived())));
                if has_had_request {
                    activity.set_uses_cpu(false);
                } else {
                    unasked.push((process, activity, view.spec.clone()));
                }
            }
        }
        if !unasked.is_empty() {
            let measure = move || Vec::from_iter(unasked.into_iter().map(|pod| (usage::read(&pod.0, false), pod)));
            for (counters, (process, activity, spec)) in tokio::task::spawn_blocking(measure).await.unwrap_or_default()
            {
                let Some((quiet, counters)) = pods.get_mut(&process.pod).zip(counters) else { continue };
                quiet.add(counters.at, counters.cpu);
                let is_working = is_working(quiet.percents.iter().copied(), spec.busy_cpu);
                activity.set_uses_cpu(is_working);
                // What ends within half of the idle time, as a compiler's work after a start, does not restart it.
                if is_working && counters.at.since(quiet.since) >= idle_time(&spec) / 2 {
                    activity.awake.extend(Cause::Cpu, counters.at + 3 * SAMPLE_EVERY);
                }
            }
        }
        ticks.tick().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn work_goes_on_and_a_collection_does_not() {
        let mut collection = [0.2; SAMPLES];
        collection[3..5].fill(180.0);
        let bursts = [0.0, 0.0, 60.0].into_iter().cycle().take(SAMPLES);
        assert!(!is_working(collection, 5.0) && !is_working([], 5.0) && !is_working([4.0; SAMPLES], 5.0));
        assert!(is_working(bursts, 5.0) && is_working([20.0], 5.0));
    }
}
