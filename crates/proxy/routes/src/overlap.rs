//! Finds what is wrong with access checks between routes: open rules that lead to what another rule
//! guards, and auth requests that no rule serves.

use crate::guards::AuthServer;
use crate::host::covers;
use crate::pattern::literal_start;
use crate::rule::{Match, Route, Rule};
use crate::{Host, Target};
use std::collections::HashMap;
use std::hash::Hash;

/// A route on one port, for one host. `Source` names it to the platform.
pub struct Placed<'a, Port, Source> {
    pub port: Port,
    pub host: &'a Host,
    pub route: &'a Route,
    pub source: Source,
}

impl<Port: Eq, Source> Placed<'_, Port, Source> {
    fn is_beside(&self, other: &Self) -> bool {
        self.port == other.port && self.host == other.host
    }
}

/// A path of a guarded backend that is also served without a check.
pub struct Overlap<'p, 'a, Port, Source> {
    pub guarded: &'p Placed<'a, Port, Source>,
    pub open: &'p Placed<'a, Port, Source>,
    pub path: &'a str,
}

/// The first overlap of each guarded rule.
///
/// An open rule for the same host and port is no overlap: that is how a path is excepted from a check.
pub fn overlaps<'p, 'a, Port: Eq + Hash, Source>(
    all: &'p [Placed<'a, Port, Source>],
) -> Vec<Overlap<'p, 'a, Port, Source>> {
    let rules = || all.iter().flat_map(|placed| placed.route.rules.iter().map(move |rule| (placed, rule)));
    let mut checks = HashMap::<_, Vec<&Rule>>::new();
    for (placed, rule) in rules().filter(|(_, rule)| rule.controls_access()) {
        checks.entry((&placed.port, placed.host)).or_default().push(rule);
    }
    if checks.is_empty() {
        return Vec::new();
    }
    // Each run has the rules of one port and host, so that a guarded rule can pass over those of its own.
    let mut open_rules = HashMap::<&Target, Vec<Vec<(&Placed<'a, Port, Source>, &Rule)>>>::new();
    for (placed, rule) in rules().filter(|(_, rule)| !rule.controls_access()) {
        for target in targets(rule) {
            let runs = open_rules.entry(target).or_default();
            match runs.last_mut() {
                Some(run) if run[0].0.is_beside(placed) => run.push((placed, rule)),
                _ => runs.push(vec![(placed, rule)]),
            }
        }
    }
    let mut found = Vec::new();
    for (guarded, rule) in rules().filter(|(_, rule)| rule.controls_access()) {
        let runs = targets(rule).filter_map(|target| open_rules.get(target)).flatten();
        let mut others = runs.filter(|run| !run[0].0.is_beside(guarded)).flatten();
        found.extend(others.find_map(|&(open, open_rule)| {
            let own_checks = checks.get(&(&open.port, open.host)).map_or(&[][..], Vec::as_slice);
            let is_unchecked = |path: &&str| !own_checks.iter().any(|check| serves(check, path));
            let is_narrower = open.port == guarded.port && covers(guarded.host, open.host);
            let guarded_paths = sample_paths(rule).filter(|path| serves(open_rule, path));
            let taken_paths = sample_paths(open_rule).filter(|path| is_narrower && serves(rule, path));
            guarded_paths.chain(taken_paths).find(is_unchecked).map(|path| Overlap { guarded, open, path })
        }));
    }
    found
}

/// The routes whose auth request goes to their own host, where no rule has its path. With that path.
pub fn unserved_auth_paths<'p, 'a, Port: Eq + Hash, Source>(
    all: &'p [Placed<'a, Port, Source>],
) -> Vec<(&'p Placed<'a, Port, Source>, String)> {
    let auth_path = |rule: &Rule| {
        let auth = rule.guards.as_ref()?.external_auth.as_ref().filter(|auth| auth.server == AuthServer::SameHost)?;
        let target = auth.target.expand(|_| "".into());
        target.split('?').next().map(str::to_owned)
    };
    let mut by_host = HashMap::<&Host, Vec<_>>::new();
    all.iter().for_each(|placed| by_host.entry(placed.host).or_default().push(placed));
    let is_served = |guarded: &Placed<'a, Port, Source>, path: &str| {
        let has_path = |other: &Placed<'a, Port, Source>| {
            let mut rules = other.route.rules.iter().filter(|rule| !rule.is_default && auth_path(rule).is_none());
            other.port == guarded.port && rules.any(|rule| serves(rule, path))
        };
        match guarded.host {
            Host::Exact(_) => by_host[guarded.host].iter().any(|other| has_path(other)),
            wildcard => all.iter().any(|other| covers(wildcard, other.host) && has_path(other)),
        }
    };
    let paths = all.iter().filter_map(|placed| Some((placed, placed.route.rules.iter().find_map(auth_path)?)));
    // The routes of a host mostly share one auth path.
    let mut known = HashMap::new();
    let is_unserved = |&(placed, ref path): &(&'p Placed<'a, Port, Source>, String)| {
        !*known.entry((&placed.port, placed.host, path.clone())).or_insert_with(|| is_served(placed, path))
    };
    paths.filter(is_unserved).collect()
}

fn targets(rule: &Rule) -> impl Iterator<Item = &Target> {
    rule.backends.iter().map(|backend| &backend.target).filter(|target| **target != Target::Unresolved)
}

fn serves(rule: &Rule, path: &str) -> bool {
    rule.matches.is_empty() || rule.matches.iter().any(|conditions| conditions.covers(path))
}

/// For each of its matches, the shortest path that it may serve.
fn sample_paths(rule: &Rule) -> impl Iterator<Item = &str> {
    fn shortest(conditions: &Match) -> &str {
        match conditions.path_pattern().map(|pattern| literal_start(pattern.text())) {
            Some("") => "/",
            Some(start) => start,
            None => conditions.path.text(),
        }
    }
    rule.matches.iter().map(shortest).chain(rule.matches.is_empty().then_some("/"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::guards::Guards;
    use crate::{Backend, Filters, PathMatch};

    /// A rule is `PORT HOST PREFIX BACKEND`, with a final `!` if it has a check.
    fn found(rules: &[&str]) -> Vec<String> {
        let parse = |text: &&str| {
            let words: Vec<_> = text.split(' ').collect();
            let backend = Backend { target: Target::Upstream(words[3].into()), weight: 1, filters: Filters::default() };
            let rule = Rule {
                matches: vec![Match { path: PathMatch::Prefix(words[2].into()), ..Match::default() }],
                backends: vec![backend],
                guards: (words.len() > 4).then(Guards::closed),
                ..Rule::default()
            };
            (words[0].to_owned(), words[1].parse::<Host>().unwrap(), Route { rules: vec![rule], ..Route::default() })
        };
        let parsed: Vec<_> = rules.iter().map(parse).collect();
        let placed: Vec<_> =
            parsed.iter().map(|(port, host, route)| Placed { port, host, route, source: () }).collect();
        overlaps(&placed)
            .iter()
            .map(|overlap| format!("{} {}{}", overlap.open.port, overlap.open.host, overlap.path))
            .collect()
    }

    #[test]
    fn another_host_port_or_wildcard_that_leads_to_a_guarded_path_is_found() {
        for (open, expected) in [
            ("80 b.x / app", "80 b.x/admin"),
            ("81 a.x / app", "81 a.x/admin"),
            ("80 *.x /admin app", "80 *.x/admin"),
            ("80 * / app", "80 */admin"),
        ] {
            assert_eq!(found(&["80 a.x /admin app !", open]), [expected]);
        }
        assert_eq!(found(&["80 *.x / app !", "80 a.x /api app"]), ["80 a.x/api"]);
    }

    #[test]
    fn exceptions_other_backends_and_other_paths_are_no_overlap() {
        for rules in [
            &["80 a.x / app !", "80 a.x /healthz app"][..],
            &["80 a.x /admin app !", "80 a.x / app"],
            &["80 a.x /admin app !", "80 b.x / other"],
            &["80 a.x /admin app !", "80 b.x /administrator app"],
            &["80 a.x /admin app !", "80 b.x / app", "80 b.x /admin app !"],
        ] {
            assert_eq!(found(rules), [""; 0], "{rules:?}");
        }
    }
}
