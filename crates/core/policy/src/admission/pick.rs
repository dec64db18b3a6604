//! Load balancing: picks one of the pods that have free capacity.

use super::subsets::{Subset, Subsets};
use model::compat::Compat;

/// The rule by which a pod is chosen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rule {
    /// The less loaded of two random pods. This is the rule for pods without a concurrency limit.
    LeastOfTwo,
    /// The first pod with a free slot: Knative's rule for limits of 1 to 3.
    FirstFree,
    /// The next pod with a free slot after the last one chosen.
    RoundRobin,
}

impl Rule {
    /// Returns Knative's rule for a concurrency limit, where 0 means no limit.
    pub fn for_limit(container_concurrency: u32) -> Rule {
        match container_concurrency {
            0 => Rule::LeastOfTwo,
            1..=3 => Rule::FirstFree,
            _ => Rule::RoundRobin,
        }
    }

    /// Returns the rule for a concurrency limit in the given mode.
    ///
    /// The default mode avoids [`Rule::FirstFree`]. A pod that refuses requests at once always has a free slot, so as
    /// the first pod it would get all requests.
    pub fn in_mode(container_concurrency: u32, compat: Compat) -> Rule {
        match (Rule::for_limit(container_concurrency), compat) {
            (Rule::FirstFree, Compat::Better) => Rule::RoundRobin,
            (rule, _) => rule,
        }
    }
}

/// A pod's load, as the load balancer sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Candidate {
    /// Requests at the pod now.
    pub in_flight: u32,
    /// Whether the pod may take another request.
    pub free: bool,
}

/// Returns the index of the chosen pod, or `None` if no pod is free.
///
/// `cursor` is the round-robin position. `draw` is 64 random bits, from which [`Rule::LeastOfTwo`] selects its two
/// pods. The first of the two wins a tie.
pub fn pick(rule: Rule, pods: &[Candidate], cursor: &mut usize, draw: u64) -> Option<usize> {
    let mut free = Subsets::<1>::default();
    for (position, pod) in pods.iter().enumerate() {
        free.update(position, 0, pod.free.into());
    }
    Choice { free: free.get(0), pods: pods.len(), draw }.pick(rule, cursor, |position| pods[position].in_flight)
}

/// The inputs of [`pick`], for a caller that keeps track of its free pods.
#[derive(Clone, Copy)]
pub(super) struct Choice<'a, const N: usize> {
    pub(super) free: Subset<'a, N>,
    /// The number of all pods.
    pub(super) pods: usize,
    pub(super) draw: u64,
}

impl<const N: usize> Choice<'_, N> {
    /// `in_flight` returns the requests at the pod in a position.
    pub(super) fn pick(self, rule: Rule, cursor: &mut usize, in_flight: impl Fn(usize) -> u32) -> Option<usize> {
        if rule == Rule::RoundRobin && *cursor >= self.pods {
            *cursor = 0;
        }
        if self.free.is_empty() {
            return None;
        }
        match rule {
            Rule::FirstFree => self.free.first_from(0),
            Rule::RoundRobin => {
                let found = self.free.first_from(*cursor).or_else(|| self.free.first_from(0))?;
                *cursor = found + 1;
                Some(found)
            }
            Rule::LeastOfTwo => self.least_of_two(in_flight),
        }
    }

    fn least_of_two(self, in_flight: impl Fn(usize) -> u32) -> Option<usize> {
        let free = self.free.len();
        let nth_free = |n| if free == self.pods { Some(n) } else { self.free.nth(n) };
        if free == 1 {
            return nth_free(0);
        }
        // The draw's low half selects a free pod, and its high half the distance to a different one.
        let start = (self.draw as u32) as usize % free;
        let distance = 1 + (self.draw >> 32) as usize % (free - 1);
        let first = nth_free(start)?;
        let second = nth_free((start + distance) % free)?;
        Some(if in_flight(second) < in_flight(first) { second } else { first })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pods(loads: &[(u32, bool)]) -> Vec<Candidate> {
        loads.iter().map(|&(in_flight, free)| Candidate { in_flight, free }).collect()
    }

    #[test]
    fn the_rule_follows_the_limit() {
        let rules: Vec<Rule> = [0, 1, 3, 4, 100].into_iter().map(Rule::for_limit).collect();
        assert_eq!(rules, [Rule::LeastOfTwo, Rule::FirstFree, Rule::FirstFree, Rule::RoundRobin, Rule::RoundRobin]);
    }

    #[test]
    fn round_robin_goes_on_after_the_last_chosen_and_skips_full_pods() {
        let all = pods(&[(0, true), (0, false), (0, true)]);
        let mut cursor = 0;
        let chosen: Vec<_> = (0..4).map(|_| pick(Rule::RoundRobin, &all, &mut cursor, 0)).collect();
        assert_eq!(chosen, [Some(0), Some(2), Some(0), Some(2)]);
        assert_eq!(pick(Rule::RoundRobin, &pods(&[(1, false)]), &mut cursor, 0), None);
    }

    #[test]
    fn round_robin_restarts_after_the_pod_list_shrinks() {
        let mut cursor = 3;
        assert_eq!(pick(Rule::RoundRobin, &[], &mut cursor, 0), None);
        assert_eq!(pick(Rule::RoundRobin, &pods(&[(0, true); 4]), &mut cursor, 0), Some(0));
        cursor = 3;
        assert_eq!(pick(Rule::RoundRobin, &pods(&[(1, false); 4]), &mut cursor, 0), None);
        assert_eq!(cursor, 3, "nothing was chosen");
    }

    #[test]
    fn of_two_drawn_pods_the_less_loaded_is_taken() {
        let all = pods(&[(9, true), (1, true)]);
        for draw in 0..64 {
            assert_eq!(pick(Rule::LeastOfTwo, &all, &mut 0, draw), Some(1));
        }
        assert_eq!(pick(Rule::LeastOfTwo, &[], &mut 0, 7), None);
        assert_eq!(pick(Rule::LeastOfTwo, &pods(&[(5, false), (5, true)]), &mut 0, 7), Some(1));
    }

    #[test]
    fn two_draws_over_equal_pods_reach_each_of_them() {
        let all = pods(&[(0, true); 5]);
        let mut hits = [0; 5];
        for n in 0..5000u64 {
            let draw = n.wrapping_mul(0x9E37_79B9_7F4A_7C15);
            hits[pick(Rule::LeastOfTwo, &all, &mut 0, draw).unwrap()] += 1;
        }
        assert!(hits.iter().all(|&n| n > 700), "{hits:?}");
    }
}
