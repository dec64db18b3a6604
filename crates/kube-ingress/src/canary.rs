//! ingress-nginx's canaries: a second Ingress that takes some of a rule's requests.

use crate::Problem;
use http::HeaderName;
use http::header::COOKIE;
use kube_api::name::Name;
use routes::Backend;
use routes::pattern::{Pattern, Subject};
use routes::rule::{Match, Rule};

#[derive(PartialEq)]
pub(super) struct Canary {
    /// A header's pattern, and whether it selects the canary or the main backend. The first that matches decides.
    conditions: Vec<(HeaderName, Pattern, bool)>,
    weight: u32,
    total: u32,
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
        self.conditions.push((name, Pattern::anywhere(text)?, true));
        Ok(())
    }

    pub(super) fn by_cookie(&mut self, name: &str) -> Result<(), String> {
        self.by_choice(&COOKIE, |value| format!("(^|;) *{}={value} *(;|$)", Pattern::escape(name)))
    }

    fn by_choice(&mut self, name: &HeaderName, pattern: impl Fn(&str) -> String) -> Result<(), String> {
        for (value, is_canary) in [("always", true), ("never", false)] {
            self.conditions.push((name.clone(), Pattern::anywhere(&pattern(value))?, is_canary));
        }
        Ok(())
    }

    /// The rules that replace `main`. They keep its guards and rewrite.
    pub(super) fn split(&self, main: &Rule, canary: &Backend) -> Vec<Rule> {
        let with = |share: u32| {
            let stable = main.backends.iter().map(|backend| Backend { weight: self.total - share, ..backend.clone() });
            let all = stable.chain([Backend { weight: share, ..canary.clone() }]);
            Rule { backends: all.filter(|backend| backend.weight > 0).collect(), ..main.clone() }
        };
        let chosen = self.conditions.iter().map(|(name, pattern, is_canary)| {
            let narrow = |all: &Match| {
                let patterns = all.patterns.iter().cloned().chain([(Subject::Header(name.clone()), pattern.clone())]);
                Match { patterns: patterns.collect(), ..all.clone() }
            };
            Rule { matches: main.matches.iter().map(narrow).collect(), ..with(if *is_canary { self.total } else { 0 }) }
        });
        chosen.chain([with(self.weight)]).collect()
    }
}

/// An Ingress's part in canaries, from which the table finds those that get no requests.
#[derive(Debug, PartialEq)]
pub(super) enum Usage {
    /// It is a canary with this many paths.
    Offers(usize),
    /// For each path that has a canary: its name, and what is wrong with it.
    Takes(Vec<(Name, Option<Problem>)>),
}
