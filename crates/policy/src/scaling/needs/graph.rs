//! The graph of needs, over numbered nodes. Each of its walks takes time linear in the edges.

use std::collections::{HashSet, VecDeque};

/// What a node asks of its dependencies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    Asleep,
    /// It has no demand of its own, but still has a pod. It keeps only the dependencies that it awaits.
    HasPods,
    Dozing,
    Active,
}

impl State {
    /// The name in diagnostics and stored files. It must not change.
    pub const fn as_str(self) -> &'static str {
        match self {
            State::Asleep => "asleep",
            State::HasPods => "has-pods",
            State::Dozing => "dozing",
            State::Active => "active",
        }
    }

    pub fn parse(name: &str) -> Option<State> {
        [State::Asleep, State::HasPods, State::Dozing, State::Active].into_iter().find(|it| it.as_str() == name)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Edge {
    pub to: usize,
    pub is_awaited: bool,
}

/// The node that keeps another from zero, and in which capacity.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Keeper {
    pub node: usize,
    pub state: State,
}

#[derive(Clone, Debug, Default)]
pub struct Graph {
    edges: Vec<Vec<Edge>>,
    is_dependency: Vec<bool>,
}

impl Graph {
    /// Takes the edges that leave each node.
    ///
    /// # Panics
    /// If an edge leads to no node.
    pub fn new(edges: Vec<Vec<Edge>>) -> Graph {
        let mut is_dependency = vec![false; edges.len()];
        edges.iter().flatten().for_each(|edge| is_dependency[edge.to] = true);
        Graph { edges, is_dependency }
    }

    /// Whether an edge leads to the node.
    pub fn is_dependency(&self, node: usize) -> bool {
        self.is_dependency[node]
    }

    /// The keeper of each node, given the state of each. No node keeps itself through a cycle.
    pub fn spread(&self, states: &[State]) -> Vec<Option<Keeper>> {
        // A node passes on two sources at most. At least one of them differs from any node behind it.
        let mut reached_by = vec![[None::<usize>; 2]; self.edges.len()];
        let nodes_in = |state| (0..states.len()).filter(move |node| states[*node] == state);
        for state in [State::Active, State::Dozing] {
            let mut queue: VecDeque<_> = nodes_in(state).map(|source| (source, source)).collect();
            while let Some((node, source)) = queue.pop_front() {
                for edge in self.edges[node].iter().filter(|edge| edge.to != source) {
                    let sources = &mut reached_by[edge.to];
                    if !sources.contains(&Some(source))
                        && let Some(free) = sources.iter_mut().find(|place| place.is_none())
                    {
                        *free = Some(source);
                        queue.push_back((edge.to, source));
                    }
                }
            }
        }
        let keeper = |[first, _]: [Option<usize>; 2]| first.map(|node| Keeper { node, state: states[node] });
        let mut keepers: Vec<_> = reached_by.into_iter().map(keeper).collect();
        for node in nodes_in(State::HasPods) {
            for awaited in self.awaited(node) {
                keepers[awaited].get_or_insert(Keeper { node, state: State::HasPods });
            }
        }
        keepers
    }

    /// Whether the node and all that it needs are more than `most` nodes.
    pub fn reaches_more_than(&self, node: usize, most: usize) -> bool {
        let mut seen = HashSet::from([node]);
        let mut stack = vec![node];
        while seen.len() <= most
            && let Some(node) = stack.pop()
        {
            stack.extend(self.edges[node].iter().map(|edge| edge.to).filter(|to| seen.insert(*to)));
        }
        seen.len() > most
    }

    /// The awaited edges that lie on a cycle of such edges, as pairs of nodes. None of these nodes could start.
    pub fn deadlocks(&self) -> HashSet<(usize, usize)> {
        // Kosaraju's algorithm: in this order, the reversed edges lead only within a strongly connected component.
        let pairs = || (0..self.edges.len()).flat_map(|from| self.awaited(from).map(move |to| (from, to)));
        let mut awaited_by = vec![Vec::new(); self.edges.len()];
        pairs().for_each(|(from, to)| awaited_by[to].push(from));
        let mut components = vec![None; self.edges.len()];
        for first in self.post_order().into_iter().rev() {
            let mut stack = vec![first];
            while let Some(node) = stack.pop() {
                if components[node].is_none() {
                    components[node] = Some(first);
                    stack.extend(&awaited_by[node]);
                }
            }
        }
        pairs().filter(|(from, to)| components[*from] == components[*to]).collect()
    }

    /// All nodes, in the order in which a depth-first search along the awaited edges leaves them.
    fn post_order(&self) -> Vec<usize> {
        let mut is_seen = vec![false; self.edges.len()];
        let mut order = Vec::new();
        for first in 0..self.edges.len() {
            if std::mem::replace(&mut is_seen[first], true) {
                continue;
            }
            let mut stack = vec![(first, self.awaited(first))];
            while let Some((node, awaited)) = stack.last_mut() {
                if let Some(next) = awaited.find(|next| !is_seen[*next]) {
                    is_seen[next] = true;
                    stack.push((next, self.awaited(next)));
                } else {
                    order.push(*node);
                    stack.pop();
                }
            }
        }
        order
    }

    fn awaited(&self, node: usize) -> impl Iterator<Item = usize> {
        self.edges[node].iter().filter(|edge| edge.is_awaited).map(|edge| edge.to)
    }
}
