//! The pods of a revision, counted by their state.

/// `status.phase` of a pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// The pod is unscheduled, or its containers have not started.
    Pending,
    Running,
    /// Succeeded, failed or unknown.
    Other,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pod {
    /// `status.phase`.
    pub phase: Phase,
    /// The pod has a deletion timestamp.
    pub deleting: bool,
    /// The `Ready` condition is true.
    pub ready: bool,
}

/// Pod counts by state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Pods that are running and ready, and not being deleted.
    pub ready: u32,
    /// All other pending or running pods.
    pub not_ready: u32,
    /// The unready pods that are pending.
    pub pending: u32,
    /// The unready pods that are running and being deleted.
    pub terminating: u32,
}

impl Counts {
    pub fn of(pods: impl IntoIterator<Item = Pod>) -> Counts {
        let mut counts = Counts::default();
        for pod in pods {
            match pod.phase {
                Phase::Other => continue,
                Phase::Pending => counts.pending += 1,
                Phase::Running if pod.deleting => counts.terminating += 1,
                Phase::Running if pod.ready => {
                    counts.ready += 1;
                    continue;
                }
                Phase::Running => {}
            }
            counts.not_ready += 1;
        }
        counts
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pods_count_once_as_ready_or_not() {
        let pod = |phase, deleting, ready| Pod { phase, deleting, ready };
        let counts = Counts::of([
            pod(Phase::Running, false, true),
            pod(Phase::Running, false, false),
            pod(Phase::Running, true, true),
            pod(Phase::Pending, false, false),
            pod(Phase::Pending, true, false),
            pod(Phase::Other, false, true),
        ]);
        assert_eq!(counts, Counts { ready: 1, not_ready: 4, pending: 2, terminating: 1 });
    }
}
