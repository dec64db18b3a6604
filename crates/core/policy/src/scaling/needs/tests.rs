use super::start::{self, Progress};
use super::*;
use model::revision::RevisionId;
use model::service::{Dependency, StartFailureKind};
use std::collections::HashSet;

/// Whether a path of one edge or more leads from each node to each other, by Warshall's algorithm.
fn paths(edges: &[Vec<Edge>], only_awaited: bool) -> Vec<Vec<bool>> {
    let nodes = 0..edges.len();
    let leads = |from: usize, to| edges[from].iter().any(|edge| edge.to == to && (edge.is_awaited || !only_awaited));
    let mut paths: Vec<Vec<_>> = nodes.clone().map(|from| nodes.clone().map(|to| leads(from, to)).collect()).collect();
    for via in nodes.clone() {
        for from in nodes.clone() {
            for to in nodes.clone() {
                paths[from][to] |= paths[from][via] && paths[via][to];
            }
        }
    }
    paths
}

#[test]
fn the_walks_agree_with_a_table_of_all_paths() {
    for seed in 0..3000 {
        let mut random = fastrand::Rng::with_seed(seed);
        let count = random.usize(1..9);
        let mut edges = vec![Vec::new(); count];
        for _ in 0..random.usize(..2 * count) {
            edges[random.usize(..count)].push(Edge { to: random.usize(..count), is_awaited: random.bool() });
        }
        let all = [State::Asleep, State::Asleep, State::HasPods, State::Dozing, State::Active];
        let states: Vec<_> = (0..count).map(|_| all[random.usize(..all.len())]).collect();
        let graph = Graph::new(edges.clone());
        let reaches = paths(&edges, false);

        for (node, keeper) in graph.keepers(&states).into_iter().enumerate() {
            let keeps = |other: usize| match states[other] {
                State::Active | State::Dozing => other != node && reaches[other][node],
                State::HasPods => {
                    edges[other].iter().any(|edge| edge.to == node && (edge.is_awaited || !reaches[node][other]))
                }
                State::Asleep => false,
            };
            let keeps_as = |state: &State| (0..count).any(|other| states[other] == *state && keeps(other));
            let strongest = [State::Active, State::Dozing, State::HasPods].into_iter().find(keeps_as);
            assert_eq!(keeper.map(|keeper| keeper.state), strongest, "seed {seed}, node {node}");
            assert!(keeper.is_none_or(|keeper| keeps(keeper.node)), "seed {seed}, node {node}");

            let size = (0..count).filter(|other| *other == node || reaches[node][*other]).count();
            assert!(graph.reaches_more_than(node, size - 1) && !graph.reaches_more_than(node, size), "seed {seed}");
        }
        let awaits = paths(&edges, true);
        let awaited = (0..count).flat_map(|from| awaited_pairs(&edges, from));
        let cyclic: HashSet<_> = awaited.filter(|(from, to)| awaits[*to][*from]).collect();
        assert_eq!(graph.deadlocks(), cyclic, "seed {seed}");
    }
}

fn awaited_pairs(edges: &[Vec<Edge>], from: usize) -> impl Iterator<Item = (usize, usize)> {
    edges[from].iter().filter(|edge| edge.is_awaited).map(move |edge| (from, edge.to))
}

#[test]
fn a_long_ring_needs_no_deep_stack() {
    const COUNT: usize = 100_000;
    let graph = Graph::new((0..COUNT).map(|node| vec![Edge { to: (node + 1) % COUNT, is_awaited: true }]).collect());
    assert_eq!(graph.deadlocks().len(), COUNT);
    let mut states = vec![State::Asleep; COUNT];
    states[7] = State::Active;
    assert_eq!(graph.keepers(&states).iter().flatten().count(), COUNT - 1);
}

/// A name in `needs` that ends in `!` is awaited.
fn progress(name: &str, needs: &[&str], phase: &str) -> Progress {
    let dependency = |name: &&str| Dependency {
        revision: RevisionId::new("", name.trim_end_matches('!')),
        is_awaited: name.ends_with('!'),
    };
    Progress {
        name: name.into(),
        needs: needs.iter().map(dependency).collect(),
        has_started: phase != "zero",
        is_ready: phase == "ready",
        failure: (phase == "failed").then(|| (StartFailureKind::StartTimeout, format!("{name} hangs"))),
    }
}

#[test]
fn a_start_names_what_it_waits_for_and_what_has_failed() {
    use StartFailureKind::{StartFailed, StartTimeout};
    let others = [
        progress("db", &[], "failed"),
        progress("api", &["db!"], "zero"),
        progress("cache", &["db!"], "ready"),
        progress("search", &["db"], "starting"),
        progress("ring", &["ring!"], "zero"),
    ];
    let find = |id: &RevisionId| others.iter().find(|other| other.name == id.name).cloned();
    let blames_db = Some((StartFailed, "it needs db, which cannot start: db hangs"));
    for (needs, phase, waits, failure) in [
        (&["db!", "search!", "cache!", "gone!"][..], "zero", "db search", blames_db),
        (&["api!"], "zero", "api", blames_db),
        (&["search!", "ring!"], "zero", "search ring", None),
        (&["db", "api"], "zero", "", None),
        (&["db!"], "starting", "", None),
        (&["search", "db"], "failed", "", blames_db),
        (&["search"], "failed", "", Some((StartTimeout, "it needs search, which is not ready; web hangs"))),
        (&["cache"], "failed", "", Some((StartTimeout, "web hangs"))),
    ] {
        let web = progress("web", needs, phase);
        assert_eq!(start::waiting_for(&web, find).join(" "), waits, "{needs:?}");
        assert_eq!(start::failure(&web, find), failure.map(|(kind, text)| (kind, text.to_owned())), "{needs:?}");
    }
}
