//! Finds the best matching rule among one host's routes.

use super::path;
use super::split::Split;
use crate::guards::{LiveGuards, Registry};
use http::Method;
use http::header::{HOST, HeaderName};
use http_proxy::message::spelling::is_same_name;
use http_proxy::message::view::RequestHead;
use routes::PathMatch;
use routes::pattern::Subject;
use routes::rule::{Match, Route, Rule};
use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

/// A rule with the state of its split, which survives changes to other routes.
pub(crate) struct LiveRule {
    pub(crate) route: Arc<Route>,
    pub(crate) guards: Option<Arc<LiveGuards>>,
    /// The refusal of a client outside its audience has been logged.
    pub(crate) has_logged_refusal: AtomicBool,
    index: usize,
    split: Split,
}

impl LiveRule {
    pub(super) fn all_of(route: &Arc<Route>, registry: &mut Registry) -> Vec<Arc<LiveRule>> {
        let mut live = |index, rule: &Rule| {
            let guards = rule.guards.as_ref().map(|guards| registry.get(&route.name, guards));
            let split = Split::new(rule.backends.len());
            LiveRule { route: route.clone(), guards, has_logged_refusal: AtomicBool::new(false), index, split }
        };
        route.rules.iter().enumerate().map(|(index, rule)| Arc::new(live(index, rule))).collect()
    }

    pub(crate) fn spec(&self) -> &Rule {
        &self.route.rules[self.index]
    }

    /// True if it makes no difference to a request which of the two matches.
    pub(super) fn acts_like(&self, other: &LiveRule) -> bool {
        let one = self.spec();
        let other = other.spec();
        (&one.backends, &one.filters, &one.redirect) == (&other.backends, &other.filters, &other.redirect)
            && (&one.guards, &one.rewrite) == (&other.guards, &other.rewrite)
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
    index: u32,
    /// Its position among the host's matches.
    order: u32,
}

impl Entry {
    /// `None` for a rule that matches everything.
    fn conditions(&self) -> Option<&Match> {
        self.rule.spec().matches.get(self.index as usize)
    }

    /// Smaller is better.
    fn precedence(&self) -> impl Ord {
        (sort_key(self.prefix.as_bytes()), self.rule.spec().is_default, Reverse(self.specificity()))
    }

    /// Whether it has an exact path and a method, and how many headers and parameters.
    fn specificity(&self) -> (bool, bool, usize, usize) {
        self.conditions().map_or_else(Default::default, |all @ Match { path, method, query, patterns, .. }| {
            let parameters = patterns.iter().filter(|(subject, _)| matches!(subject, Subject::Query(_))).count();
            (
                matches!(path, PathMatch::Exact(_)),
                method.is_some(),
                all.header_names().count(),
                query.len() + parameters,
            )
        })
    }

    /// The precedence where paths are patterns, as in ingress-nginx: the longest text first. Smaller is better.
    fn rank(&self) -> impl Ord {
        let text = self.conditions().map_or("/", Match::path_text);
        let specificity = self.specificity();
        let is_written = !self.rule.spec().is_default;
        (Reverse((specificity.0 && is_written, text.len(), text, is_written, specificity)), self.order)
    }

    /// `tail` is what follows the entry's prefix in the path.
    #[inline]
    fn holds(&self, head: &impl RequestHead, tail: &[u8]) -> bool {
        self.conditions().is_none_or(|all| {
            all.method.as_ref().is_none_or(|method| method == head.method() || self.is_preflight_of(method, head))
                && hold(all, head, tail)
        })
    }

    /// A rule for one method must also get the preflights that ask for it. Its guards respond to them.
    #[cold]
    fn is_preflight_of(&self, method: &Method, head: &impl RequestHead) -> bool {
        head.method() == Method::OPTIONS
            && self.rule.spec().guards.as_ref().is_some_and(|guards| guards.cors.is_some())
            && head.header("origin").is_some()
            && head.header("access-control-request-method") == Some(method.as_str().as_bytes())
    }
}

fn sort_key(prefix: &[u8]) -> (Reverse<usize>, &[u8]) {
    (Reverse(prefix.len()), prefix)
}

/// Matches in order of precedence, which also allows a binary search for each prefix length.
pub(super) struct RuleIndex {
    entries: Box<[Entry]>,
    /// Those whose path is a pattern, by rank.
    patterns: Box<[Entry]>,
    /// The names in header conditions that apps also know by another spelling.
    headers: Box<[HeaderName]>,
}

impl RuleIndex {
    /// Between equal matches the earlier rule wins.
    pub(super) fn new(rules: &[Arc<LiveRule>]) -> RuleIndex {
        let mut entries = Vec::with_capacity(rules.len());
        for rule in rules {
            let matches = &rule.spec().matches;
            let first = entries.len();
            entries.extend((0..matches.len().max(1)).map(|index| {
                let prefix = match matches.get(index).map(|conditions| &conditions.path) {
                    Some(PathMatch::Prefix(prefix)) => prefix.trim_end_matches('/'),
                    Some(PathMatch::StartsWith(root)) if &**root == "/" => "",
                    other => other.map_or("", PathMatch::text),
                };
                let prefix = path::key(&path::normalize(prefix)).into();
                let order = (first + index) as u32;
                Entry { prefix, rule: rule.clone(), index: index as u32, order }
            }));
        }
        let names = entries.iter().filter_map(Entry::conditions).flat_map(Match::header_names);
        let names = names.filter(|name| name.as_str().contains(['-', '_']));
        let headers = names.cloned().collect::<HashSet<_>>().into_iter().collect();
        let is_pattern = |entry: &mut Entry| entry.conditions().and_then(Match::path_pattern).is_some();
        let mut patterns: Box<[_]> = entries.extract_if(.., is_pattern).collect();
        patterns.sort_by(|a, b| a.rank().cmp(&b.rank()));
        entries.sort_by(|a, b| a.precedence().cmp(&b.precedence()));
        RuleIndex { entries: entries.into(), patterns, headers }
    }

    pub(super) fn contains(&self, rule: &LiveRule) -> bool {
        self.entries.iter().chain(&self.patterns).any(|entry| std::ptr::eq(&*entry.rule, rule))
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
        let mut found = self.find_literal(head, path);
        if !self.patterns.is_empty() {
            found = self.find_pattern(head, path, found.map(|(entry, _)| entry)).map(|entry| (entry, 0)).or(found);
        }
        found.map(|(entry, length)| (&entry.rule, length))
    }

    /// The best pattern that outranks `literal`.
    #[inline(never)]
    fn find_pattern(&self, head: &impl RequestHead, path: &str, literal: Option<&Entry>) -> Option<&Entry> {
        let literal = literal.map(Entry::rank);
        let mut better = self.patterns.iter().take_while(|entry| literal.as_ref().is_none_or(|it| entry.rank() < *it));
        better.find(|entry| {
            let matches = |all: &Match| all.path_pattern().is_some_and(|pattern| pattern.is_match(path.as_bytes()));
            entry.conditions().is_some_and(matches) && entry.holds(head, b"")
        })
    }

    fn find_literal(&self, head: &impl RequestHead, path: &str) -> Option<(&Entry, usize)> {
        let mut rest = &self.entries[..];
        let mut length = path.len();
        loop {
            length = length.min(rest.first()?.prefix.len());
            let (prefix, tail) = path.as_bytes().split_at(length);
            rest = &rest[rest.partition_point(|entry| sort_key(entry.prefix.as_bytes()) < sort_key(prefix))..];
            let mut candidates = rest.iter().take_while(|entry| entry.prefix.as_bytes() == prefix);
            if let Some(entry) = candidates.find(|entry| entry.holds(head, tail)) {
                return Some((entry, length));
            }
            rest = &rest[rest.partition_point(|entry| entry.prefix.len() >= length)..];
        }
    }
}

/// Whether the conditions hold, apart from the method. `tail` is what follows the match's prefix in the path.
fn hold(conditions: &Match, head: &impl RequestHead, tail: &[u8]) -> bool {
    let path = match conditions.path {
        PathMatch::Exact(_) => tail.is_empty(),
        PathMatch::Prefix(_) => matches!(tail, [] | [b'/', ..]),
        PathMatch::StartsWith(_) => true,
    };
    path && conditions.headers.iter().all(|(name, value)| match name == HOST {
        true => value == head.host(),
        false => head.header_values(name.as_str()).any(|sent| value == sent),
    }) && conditions.query.iter().all(|(name, value)| parameter(head, name).is_some_and(|sent| sent == **value))
        && conditions.patterns.iter().all(|(subject, pattern)| match subject {
            // The caller has the path's key.
            Subject::Path => true,
            Subject::Header(name) if name == HOST => pattern.is_match(head.host_bytes()),
            Subject::Header(name) => head.header_values(name.as_str()).any(|sent| pattern.is_match(sent)),
            Subject::Query(name) => parameter(head, name).is_some_and(|sent| pattern.is_match(sent.as_bytes())),
        })
}

/// The first value of a query parameter.
fn parameter<'h>(head: &'h impl RequestHead, name: &str) -> Option<Cow<'h, str>> {
    let mut parameters = form_urlencoded::parse(head.path_and_query().1.get(1..).unwrap_or("").as_bytes());
    parameters.find(|(sent, _)| sent == name).map(|(_, value)| value)
}

#[cfg(test)]
mod tests {
    use super::*;
    use http::Request;

    fn random_path(random: &mut fastrand::Rng) -> String {
        path::key(&String::from_iter((0..random.usize(1..4)).map(|_| random.choice(["/a", "/b", "/ab", "/"]).unwrap())))
    }

    /// The specification's precedence, for a GET with `x: 1` and `?q=1`.
    fn rank(conditions: &Match, path: &str) -> Option<impl Ord> {
        let exact = matches!(conditions.path, PathMatch::Exact(_));
        let text = conditions.path.text();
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
        let mut random = fastrand::Rng::with_seed(1);
        let mut matched = 0;
        for _ in 0..2000 {
            let rule = |_| {
                let conditions = Match {
                    path: [PathMatch::Exact, PathMatch::Prefix][random.usize(..2)](random_path(&mut random).into()),
                    method: random.choice([None, Some(Method::GET), Some(Method::POST)]).unwrap(),
                    headers: Vec::from_iter(random.bool().then(|| ("x".parse().unwrap(), random.u16(1..3).into()))),
                    query: Vec::from_iter(random.bool().then(|| ("q".into(), random.u8(1..3).to_string().into()))),
                    patterns: [].into(),
                };
                Rule { matches: vec![conditions], ..Rule::default() }
            };
            let route = Arc::new(Route { name: "r".into(), rules: (0..30).map(rule).collect(), probe_hash: None });
            let path = random_path(&mut random);
            let head = Request::get(format!("{path}?q=%31&q=2")).header("x", "1").body(()).unwrap().into_parts().0;
            let ranked =
                (0..30).filter_map(|index| Some((rank(&route.rules[index].matches[0], &path)?, Reverse(index))));
            let found = RuleIndex::new(&LiveRule::all_of(&route, &mut Registry::default()))
                .find(&head, &path)
                .map(|(rule, _)| rule.index);
            assert_eq!(found, ranked.max().map(|(_, Reverse(index))| index), "{path} in {route:?}");
            matched += usize::from(found.is_some());
        }
        assert!(matched > 1000, "{matched}");
    }
}
