//! Finds the best matching rule among one host's routes.
//!
//! A rule applies to a request that meets any of the rule's *matches*. A match is a set of conditions on the path,
//! the method, the headers and the query, and it becomes one entry of a [`RuleIndex`].
//!
//! Entries with a literal path are sorted by the length of that path, longest first, so a lookup makes one binary
//! search for each length. Entries whose path is a *pattern*, which is a regular expression, are then tried in turn,
//! as long as they outrank the literal entry that matched.

use super::path;
use super::split::Split;
use super::table::Contents;
use crate::guards::{LiveGuards, Registry};
use crate::revision::sticky::Carrier;
use http::Method;
use http::header::{HOST, HeaderName, HeaderValue};
use http_proxy::message::fields::Field;
use http_proxy::message::request::RequestHead;
use http_proxy::message::spelling::is_same_name;
use routes::pattern::{Pattern, Subject};
use routes::rule::{Match, Route, Rule};
use routes::{Filters, PathMatch};
use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

/// A rule with the state of its guards and its traffic split. That state survives changes to other routes.
pub(crate) struct LiveRule {
    pub(crate) route: Arc<Route>,
    pub(crate) guards: Option<Arc<LiveGuards>>,
    /// Where the rule's clients carry their tags.
    pub(crate) sticky: Option<Arc<Carrier>>,
    /// Whether the rule or a backend changes requests or responses. Most do not.
    pub(super) has_filters: bool,
    /// Whether the refusal of a client outside the rule's audience has been logged.
    pub(crate) has_logged_refusal: AtomicBool,
    /// The rule's position in its route.
    index: usize,
    split: Split,
}

impl LiveRule {
    /// Creates the rules of `route`.
    pub(super) fn all_of(route: &Arc<Route>, registry: &mut Registry) -> Vec<Arc<LiveRule>> {
        (0..route.rules.len()).map(|index| Arc::new(LiveRule::new(route, index, registry))).collect()
    }

    fn new(route: &Arc<Route>, index: usize, registry: &mut Registry) -> LiveRule {
        let rule = &route.rules[index];
        let guards = rule.guards.as_ref().map(|guards| registry.get_or_create(&route.name, guards));
        let split = Split::new(rule.backends.len());
        let sticky = rule.sessions.as_deref().map(|sessions| Arc::new(Carrier::of_route(sessions)));
        let mut all_filters = rule.backends.iter().map(|backend| &backend.filters).chain([&rule.filters]);
        let has_filters = all_filters.any(|filters| *filters != Filters::default()) || !rule.success_headers.is_empty();
        LiveRule {
            route: route.clone(),
            guards,
            sticky,
            has_filters,
            has_logged_refusal: AtomicBool::new(false),
            index,
            split,
        }
    }

    pub(crate) fn spec(&self) -> &Rule {
        &self.route.rules[self.index]
    }

    /// Returns whether both rules treat a request in the same way.
    pub(super) fn acts_like(&self, other: &LiveRule) -> bool {
        let rule = self.spec();
        let other = other.spec();
        rule.backends == other.backends
            && rule.filters == other.filters
            && rule.redirect == other.redirect
            && rule.guards == other.guards
            && rule.rewrite == other.rewrite
    }

    /// Returns whether a guard, a filter or a backend's static response acts on the path of the rule's requests.
    fn reads_path(&self, table: &Contents) -> bool {
        let rule = self.spec();
        let guard_reads =
            rule.guards.as_ref().is_some_and(|guards| !guards.responses.is_empty() || guards.external_auth.is_some());
        let backend_reads = rule.backends.iter().any(|backend| {
            let wake_rules = table.resolve(&backend.target).and_then(|revision| revision.rules.load_full());
            backend.filters.path.is_some() || wake_rules.is_some_and(|rules| !rules.static_responses.is_empty())
        });
        guard_reads || backend_reads || rule.filters.path.is_some() || rule.rewrite.is_some() || rule.redirect.is_some()
    }

    /// Returns the index of the backend in a split that has the pod of the request's tag. A backend without weight gets
    /// no request, so that a rollback takes effect.
    #[inline(never)]
    pub(super) fn backend_with_session(&self, table: &Contents, head: &RequestHead) -> Option<usize> {
        let backends @ [_, _, ..] = &self.spec().backends[..] else { return None };
        backends.iter().position(|backend| {
            let Some(revision) = table.resolve(&backend.target) else { return false };
            let of_service = revision.sticky.load();
            let carrier = of_service.as_ref().or(self.sticky.as_ref());
            backend.weight > 0 && carrier.is_some_and(|carrier| carrier.has_tag(head, |tag| revision.has_pod(tag)))
        })
    }

    /// Chooses the backend for the next request, and returns its index.
    pub(super) fn next_backend(&self) -> Option<usize> {
        self.split.next(self.spec().backends.iter().map(|backend| backend.weight))
    }
}

/// The rules of one host pattern, indexed for lookup.
pub(super) struct RuleIndex {
    /// The entries with a literal path, sorted by [`Entry::literal_order`].
    literals: Box<[Entry]>,
    /// The entries whose path is a regular expression, highest [`Rank`] first.
    patterns: Box<[Entry]>,
    /// The header names in the rules' conditions that have other spellings, because apps may take `_` for `-`.
    ambiguous_headers: Box<[HeaderName]>,
}

impl RuleIndex {
    /// Indexes `rules`. Between equal matches the earlier rule wins.
    pub(super) fn new(rules: &[Arc<LiveRule>]) -> RuleIndex {
        let mut entries = Vec::with_capacity(rules.len());
        for rule in rules {
            // A rule without matches gets one entry, which matches every request.
            for match_index in 0..rule.spec().matches.len().max(1) {
                entries.push(Entry::new(rule, match_index, entries.len()));
            }
        }
        let header_names = entries.iter().filter_map(Entry::conditions).flat_map(Match::header_names);
        let ambiguous: HashSet<_> = header_names.filter(|name| name.as_str().contains(['-', '_'])).cloned().collect();

        let mut patterns: Box<[_]> = entries.extract_if(.., |entry| entry.has_path_pattern()).collect();
        patterns.sort_by(|a, b| b.rank().cmp(&a.rank()));
        entries.sort_by(|a, b| a.literal_order().cmp(&b.literal_order()));
        RuleIndex { literals: entries.into(), patterns, ambiguous_headers: ambiguous.into_iter().collect() }
    }

    pub(super) fn contains(&self, rule: &LiveRule) -> bool {
        self.literals.iter().chain(&self.patterns).any(|entry| std::ptr::eq(&*entry.rule, rule))
    }

    /// Returns whether a request's path can affect the choice of its rule, or what that rule does.
    pub(super) fn reads_path(&self, table: &Contents) -> bool {
        !self.patterns.is_empty()
            || self.literals.iter().any(|entry| !entry.prefix.is_empty() || entry.rule.reads_path(table))
    }

    pub(super) fn has_ambiguous_headers(&self) -> bool {
        !self.ambiguous_headers.is_empty()
    }

    /// Removes a header such as `X_Beta` if a rule matches on `X-Beta`. The app would otherwise see a value that the
    /// rule did not see.
    pub(super) fn remove_other_spellings(&self, head: &mut RequestHead) {
        if self.has_ambiguous_headers() {
            head.remove_if(|Field { spelled: sent_name, .. }| self.is_other_spelling(sent_name));
        }
    }

    /// Returns whether `sent_name` differs from an ambiguous name only in `-` and `_`, and no rule uses it as it is.
    #[inline]
    fn is_other_spelling(&self, sent_name: &[u8]) -> bool {
        let mut names = self.ambiguous_headers.iter().map(|name| name.as_str().as_bytes());
        let resembles_a_name = names.clone().any(|name| is_same_name(name, sent_name));
        resembles_a_name && !names.any(|name| name.eq_ignore_ascii_case(sent_name))
    }

    /// Returns the best rule for a [`path::key`], and how many bytes of the key it matched. That length is 0 for a
    /// regular expression.
    pub(super) fn find(&self, head: &RequestHead, key: &str) -> Option<(&Arc<LiveRule>, usize)> {
        let literal = self.find_literal(head, key);
        if !self.patterns.is_empty()
            && let Some(entry) = self.find_pattern(head, key, literal.map(|(entry, _)| entry))
        {
            return Some((&entry.rule, 0));
        }
        literal.map(|(entry, length)| (&entry.rule, length))
    }

    /// Returns the best matching entry with a regular expression, if it outranks `literal`.
    #[inline(never)]
    fn find_pattern(&self, head: &RequestHead, key: &str, literal: Option<&Entry>) -> Option<&Entry> {
        let literal_rank = literal.map(Entry::rank);
        for entry in &self.patterns {
            if literal_rank.as_ref().is_some_and(|literal_rank| entry.rank() <= *literal_rank) {
                break;
            }
            let pattern = entry.conditions().and_then(Match::path_pattern);
            let path_matches = pattern.is_some_and(|pattern| pattern.is_match(key.as_bytes()));
            // The pattern has checked the whole path, so no tail is left to check.
            if path_matches && entry.matches(head, b"") {
                return Some(entry);
            }
        }
        None
    }

    /// Returns the best matching entry with a literal path, and the length of that path.
    fn find_literal(&self, head: &RequestHead, key: &str) -> Option<(&Entry, usize)> {
        let mut remaining = &self.literals[..];
        let mut length = key.len();
        loop {
            // Each round tries the longest prefix of the key that a remaining entry could have.
            length = length.min(remaining.first()?.prefix.len());
            let (prefix, tail) = key.as_bytes().split_at(length);
            let first_candidate =
                remaining.partition_point(|entry| prefix_order(entry.prefix.as_bytes()) < prefix_order(prefix));
            remaining = &remaining[first_candidate..];
            let mut candidates = remaining.iter().take_while(|entry| entry.prefix.as_bytes() == prefix);
            if let Some(entry) = candidates.find(|entry| entry.matches(head, tail)) {
                return Some((entry, length));
            }
            let first_shorter = remaining.partition_point(|entry| entry.prefix.len() >= length);
            remaining = &remaining[first_shorter..];
        }
    }
}

/// One match of one rule.
struct Entry {
    /// What the key of a matching path starts with.
    prefix: Box<str>,
    rule: Arc<LiveRule>,
    /// The match's position in its rule.
    match_index: u32,
    /// The match's position among all matches of the host.
    position: u32,
}

/// Decides between matches with the same path. The fields are compared in order, and the greater value wins.
#[derive(Default, PartialEq, Eq, PartialOrd, Ord)]
struct Specificity {
    has_exact_path: bool,
    has_method: bool,
    headers: usize,
    query_parameters: usize,
}

/// Decides between matches of which at least one has a regular expression. As in ingress-nginx, an exact path comes
/// first, and then the longest text. The fields are compared in order, and the greater value wins.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Rank<'e> {
    /// Whether the path is exact, and the rule is not a default backend.
    is_exact_user_rule: bool,
    path_length: usize,
    path: &'e str,
    /// False for a default backend.
    is_user_rule: bool,
    specificity: Specificity,
    position: Reverse<u32>,
}

impl Entry {
    fn new(rule: &Arc<LiveRule>, match_index: usize, position: usize) -> Entry {
        let prefix = match rule.spec().matches.get(match_index).map(|conditions| &conditions.path) {
            Some(PathMatch::Prefix(prefix)) => prefix.trim_end_matches('/'),
            // Every path starts with `/`, so this match gets the same empty prefix as `Prefix("/")`.
            Some(PathMatch::StartsWith(root)) if &**root == "/" => "",
            Some(path) => path.text(),
            None => "",
        };
        let prefix = path::key(&path::normalize(prefix)).into();
        Entry { prefix, rule: rule.clone(), match_index: match_index as u32, position: position as u32 }
    }

    /// Returns the match's conditions, or `None` for a rule that matches every request.
    fn conditions(&self) -> Option<&Match> {
        self.rule.spec().matches.get(self.match_index as usize)
    }

    fn has_path_pattern(&self) -> bool {
        self.conditions().and_then(Match::path_pattern).is_some()
    }

    /// Returns the sort key of a literal entry. The longest prefix comes first. Within one prefix, the users' rules
    /// come before a default backend, and more specific matches before less specific ones.
    fn literal_order(&self) -> impl Ord {
        (prefix_order(self.prefix.as_bytes()), self.rule.spec().is_default, Reverse(self.specificity()))
    }

    fn specificity(&self) -> Specificity {
        let Some(conditions) = self.conditions() else { return Specificity::default() };
        let query_patterns = conditions.patterns.iter().filter(|(subject, _)| matches!(subject, Subject::Query(_)));
        Specificity {
            has_exact_path: matches!(conditions.path, PathMatch::Exact(_)),
            has_method: conditions.method.is_some(),
            headers: conditions.header_names().count(),
            query_parameters: conditions.query.len() + query_patterns.count(),
        }
    }

    fn rank(&self) -> Rank<'_> {
        let path = self.conditions().map_or("/", Match::path_text);
        let specificity = self.specificity();
        let is_user_rule = !self.rule.spec().is_default;
        Rank {
            is_exact_user_rule: specificity.has_exact_path && is_user_rule,
            path_length: path.len(),
            path,
            is_user_rule,
            specificity,
            position: Reverse(self.position),
        }
    }

    /// Returns whether the request meets the conditions. `tail` is what follows the entry's prefix in the path.
    #[inline]
    fn matches(&self, head: &RequestHead, tail: &[u8]) -> bool {
        let Some(conditions) = self.conditions() else { return true };
        if let Some(method) = &conditions.method
            && method != head.method
            && !self.is_preflight_for(method, head)
        {
            return false;
        }
        matches_except_method(conditions, head, tail)
    }

    /// Returns whether the request is a CORS preflight that asks for `method`. A rule for that method must get such a
    /// request too, so that its CORS guard can respond.
    #[cold]
    fn is_preflight_for(&self, method: &Method, head: &RequestHead) -> bool {
        head.method == Method::OPTIONS
            && self.rule.spec().guards.as_ref().is_some_and(|guards| guards.cors.is_some())
            && head.header("origin").is_some()
            && head.header("access-control-request-method") == Some(method.as_str().as_bytes())
    }
}

/// Returns a sort key that puts longer prefixes first, and prefixes of equal length in byte order.
fn prefix_order(prefix: &[u8]) -> (Reverse<usize>, &[u8]) {
    (Reverse(prefix.len()), prefix)
}

/// Checks the conditions on the path's end, the headers and the query. `tail` is what follows the match's prefix in
/// the path.
fn matches_except_method(conditions: &Match, head: &RequestHead, tail: &[u8]) -> bool {
    let path_matches = match conditions.path {
        PathMatch::Exact(_) => tail.is_empty(),
        PathMatch::Prefix(_) => matches!(tail, [] | [b'/', ..]),
        PathMatch::StartsWith(_) => true,
    };
    path_matches
        && conditions.headers.iter().all(|(name, value)| has_header(head, name, value))
        && conditions.query.iter().all(|(name, value)| query_parameter(head, name).is_some_and(|sent| sent == **value))
        && conditions.patterns.iter().all(|(subject, pattern)| matches_pattern(head, subject, pattern))
}

#[inline]
fn has_header(head: &RequestHead, name: &HeaderName, value: &HeaderValue) -> bool {
    if name == HOST {
        return value == head.host();
    }
    head.header_values(name.as_str()).any(|sent| value == sent)
}

#[inline]
fn matches_pattern(head: &RequestHead, subject: &Subject, pattern: &Pattern) -> bool {
    match subject {
        // `RuleIndex::find_pattern` has matched the path already, because it has the path's key.
        Subject::Path => true,
        Subject::Header(name) if name == HOST => pattern.is_match(head.host_bytes()),
        Subject::Header(name) => head.header_values(name.as_str()).any(|sent| pattern.is_match(sent)),
        Subject::Query(name) => query_parameter(head, name).is_some_and(|sent| pattern.is_match(sent.as_bytes())),
    }
}

/// Returns the first value of a query parameter.
fn query_parameter<'h>(head: &'h RequestHead, name: &str) -> Option<Cow<'h, str>> {
    let (_, query) = head.path_and_query();
    let without_question_mark = query.get(1..).unwrap_or("");
    let mut parameters = form_urlencoded::parse(without_question_mark.as_bytes());
    parameters.find(|(sent_name, _)| sent_name == name).map(|(_, value)| value)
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
                .find(&RequestHead::from(&head), &path)
                .map(|(rule, _)| rule.index);
            assert_eq!(found, ranked.max().map(|(_, Reverse(index))| index), "{path} in {route:?}");
            matched += usize::from(found.is_some());
        }
        assert!(matched > 1000, "{matched}");
    }
}
