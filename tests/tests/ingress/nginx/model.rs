//! How ingress-nginx 1.15 chooses a rule: first the servers and locations that its controller makes of
//! Ingresses, then nginx's choice among them. It shares no code with the product.

use super::generate::{Ingress, PathType};
use regex::{Regex, RegexBuilder};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::OnceLock;

/// What becomes of a request without credentials. The number is an Ingress's.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Outcome {
    Challenged(usize),
    Served(usize),
    Redirected,
    NotFound,
}

#[derive(Clone, Debug)]
pub(super) struct Location {
    pub(super) path: String,
    pub(super) is_exact: bool,
    /// The Ingress whose basic auth it has.
    pub(super) auth: Option<usize>,
    /// The Ingress whose Service it leads to; `None` for the controller's 404.
    pub(super) backend: Option<usize>,
    use_regex: bool,
    rewrite_target: Option<&'static str>,
    /// The `/` that every server starts with, until a path replaces it.
    is_placeholder: bool,
    pattern: OnceLock<Regex>,
}

impl Location {
    fn new(path: &str, index: usize, ingress: &Ingress) -> Location {
        Location {
            path: path.into(),
            is_exact: false,
            auth: ingress.has_auth.then_some(index),
            backend: Some(index),
            use_regex: ingress.use_regex,
            rewrite_target: ingress.rewrite_target,
            is_placeholder: false,
            pattern: OnceLock::new(),
        }
    }

    fn pattern(&self) -> &Regex {
        self.pattern
            .get_or_init(|| RegexBuilder::new(&format!("^{}", self.path)).case_insensitive(true).build().unwrap())
    }

    fn asks_for_regex(&self) -> bool {
        self.use_regex || self.rewrite_target.is_some_and(|target| target != self.path)
    }

    fn outcome(&self) -> Outcome {
        self.auth.map(Outcome::Challenged).or(self.backend.map(Outcome::Served)).unwrap_or(Outcome::NotFound)
    }
}

/// Each host's locations, in the order of nginx.conf. The default server's host is empty.
#[derive(Debug)]
pub(super) struct Servers(pub(super) BTreeMap<&'static str, Vec<Location>>);

impl Servers {
    /// `None` if nginx would refuse the configuration for a repeated location.
    pub(super) fn new(ingresses: &[Ingress]) -> Option<Servers> {
        let mut servers = BTreeMap::from([("", vec![default_root(ingresses)])]);
        for (index, ingress) in ingresses.iter().enumerate() {
            for (host, _) in &ingress.rules {
                let backend = ingress.has_default_backend.then_some(index);
                let root = Location { backend, is_placeholder: true, ..Location::new("/", index, ingress) };
                servers.entry(host).or_insert(vec![root]);
            }
        }
        for (index, ingress) in ingresses.iter().enumerate() {
            for (host, paths) in &ingress.rules {
                for (path, kind) in paths {
                    let location =
                        Location { is_exact: *kind == PathType::Exact, ..Location::new(path, index, ingress) };
                    add(servers.get_mut(host)?, location);
                }
            }
        }
        for locations in servers.values_mut() {
            locations.sort_by_key(|location| Reverse((location.path.len(), location.path.clone())));
            *locations = split_prefixes(locations);
        }
        let is_repeated = |all: &[Location], one: &Location| {
            all.iter().filter(|other| other.path == one.path && other.is_exact == one.is_exact).count() > 1
        };
        let is_valid = |all: &Vec<Location>| is_regex(all) || !all.iter().any(|one| is_repeated(all, one));
        servers.values().all(is_valid).then_some(Servers(servers))
    }

    /// Also says whether a redirect leads to a guarded location.
    pub(super) fn choose(&self, host: &str, path: &str) -> (Outcome, bool) {
        let host = host.to_lowercase();
        let host = host.trim_end_matches(":80").trim_end_matches('.');
        let wildcard = host.split_once('.').map(|(_, domain)| format!("*.{domain}")).unwrap_or_default();
        let locations = [host, &wildcard, ""].iter().find_map(|name| self.0.get(*name)).unwrap();
        let path = normalize(path);
        let chosen = if is_regex(locations) {
            locations.iter().find(|location| location.pattern().is_match(&path))
        } else {
            let same = locations.iter().filter(|it| it.path == path).max_by_key(|it| it.is_exact);
            let with_slash = locations.iter().filter(|it| it.path == format!("{path}/")).max_by_key(|it| it.is_exact);
            if let (None, Some(location)) = (same, with_slash) {
                return (Outcome::Redirected, location.auth.is_some());
            }
            let prefixes = locations.iter().filter(|it| !it.is_exact && path.starts_with(&it.path));
            same.or(prefixes.max_by_key(|it| it.path.len()))
        };
        let chosen = chosen.expect("every server has a root");
        (chosen.outcome(), chosen.auth.is_some())
    }
}

/// One location with a regular expression makes one of all.
pub(super) fn is_regex(locations: &[Location]) -> bool {
    locations.iter().any(Location::asks_for_regex)
}

/// The oldest Ingress without rules gets the default server's root for good, but cannot rewrite there.
fn default_root(ingresses: &[Ingress]) -> Location {
    match ingresses.iter().position(|ingress| ingress.rules.is_empty()) {
        Some(index) => {
            Location { use_regex: false, rewrite_target: None, ..Location::new("/", index, &ingresses[index]) }
        }
        None => Location { backend: None, is_placeholder: true, ..Location::new("/", 0, &Ingress::default()) },
    }
}

/// The controller compares a path only with the first location that has its text.
fn add(locations: &mut Vec<Location>, new: Location) {
    match locations.iter_mut().find(|old| old.path == new.path) {
        Some(old) if old.is_exact == new.is_exact && old.is_placeholder => *old = new,
        Some(old) if old.is_exact == new.is_exact => {}
        _ => locations.push(new),
    }
}

/// A prefix `/a` becomes `/a/`, and an exact `/a` unless there is one.
fn split_prefixes(locations: &[Location]) -> Vec<Location> {
    let mut split = Vec::new();
    for location in locations {
        if location.path == "/" || location.is_exact || location.asks_for_regex() {
            split.push(location.clone());
            continue;
        }
        split.push(Location { path: format!("{}/", location.path.trim_end_matches('/')), ..location.clone() });
        if !locations.iter().any(|other| other.is_exact && other.path == location.path) {
            split.push(Location { is_exact: true, ..location.clone() });
        }
    }
    split
}

/// Enough of nginx's normalization for the generated requests.
fn normalize(path: &str) -> String {
    path.replace("%61", "a").replace("//", "/").replace("/api/../", "/")
}
