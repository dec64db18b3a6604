//! Finds the best matching rule among one host's routes.

use super::path;
use super::split::Split;
use http::header::{HOST, HeaderName};
use plumbing::internal::is_same_name;
use plumbing::message::view::RequestHead;
use routes::{Match, PathMatch, Route, Rule};
use std::cmp::Reverse;
use std::collections::HashSet;
use std::sync::Arc;

/// A rule with the state of its split, which survives changes to other routes.
pub(crate) struct LiveRule {
    pub(crate) route: Arc<Route>,
    index: usize,
    split: Split,
}

impl LiveRule {
    pub(super) fn all_of(route: &Arc<Route>) -> Vec<Arc<LiveRule>> {
        let live =
            |index, rule: &Rule| LiveRule { route: route.clone(), index, split: Split::new(rule.backends.len()) };
        route.rules.iter().enumerate().map(|(index, rule)| Arc::new(live(index, rule))).collect()
    }

    pub(crate) fn spec(&self) -> &Rule {
        &self.route.rules[self.index]
    }

    /// True if it makes no difference to a request which of the two matches.
    pub(super) fn acts_like(&self, other: &LiveRule) -> bool {
        let (one, other) = (self.spec(), other.spec());
        one.backends == other.backends && one.filters == other.filters && one.redirect == other.redirect
    }

    pub(super) fn next_backend(&self) -> Option<usize> {
        self.split.next(self.spec().backends.iter().map(|backend| backend.weight))
    }
}

/// One match of one rule.
struct Entry {
    /// What a matching path starts with.
    prefix: Box<str>,
    rule: Arc<LiveRule>,
    index: usize,
}

impl Entry {
    /// `None` for a rule that matches everything.
    fn conditions(&self) -> Option<&Match> {
        self.rule.spec().matches.get(self.index)
    }

    /// Smaller is better.
    fn precedence(&self) -> impl Ord {
        let specificity = self.conditions().map(|Match { path, method, headers, query }| {
            (matches!(path, PathMatch::Exact(_)), method.is_some(), headers.len(), query.len())
        });
        (sort_key(self.prefix.as_bytes()), Reverse(specificity.unwrap_or_default()))
    }
}

fn sort_key(prefix: &[u8]) -> (Reverse<usize>, &[u8]) {
    (Reverse(prefix.len()), prefix)
}

/// Matches in order of precedence, which also allows a binary search for each prefix length.
pub(super) struct RuleIndex {
    entries: Box<[Entry]>,
    /// The names in header conditions that apps also know by another spelling.
    headers: Box<[HeaderName]>,
}

impl RuleIndex {
    /// Between equal matches the earlier rule wins.
    pub(super) fn new(rules: &[Arc<LiveRule>]) -> RuleIndex {
        let mut entries = Vec::with_capacity(rules.len());
        for rule in rules {
            let matches = &rule.spec().matches;
            entries.extend((0..matches.len().max(1)).map(|index| {
                let prefix = match matches.get(index).map(|conditions| &conditions.path) {
                    Some(PathMatch::Prefix(prefix)) => prefix.trim_end_matches('/'),
                    Some(PathMatch::StartsWith(root)) if &**root == "/" => "",
                    other => other.map_or("", PathMatch::text),
                };
                Entry { prefix: path::key(&path::normalize(prefix)).into(), rule: rule.clone(), index }
            }));
        }
        entries.sort_by(|a, b| a.precedence().cmp(&b.precedence()));
        let conditions = entries.iter().filter_map(Entry::conditions).flat_map(|conditions| &conditions.headers);
        let names = conditions.map(|(name, _)| name).filter(|name| name.as_str().contains(['-', '_']));
        let headers = names.cloned().collect::<HashSet<_>>().into_iter().collect();
        RuleIndex { entries: entries.into(), headers }
    }

    pub(super) fn has_spellings(&self) -> bool {
        !self.headers.is_empty()
    }

    /// Removes `X_Beta` where a rule looks at `X-Beta`: the app would see a header that the rule did not.
    pub(super) fn remove_other_spellings(&self, head: &mut impl RequestHead) {
        if self.has_spellings() {
            let names = || self.headers.iter().map(|name| name.as_str().as_bytes());
            head.remove_headers(|sent| {
                names().any(|name| is_same_name(name, sent)) && !names().any(|name| name.eq_ignore_ascii_case(sent))
            });
        }
    }

    /// The best rule for a [`path::key`], and how many bytes of that it matched.
    pub(super) fn find(&self, head: &impl RequestHead, path: &str) -> Option<(&Arc<LiveRule>, usize)> {
        let (mut rest, mut length) = (&self.entries[..], path.len());
        loop {
            length = length.min(rest.first()?.prefix.len());
            let (prefix, tail) = path.as_bytes().split_at(length);
            rest = &rest[rest.partition_point(|entry| sort_key(entry.prefix.as_bytes()) < sort_key(prefix))..];
            let mut candidates = rest.iter().take_while(|entry| entry.prefix.as_bytes() == prefix);
            if let Some(entry) = candidates.find(|entry| entry.conditions().is_none_or(|all| hold(all, head, tail))) {
                return Some((&entry.rule, length));
            }
            rest = &rest[rest.partition_point(|entry| entry.prefix.len() >= length)..];
        }
    }
}

/// `tail` is what follows the match's prefix in the path.
fn hold(conditions: &Match, head: &impl RequestHead, tail: &[u8]) -> bool {
    let path = match conditions.path {
        PathMatch::Exact(_) => tail.is_empty(),
        PathMatch::Prefix(_) => matches!(tail, [] | [b'/', ..]),
        PathMatch::StartsWith(_) => true,
    };
    path && conditions.method.as_ref().is_none_or(|method| method == head.method())
        && conditions.headers.iter().all(|(name, value)| match name == HOST {
            true => value == head.host(),
            false => head.header_values(name.as_str()).any(|sent| value == sent),
        })
        && conditions.query.iter().all(|(name, value)| {
            let mut parameters = form_urlencoded::parse(head.path_and_query().1.get(1..).unwrap_or("").as_bytes());
            parameters.find(|(sent, _)| sent == &**name).is_some_and(|(_, sent)| sent == **value)
        })
}

#[cfg(test)]
mod tests {
    use super::*;
    use http::{Method, Request};

    fn random_path(random: &mut fastrand::Rng) -> String {
        path::key(&String::from_iter((0..random.usize(1..4)).map(|_| random.choice(["/a", "/b", "/ab", "/"]).unwrap())))
    }

    /// The specification's precedence, for a GET with `x: 1` and `?q=1`.
    fn rank(conditions: &Match, path: &str) -> Option<impl Ord> {
        let (exact, text) = (matches!(conditions.path, PathMatch::Exact(_)), conditions.path.text());
        let prefix = text.trim_end_matches('/');
        let holds = if exact { path == text } else { format!("{path}/").starts_with(&format!("{prefix}/")) }
            && conditions.method != Some(Method::POST)
            && conditions.headers.iter().all(|(_, value)| value == "1")
            && conditions.query.iter().all(|(_, value)| &**value == "1");
        holds.then(|| {
            (exact, prefix.len(), conditions.method.is_some(), conditions.headers.len(), conditions.query.len())
        })
    }

    #[test]
    fn the_index_agrees_with_trying_every_rule() {
        let (mut random, mut matched) = (fastrand::Rng::with_seed(1), 0);
        for _ in 0..2000 {
            let rule = |_| {
                let conditions = Match {
                    path: [PathMatch::Exact, PathMatch::Prefix][random.usize(..2)](random_path(&mut random).into()),
                    method: random.choice([None, Some(Method::GET), Some(Method::POST)]).unwrap(),
                    headers: Vec::from_iter(random.bool().then(|| ("x".parse().unwrap(), random.u16(1..3).into()))),
                    query: Vec::from_iter(random.bool().then(|| ("q".into(), random.u8(1..3).to_string().into()))),
                };
                Rule { matches: vec![conditions], ..Rule::default() }
            };
            let route = Arc::new(Route { name: "r".into(), rules: (0..30).map(rule).collect(), probe_hash: None });
            let path = random_path(&mut random);
            let head = Request::get(format!("{path}?q=%31&q=2")).header("x", "1").body(()).unwrap().into_parts().0;
            let ranked =
                (0..30).filter_map(|index| Some((rank(&route.rules[index].matches[0], &path)?, Reverse(index))));
            let found = RuleIndex::new(&LiveRule::all_of(&route)).find(&head, &path).map(|(rule, _)| rule.index);
            assert_eq!(found, ranked.max().map(|(_, Reverse(index))| index), "{path} in {route:?}");
            matched += usize::from(found.is_some());
        }
        assert!(matched > 1000, "{matched}");
    }
}
