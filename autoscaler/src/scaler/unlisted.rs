//! Notices stats for revisions that no snapshot lists, which come from a sidecar that was given the wrong name.

use model::moment::Moment;
use model::revision::RevisionId;
use std::collections::BTreeMap;
use std::time::Duration;

/// Stats may precede the snapshot that lists their revision, or outlast it, for about this long.
const TOLERATED: Duration = Duration::from_secs(10);
/// A revision is forgotten after this long without a stat.
const FORGET_AFTER: Duration = Duration::from_secs(60);
/// Further revisions draw no warning.
const REVISIONS_MAX: usize = 32;

#[derive(Default)]
pub(super) struct Unlisted {
    revisions: BTreeMap<RevisionId, Seen>,
}

struct Seen {
    first: Moment,
    last: Moment,
}

impl Unlisted {
    /// Records a stat, and returns true for the one that deserves a warning.
    pub(super) fn note(&mut self, revision: &RevisionId, now: Moment) -> bool {
        self.revisions.retain(|_, seen| now.since(seen.last) < FORGET_AFTER);
        let Some(seen) = self.revisions.get_mut(revision) else {
            if self.revisions.len() < REVISIONS_MAX {
                self.revisions.insert(revision.clone(), Seen { first: now, last: now });
            }
            return false;
        };
        let was_tolerated = seen.last.since(seen.first) < TOLERATED;
        seen.last = now;
        was_tolerated && now.since(seen.first) >= TOLERATED
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_lasting_stats_draw_a_warning_and_only_one() {
        let mut unlisted = Unlisted::default();
        let revision = RevisionId::new("default", "app");
        let start = runtime::clock::now();
        let seconds = (0..5).chain(100..300);
        let warned = seconds.filter(|&second| unlisted.note(&revision, start + Duration::from_secs(second)));
        assert_eq!(Vec::from_iter(warned), [110]);
    }
}
