//! The graph of needs in each namespace that has any. It is resolved when it is next read after a change.

mod resolve;
#[cfg(test)]
mod tests;

pub(crate) use resolve::Links;

use super::scaled::Scaled;
use kube_api::cache::{Cache, Key};
use kube_api::hash::hash;
use kube_api::name::Name;
use parking_lot::Mutex;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

/// By namespace.
#[derive(Default)]
pub(super) struct Graphs(Mutex<HashMap<Arc<str>, Graph>>);

#[derive(Default)]
struct Graph {
    members: HashMap<Name, Member>,
    is_current: bool,
}

struct Member {
    /// Of what the graph was resolved from. Most changes of a ScaledService leave it as it is.
    digest: String,
    links: Arc<Links>,
}

impl Graphs {
    /// Call it after each change of the ScaledService with this name.
    pub(super) fn note_change(&self, name: &Name, all: &Cache<Scaled>) {
        if let Some(graph) = self.0.lock().get_mut(&name.namespace) {
            let known = graph.members.get(name).map(|member| &member.digest);
            graph.is_current &= known == all.get(name).as_deref().map(digest).as_ref();
        }
    }

    /// `notify` gets each ScaledService of the namespace whose links have changed since the last call.
    pub(super) fn links(&self, name: &Name, all: &Cache<Scaled>, notify: impl Fn(&Name)) -> Arc<Links> {
        let mut graphs = self.0.lock();
        let has_needs = all.has(Key::dependants(&name.namespace));
        if !has_needs {
            let old = graphs.remove(&name.namespace).unwrap_or_default();
            old.members.keys().for_each(notify);
            return Arc::default();
        }
        let graph = graphs.entry(name.namespace.clone()).or_default();
        if !graph.is_current {
            graph.resolve(&all.find(Key::namespace(&name.namespace)), notify);
        }
        graph.members.get(name).map(|member| member.links.clone()).unwrap_or_default()
    }

    /// Those that wait for it, directly or through others, as last resolved.
    pub(super) fn awaiting(&self, name: &Name) -> HashSet<Name> {
        let graphs = self.0.lock();
        let mut found = HashSet::new();
        let Some(graph) = graphs.get(&name.namespace) else { return found };
        let mut stack = vec![name];
        while let Some(name) = stack.pop() {
            let direct = graph.members.get(name).into_iter().flat_map(|member| &member.links.awaited_by);
            stack.extend(direct.filter(|dependant| found.insert((*dependant).clone())));
        }
        found
    }
}

impl Graph {
    fn resolve(&mut self, members: &[Arc<Scaled>], notify: impl Fn(&Name)) {
        let mut old = std::mem::take(&mut self.members);
        for (scaled, links) in members.iter().zip(resolve::resolve(members)) {
            let mut known = old.remove(&scaled.name).map(|member| member.links).unwrap_or_default();
            if *known != links {
                known = Arc::new(links);
                notify(&scaled.name);
            }
            self.members.insert(scaled.name.clone(), Member { digest: digest(scaled), links: known });
        }
        self.is_current = true;
    }
}

fn digest(scaled: &Scaled) -> String {
    hash(&(&scaled.labels, &scaled.spec.needs, &scaled.status.needs))
}
