//! ingress-nginx's canaries. A *canary* is an Ingress that takes some of the requests of a *main* Ingress with the same
//! host and path.

use crate::Problem;
use http::HeaderName;
use http::header::COOKIE;
use kube_api::name::Name;
use routes::Backend;
use routes::pattern::{Pattern, Subject};
use routes::rule::Rule;

#[derive(PartialEq)]
pub(super) struct Canary {
    /// The first condition that a request meets decides. If the request meets none, the weight decides.
    conditions: Vec<Condition>,
    /// The canary gets `weight` out of `total` requests.
    weight: u32,
    total: u32,
}

#[derive(PartialEq)]
struct Condition {
    header: HeaderName,
    pattern: Pattern,
    /// Whether a request that meets it goes to the canary, or to the main backend.
    selects_canary: bool,
}

impl Canary {
    pub(super) fn new(weight: u32, total: u32) -> Canary {
        Canary { conditions: Vec::new(), weight, total }
    }

    pub(super) fn by_header(&mut self, name: &HeaderName) -> Result<(), String> {
        self.by_choice(name, |value| format!("^{value}$"))
    }

    pub(super) fn by_header_value(&mut self, name: HeaderName, value: &str) -> Result<(), String> {
        self.by_header_pattern(name, &format!("^{}$", Pattern::escape(value)))
    }

    pub(super) fn by_header_pattern(&mut self, name: HeaderName, text: &str) -> Result<(), String> {
        self.conditions.push(Condition { header: name, pattern: Pattern::anywhere(text)?, selects_canary: true });
        Ok(())
    }

    pub(super) fn by_cookie(&mut self, name: &str) -> Result<(), String> {
        self.by_choice(&COOKIE, |value| format!("(^|;) *{}={value} *(;|$)", Pattern::escape(name)))
    }

    /// Lets the client choose with the words `always` and `never`. Given one of them, `pattern` returns the regular
    /// expression that finds it in the header.
    fn by_choice(&mut self, name: &HeaderName, pattern: impl Fn(&str) -> String) -> Result<(), String> {
        for (value, selects_canary) in [("always", true), ("never", false)] {
            self.conditions.push(Condition {
                header: name.clone(),
                pattern: Pattern::anywhere(&pattern(value))?,
                selects_canary,
            });
        }
        Ok(())
    }

    /// Returns the rules that replace `main`: one for each condition, and then one that splits the remaining requests
    /// by weight. All keep the guards and the rewrite of `main`.
    pub(super) fn split(&self, main: &Rule, canary: &Backend) -> Vec<Rule> {
        let mut rules = Vec::new();
        for Condition { header, pattern, selects_canary } in &self.conditions {
            let mut rule = self.weighted(main, canary, if *selects_canary { self.total } else { 0 });
            for rule_match in &mut rule.matches {
                let mut patterns = rule_match.patterns.to_vec();
                patterns.push((Subject::Header(header.clone()), pattern.clone()));
                rule_match.patterns = patterns.into();
            }
            rules.push(rule);
        }
        rules.push(self.weighted(main, canary, self.weight));
        rules
    }

    /// Returns `main` with `weight` out of the total moved to the canary.
    fn weighted(&self, main: &Rule, canary: &Backend, weight: u32) -> Rule {
        let mut rule = main.clone();
        for backend in &mut rule.backends {
            backend.weight = self.total - weight;
        }
        rule.backends.push(Backend { weight, ..canary.clone() });
        rule.backends.retain(|backend| backend.weight > 0);
        rule
    }
}

/// An Ingress's role as a canary or as a main Ingress. The table uses it to find the canaries that get no requests.
#[derive(Debug, Default, PartialEq)]
pub(super) struct Usage {
    /// For a canary, the number of its paths on all hosts.
    pub(super) offered_paths: usize,
    /// For a main Ingress, an entry for each path that has a canary.
    pub(super) pairings: Vec<Pairing>,
}

#[derive(Debug, PartialEq)]
pub(super) struct Pairing {
    pub(super) canary: Name,
    /// What to report on the canary.
    pub(super) problem: Option<Problem>,
}
