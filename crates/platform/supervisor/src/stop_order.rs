//! The order in which services stop when all of them have to.

use crate::config::App;
use model::service::Dependency;
use policy::scaling::needs::{Edge, Graph, State};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// What decides when a revision stops. The reaper gets it with each process.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    revision: String,
    /// The revisions that it needs, and whether it awaits each.
    needs: Vec<(String, bool)>,
    is_worker: bool,
}

impl Member {
    pub fn new(revision: &str, needs: &[Dependency], is_worker: bool) -> Member {
        let needs = needs.iter().map(|need| (need.revision.name.to_string(), need.is_awaited)).collect();
        Member { revision: revision.to_owned(), needs, is_worker }
    }

    pub(crate) fn of(app: &App) -> Member {
        Member::new(&app.revision.name, &app.needs, app.worker)
    }
}

/// Whether each of the `running` members is needed by another, and so stops after it. A revision may stand several
/// times.
pub fn needed(running: &[&Member]) -> Vec<bool> {
    let nodes = BTreeMap::from_iter(running.iter().enumerate().map(|(node, member)| (&member.revision, node)));
    let edges = |member: &&Member| {
        let edge =
            |(revision, is_awaited): &(String, bool)| Some(Edge { to: *nodes.get(revision)?, is_awaited: *is_awaited });
        member.needs.iter().filter_map(edge).collect()
    };
    let keepers = Graph::new(running.iter().map(edges).collect()).keepers(&vec![State::HasPods; running.len()]);
    running.iter().map(|member| keepers[nodes[&member.revision]].is_some()).collect()
}

/// Whether each of the `running` members may stop now. Workers also stop after the servers that do not name them,
/// because they may be the databases that those save to.
pub(crate) fn due(running: &[&Member]) -> Vec<bool> {
    let needed = needed(running);
    let members = || running.iter().zip(&needed);
    let has_servers = members().any(|(member, is_needed)| !member.is_worker && !is_needed);
    members().map(|(member, is_needed)| !(*is_needed || member.is_worker && has_servers)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The rounds in which members such as `a:bC` stop: `a` needs `b`, and awaits `c`. Those from `w` on are workers.
    fn rounds(members: &str) -> String {
        let member = |text: &str| {
            let (name, needs) = text.split_once(':').unwrap_or((text, ""));
            let needs = needs.chars().map(|need| (need.to_lowercase().to_string(), need.is_uppercase())).collect();
            Member { revision: name.to_owned(), needs, is_worker: name >= "w" }
        };
        let mut running = Vec::from_iter(members.split(' ').map(member));
        let mut rounds = Vec::new();
        while !running.is_empty() {
            let mut due = due(&Vec::from_iter(&running)).into_iter();
            let round = String::from_iter(running.extract_if(.., |_| due.next().unwrap()).map(|it| it.revision));
            assert!(!round.is_empty(), "{members} never stop");
            rounds.push(round);
        }
        rounds.join(" ")
    }

    #[test]
    fn a_dependency_stops_after_its_dependants() {
        for (members, expected) in [
            ("a:b b:c c", "a b c"),
            ("a:w w:x x", "a w x"),
            ("a w", "a w"),
            ("a w:a", "w a"),
            ("a:b a:b b b", "aa bb"),
            ("a:b b:ac c", "ab c"),
            ("a:B b:a", "a b"),
        ] {
            assert_eq!(rounds(members), expected, "{members}");
        }
    }
}
