//! Resolves the names and selectors in one namespace's `spec.needs`. No I/O.

use crate::cluster::scaled::Scaled;
use kube::core::SelectorExt;
use kube_api::name::Name;
use kube_api::resource::needs::{Needed, invalid};
use kube_api::resource::status::ResolvedNeed;
use kube_api::resource::{Invalid, Signals};
use model::service::Dependency;
use policy::scaling::needs::{Edge, Graph, NEEDS_MAX};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Selectors in one namespace. Each is matched against all of its ScaledServices.
const SELECTORS_MAX: usize = 1024;

/// One ScaledService's place in the graph. The entries that are valid apply although others are not.
#[derive(Debug, Default, PartialEq)]
pub struct Links {
    pub(crate) needs: Arc<[Dependency]>,
    pub invalid: Vec<Invalid>,
    /// Those that need it.
    pub(crate) dependants: Vec<Name>,
    /// Those that wait for it.
    pub(super) awaited_by: Vec<Name>,
}

impl Links {
    pub fn is_dependency(&self) -> bool {
        !self.dependants.is_empty()
    }

    /// For the status. `None` while an entry is invalid.
    pub fn resolved(&self) -> Option<Vec<ResolvedNeed>> {
        let entry = |need: &Dependency| ResolvedNeed { name: need.revision.name.to_string(), ready: need.is_awaited };
        self.invalid.is_empty().then(|| self.needs.iter().map(entry).collect())
    }

    /// The ScaledService's signals. Those of a worker may be valid only while another needs it.
    pub fn signals_of(&self, scaled: &Scaled) -> Result<Option<Arc<Signals>>, Invalid> {
        let signals = scaled.settings.signals.clone()?;
        if !self.is_dependency()
            && let Some(signals) = &signals
        {
            signals.check_without_dependants(&scaled.spec.scaling)?;
        }
        Ok(signals)
    }
}

/// What one ScaledService asks for.
#[derive(Default)]
struct Wanted {
    /// By the dependency's number. The value is the index of the first entry that awaits it.
    dependencies: BTreeMap<usize, Option<usize>>,
    invalid: Vec<Invalid>,
}

/// `members` are all ScaledServices of a namespace, sorted by name. The result has their order.
pub(super) fn resolve(members: &[Arc<Scaled>]) -> Vec<Links> {
    let mut selectors_left = SELECTORS_MAX;
    let wanted: Vec<_> = (0..members.len()).map(|own| wanted(members, own, &mut selectors_left)).collect();
    let edges = |wanted: &Wanted| {
        wanted.dependencies.iter().map(|(&to, awaiting)| Edge { to, is_awaited: awaiting.is_some() }).collect()
    };
    let deadlocks = Graph::new(wanted.iter().map(edges).collect()).deadlocks();
    let mut all: Vec<_> = members.iter().map(|_| Links::default()).collect();
    for (from, Wanted { dependencies, invalid: mut problems }) in wanted.into_iter().enumerate() {
        let mut needs = Vec::new();
        let mut cycle = None;
        for (to, awaiting) in dependencies {
            // The members of a cycle start together, rather than never.
            let is_deadlock = deadlocks.contains(&(from, to));
            let is_awaited = awaiting.is_some() && !is_deadlock;
            all[to].dependants.push(members[from].name.clone());
            if is_awaited {
                all[to].awaited_by.push(members[from].name.clone());
            } else if let Some(index) = awaiting {
                cycle.get_or_insert((index, &members[to].name.name));
            }
            needs.push(Dependency { revision: members[to].name.clone(), is_awaited });
        }
        if let Some((index, other)) = cycle {
            let own = &members[from].name.name;
            let problem = format!("{own} and {other} would wait for each other; remove a `ready` from the cycle");
            problems.push(invalid(index, ".ready", problem));
        }
        all[from].needs = needs.into();
        all[from].invalid = problems;
    }
    all
}

fn wanted(members: &[Arc<Scaled>], own: usize, selectors_left: &mut usize) -> Wanted {
    let mut wanted = Wanted::default();
    let spec = &members[own].spec;
    for (index, entry) in spec.needs.iter().enumerate() {
        let found = entry.needed(index).and_then(|needed| find(members, own, (index, needed), selectors_left));
        for to in found.map_err(|problem| wanted.invalid.push(problem)).unwrap_or_default() {
            if wanted.dependencies.len() == NEEDS_MAX && !wanted.dependencies.contains_key(&to) {
                wanted.invalid.push(invalid(index, "", format!("makes it more than {NEEDS_MAX} services")));
                return wanted;
            }
            let awaiting = wanted.dependencies.entry(to).or_default();
            if entry.ready {
                awaiting.get_or_insert(index);
            }
        }
    }
    if !wanted.invalid.is_empty() {
        // A typo must not take a database from a running app.
        for to in members[own].status.needs.iter().filter_map(|earlier| position(members, &earlier.name)) {
            wanted.dependencies.entry(to).or_default();
        }
    }
    wanted
}

fn position(members: &[Arc<Scaled>], name: &str) -> Option<usize> {
    members.binary_search_by(|member| (*member.name.name).cmp(name)).ok()
}

/// The numbers of the members that an entry stands for.
fn find(
    members: &[Arc<Scaled>],
    own: usize,
    (index, needed): (usize, Needed<'_>),
    selectors_left: &mut usize,
) -> Result<Vec<usize>, Invalid> {
    match needed {
        Needed::Name(name) => match position(members, name) {
            Some(found) if found == own => Err(invalid(index, ".name", "a service cannot need itself")),
            Some(found) => Ok(vec![found]),
            None => Err(invalid(index, ".name", format!("the namespace has no ScaledService {name}"))),
        },
        Needed::Selector(_) if *selectors_left == 0 => {
            Err(invalid(index, ".selector", format!("the namespace has more than {SELECTORS_MAX} selectors")))
        }
        Needed::Selector(selector) => {
            *selectors_left -= 1;
            Ok((0..members.len()).filter(|other| *other != own && selector.matches(&members[*other].labels)).collect())
        }
    }
}
