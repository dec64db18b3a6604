//! The memory of each revision's pods, for the status.

use crate::signals::usage;
use model::service::Snapshot;
use std::collections::BTreeMap;
use std::time::Duration;
use supervisor::PodProcess;
use supervisor::control::Control;
use tokio::time::Instant;

/// The kernel walks each process's page tables for a reading, so a dashboard's polls share one for this long.
const KEPT_FOR: Duration = Duration::from_secs(2);

/// The bytes of the ready pods, or why they cannot be measured, by `namespace/name`.
pub(super) type Readings = BTreeMap<String, Result<u64, String>>;

#[derive(Default)]
pub(super) struct Memory {
    /// When they were taken, and for which version of the snapshot.
    taken: Option<(Instant, u64)>,
    readings: Readings,
}

impl Memory {
    pub(super) async fn read(&mut self, pods: &Control, snapshot: &Snapshot) -> Readings {
        if self.taken.is_none_or(|(at, version)| at.elapsed() >= KEPT_FOR || version != snapshot.version) {
            let awake = snapshot.revisions.iter().filter(|(_, view)| !view.pods.is_empty());
            let processes = Vec::from_iter(awake.map(|(id, _)| (id.to_string(), pods.processes(id))));
            let measure =
                || processes.into_iter().filter_map(|(id, processes)| Some((id, total(&processes)?))).collect();
            self.readings = tokio::task::spawn_blocking(measure).await.unwrap_or_default();
            self.taken = Some((Instant::now(), snapshot.version));
        }
        self.readings.clone()
    }
}

fn total(processes: &[PodProcess]) -> Option<Result<u64, String>> {
    if let Some(cause) = processes.iter().find_map(PodProcess::why_unmeasurable) {
        return Some(Err(cause));
    }
    processes.iter().filter_map(|process| usage::read(process, true)?.bytes).reduce(u64::saturating_add).map(Ok)
}
