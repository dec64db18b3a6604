//! The graph of needs. Each node is a revision, and each edge leads from a dependant to one of its dependencies.
//!
//! Nodes are indices. Every walk takes time linear in the number of edges.

use std::collections::{HashSet, VecDeque};

/// A node's own state, which decides whether it keeps its dependencies running.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// The node has no pods, and keeps no dependency running.
    Asleep,
    /// The node has no demand of its own, but still has a pod. It keeps its direct dependencies, to which it may
    /// still save. The members of a cycle stop together, unless one awaits the other.
    HasPods,
    /// The node dozes. It keeps all its dependencies, which may doze too.
    Dozing,
    /// The node has demand of its own. It keeps all its dependencies awake.
    Active,
}

impl State {
    /// Returns the name in diagnostics and stored files. It must not change.
    pub const fn as_str(self) -> &'static str {
        match self {
            State::Asleep => "asleep",
            State::HasPods => "has-pods",
            State::Dozing => "dozing",
            State::Active => "active",
        }
    }

    pub fn parse(name: &str) -> Option<State> {
        [State::Asleep, State::HasPods, State::Dozing, State::Active].into_iter().find(|state| state.as_str() == name)
    }
}

/// An edge from a dependant to one of its dependencies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Edge {
    /// The dependency.
    pub to: usize,
    /// Whether the dependant's first pod waits until the dependency is ready.
    pub is_awaited: bool,
}

/// A node that keeps another node from scaling to zero.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Keeper {
    pub node: usize,
    /// The state of `node`.
    pub state: State,
}

#[derive(Clone, Debug, Default)]
pub struct Graph {
    /// The edges that leave each node.
    edges: Vec<Vec<Edge>>,
    is_dependency: Vec<bool>,
    /// Nodes on a common cycle of any edges have the same label.
    cycles: Vec<Option<usize>>,
}

impl Graph {
    /// Builds the graph from the edges that leave each node.
    ///
    /// # Panics
    /// If an edge leads to a node that does not exist.
    pub fn new(edges: Vec<Vec<Edge>>) -> Graph {
        let mut is_dependency = vec![false; edges.len()];
        for edge in edges.iter().flatten() {
            is_dependency[edge.to] = true;
        }
        let graph = Graph { edges, is_dependency, cycles: Vec::new() };
        Graph { cycles: graph.components(|_| true), ..graph }
    }

    /// Whether an edge leads to the node.
    pub fn is_dependency(&self, node: usize) -> bool {
        self.is_dependency[node]
    }

    /// Returns the keeper of each node, given the state of each node.
    ///
    /// An active keeper is preferred to a dozing one, and a dozing one to one that only has pods. No node keeps itself
    /// through a cycle.
    pub fn keepers(&self, states: &[State]) -> Vec<Option<Keeper>> {
        // A *source* is an active or dozing node, from which a walk begins. Each node records and passes on only the
        // first two sources that reach it, which keeps the walk linear. One would not be enough: in a cycle, the next
        // node may be the first source itself, which only the second source can keep.
        let mut reached_by = vec![[None; 2]; self.edges.len()];
        self.walk_from(nodes_in(State::Active, states), &mut reached_by);
        self.walk_from(nodes_in(State::Dozing, states), &mut reached_by);

        let mut keepers = Vec::with_capacity(reached_by.len());
        for [first_source, _] in reached_by {
            keepers.push(first_source.map(|node| Keeper { node, state: states[node] }));
        }
        for node in nodes_in(State::HasPods, states) {
            for dependency in self.along(node, |edge| edge.is_awaited || self.cycles[edge.to] != self.cycles[node]) {
                keepers[dependency].get_or_insert(Keeper { node, state: State::HasPods });
            }
        }
        keepers
    }

    /// Walks breadth first from all `sources`, and records each source at the other nodes that it reaches. A source
    /// does not pass a node that has already recorded two.
    fn walk_from(&self, sources: impl Iterator<Item = usize>, reached_by: &mut [[Option<usize>; 2]]) {
        let mut queue: VecDeque<_> = sources.map(|source| (source, source)).collect();
        while let Some((node, source)) = queue.pop_front() {
            for edge in &self.edges[node] {
                let recorded = &mut reached_by[edge.to];
                if edge.to == source || recorded.contains(&Some(source)) {
                    continue;
                }
                if let Some(free) = recorded.iter_mut().find(|entry| entry.is_none()) {
                    *free = Some(source);
                    queue.push_back((edge.to, source));
                }
            }
        }
    }

    /// Whether `node` and its direct and indirect dependencies together number more than `limit`.
    pub fn reaches_more_than(&self, node: usize, limit: usize) -> bool {
        let mut visited = HashSet::from([node]);
        let mut stack = vec![node];
        while visited.len() <= limit
            && let Some(node) = stack.pop()
        {
            for edge in &self.edges[node] {
                if visited.insert(edge.to) {
                    stack.push(edge.to);
                }
            }
        }
        visited.len() > limit
    }

    /// Returns the awaited edges that form cycles, each as its dependant and its dependency. The nodes of such a cycle
    /// would wait for each other forever.
    pub fn deadlocks(&self) -> HashSet<(usize, usize)> {
        let is_awaited = |edge: &Edge| edge.is_awaited;
        let components = self.components(is_awaited);
        self.pairs(is_awaited).filter(|(from, to)| components[*from] == components[*to]).collect()
    }

    /// Labels each node with its strongly connected component of the edges that `count`, by Kosaraju's algorithm.
    fn components(&self, count: fn(&Edge) -> bool) -> Vec<Option<usize>> {
        let mut needed_by = vec![Vec::new(); self.edges.len()];
        for (from, to) in self.pairs(count) {
            needed_by[to].push(from);
        }
        // In reverse post-order, a root's component is the unlabelled nodes that it reaches over reversed edges.
        let mut components = vec![None; self.edges.len()];
        for root in self.post_order(count).into_iter().rev() {
            let mut stack = vec![root];
            while let Some(node) = stack.pop() {
                if components[node].is_none() {
                    components[node] = Some(root);
                    stack.extend(&needed_by[node]);
                }
            }
        }
        components
    }

    /// Returns all nodes in the order in which a depth-first search along the edges that `count` finishes them.
    fn post_order(&self, count: fn(&Edge) -> bool) -> Vec<usize> {
        let mut is_visited = vec![false; self.edges.len()];
        let mut order = Vec::new();
        for root in 0..self.edges.len() {
            if is_visited[root] {
                continue;
            }
            is_visited[root] = true;
            let mut stack = vec![(root, self.along(root, count))];
            while let Some((node, dependencies)) = stack.last_mut() {
                if let Some(next) = dependencies.find(|next| !is_visited[*next]) {
                    is_visited[next] = true;
                    stack.push((next, self.along(next, count)));
                } else {
                    order.push(*node);
                    stack.pop();
                }
            }
        }
        order
    }

    /// Returns the dependencies of `node` along the edges that `count`.
    fn along(&self, node: usize, count: impl Fn(&Edge) -> bool) -> impl Iterator<Item = usize> {
        self.edges[node].iter().filter(move |edge| count(edge)).map(|edge| edge.to)
    }

    /// Returns each edge that counts as its dependant and its dependency.
    fn pairs(&self, count: fn(&Edge) -> bool) -> impl Iterator<Item = (usize, usize)> {
        (0..self.edges.len()).flat_map(move |from| self.along(from, count).map(move |to| (from, to)))
    }
}

/// Returns the nodes that are in `state`.
fn nodes_in(state: State, states: &[State]) -> impl Iterator<Item = usize> {
    (0..states.len()).filter(move |node| states[*node] == state)
}
