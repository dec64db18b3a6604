//! Adds to a snapshot the times that the file does not have, and reuses unchanged views.

use crate::file::resolve::{self, World};
use policy::internal::{Pod, ServiceView, Snapshot};
use policy::moment::Moment;
use policy::world::Trouble;
use std::sync::Arc;

/// The last snapshot.
#[derive(Debug, Default)]
pub(super) struct History {
    last: Arc<Snapshot>,
}

impl History {
    /// The snapshot of what a file says now; `None` when that is nothing new.
    pub(super) fn snapshot(&mut self, world: World, now: Moment) -> Option<Arc<Snapshot>> {
        let revisions = world.revisions.into_iter().map(|(id, said)| {
            let before = self.last.revisions.get(&id);
            let view = view(said, before, now);
            let view = match before {
                Some(before) if **before == view => before.clone(),
                _ => Arc::new(view),
            };
            (id, view)
        });
        let snapshot = Snapshot { version: self.last.version, revisions: revisions.collect(), routes: world.routes };
        // The first good file is news even when it says that nothing is there.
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

fn view(said: resolve::View, before: Option<&Arc<ServiceView>>, now: Moment) -> ServiceView {
    let pods = said.pods.into_iter().map(|pod| {
        let same = |known: &&Pod| known.name == pod.name && known.address == pod.address && known.state == pod.state;
        let since = before.and_then(|before| before.pods.iter().find(same)).map_or(now, |known| known.since);
        Pod { start_took: pod.start_took, ..Pod::new(pod.name, pod.address, pod.state, since) }
    });
    let trouble = said.trouble.map(|(kind, text)| {
        let known = before.and_then(|before| before.trouble.as_ref()).filter(|known| known.kind == kind);
        Trouble { kind, text, since: known.map_or(now, |known| known.since) }
    });
    ServiceView {
        pods: pods.collect(),
        spec: match before {
            Some(before) if *before.spec == said.spec => before.spec.clone(),
            _ => Arc::new(said.spec),
        },
        path: said.path,
        path_since: before.filter(|before| before.path == said.path).map_or(now, |before| before.path_since),
        trouble,
        over_limit: said.without_room,
        network: said.network,
        port: None,
    }
}
