//! Adds to a snapshot the times that the file does not have, and reuses unchanged views.

use crate::resolve::{self, Content};
use model::moment::Moment;
use model::service::{Pod, ServiceView, Snapshot, StartFailure};
use std::sync::Arc;

/// The last snapshot.
#[derive(Debug, Default)]
pub(super) struct History {
    last: Arc<Snapshot>,
}

impl History {
    /// Builds the snapshot for the file's contents; `None` if nothing changed.
    pub(super) fn snapshot(&mut self, content: Content, now: Moment) -> Option<Arc<Snapshot>> {
        let revisions = content.revisions.into_iter().map(|(id, parsed)| {
            let before = self.last.revisions.get(&id);
            let view = view(parsed, before, now);
            let view = match before {
                Some(before) if **before == view => before.clone(),
                _ => Arc::new(view),
            };
            (id, view)
        });
        let snapshot = Snapshot { version: self.last.version, revisions: revisions.collect(), routes: content.routes };
        // The first valid file is published even if it is empty.
        if snapshot == *self.last && self.last.version > 0 {
            return None;
        }
        self.last = Arc::new(Snapshot { version: self.last.version + 1, ..snapshot });
        Some(self.last.clone())
    }

    pub(super) fn version(&self) -> u64 {
        self.last.version
    }
}

fn view(parsed: resolve::View, before: Option<&Arc<ServiceView>>, now: Moment) -> ServiceView {
    let pods = parsed.pods.into_iter().map(|pod| {
        let same = |known: &&Pod| known.name == pod.name && known.address == pod.address && known.state == pod.state;
        let since = before.and_then(|before| before.pods.iter().find(same)).map_or(now, |known| known.since);
        Pod { start_took: pod.start_took, ..Pod::new(pod.name, pod.address, pod.state, since) }
    });
    let known = before.and_then(|before| before.start_failure.as_ref());
    let start_failure = parsed.start_failure.map(|(kind, text)| StartFailure::after(known, kind, text, now));
    ServiceView {
        pods: pods.collect(),
        spec: match before {
            Some(before) if *before.spec == parsed.spec => before.spec.clone(),
            _ => Arc::new(parsed.spec),
        },
        path: parsed.path,
        path_since: before.filter(|before| before.path == parsed.path).map_or(now, |before| before.path_since),
        start_failure,
        over_limit: parsed.without_room,
        network: parsed.network,
        port: None,
        additional_ports: Vec::new(),
        passes_forwarded_for: false,
        paused: false,
        needs: Arc::default(),
        is_kept_awake: false,
        held_by: None,
        failed_start: None,
        advice: Vec::new(),
        profile: Default::default(),
    }
}
