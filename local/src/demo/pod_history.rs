//! Tracks the pods during the demo, from the platform's snapshots.

use model::service::{Path, Snapshot};
use std::time::{Duration, Instant};

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct PodHistory {
    /// Most pods that were ready at a time.
    pub(crate) peak: usize,
    /// How long the app of the first ready pod took to start.
    pub(crate) first_start: Option<Duration>,
    /// Number of switches to the direct path.
    pub(crate) turned_direct: u32,
    /// When the last pod exited; `None` while any pod exists.
    pub(crate) zero_since: Option<Instant>,
    /// Whether the path is direct now.
    pub(crate) direct: bool,
}

impl PodHistory {
    pub(crate) fn observe(&mut self, snapshot: &Snapshot, now: Instant) {
        let pods = || snapshot.revisions.values().flat_map(|view| &view.pods);
        self.peak = self.peak.max(pods().filter(|pod| pod.takes_requests()).count());
        self.first_start = self.first_start.or_else(|| pods().find_map(|pod| pod.start_took));
        self.zero_since = if pods().next().is_none() { self.zero_since.or(Some(now)) } else { None };
        let direct = snapshot.revisions.values().any(|view| view.path == Path::Direct);
        self.turned_direct += u32::from(direct && !self.direct);
        self.direct = direct;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::moment::Moment;
    use model::service::{Pod, PodState, ServiceView};
    use std::sync::Arc;

    fn snapshot(phases: &[PodState], path: Path) -> Snapshot {
        let service = crate::demo::settings(&crate::demo::FLAGS).unwrap().services.remove(0);
        let pod = |phase: &PodState| Pod {
            start_took: (*phase != PodState::Starting).then_some(Duration::from_millis(157)),
            ..Pod::new("pod".into(), ([127, 0, 0, 1], 0).into(), *phase, Moment::MIN)
        };
        let view =
            ServiceView { pods: phases.iter().map(pod).collect(), path, ..ServiceView::new(service.spec, Moment::MIN) };
        Snapshot { revisions: [(service.revision, Arc::new(view))].into(), ..Snapshot::default() }
    }

    #[test]
    fn the_peak_counts_ready_pods_and_zero_counts_all() {
        use PodState::{Ready, Starting, Terminating};
        let begin = Instant::now();
        let mut history = PodHistory::default();
        let steps: [(&[PodState], Path, bool); 6] = [
            (&[], Path::Activator, true),
            (&[Ready, Starting], Path::Activator, false),
            (&[Ready, Ready], Path::Direct, false),
            (&[Ready], Path::Direct, false),
            (&[Terminating], Path::Activator, false),
            (&[], Path::Activator, true),
        ];
        for (seconds, (pods, path, zero)) in (0..).zip(steps) {
            history.observe(&snapshot(pods, path), begin + Duration::from_secs(seconds));
            assert_eq!(history.zero_since.is_some(), zero, "{pods:?}");
        }
        history.observe(&snapshot(&[], Path::Activator), begin + Duration::from_secs(9));
        assert_eq!(history.zero_since, Some(begin + Duration::from_secs(5)), "the first moment at zero");
        assert_eq!((history.peak, history.turned_direct), (2, 1));
        assert_eq!(history.first_start, Some(Duration::from_millis(157)));
    }
}
