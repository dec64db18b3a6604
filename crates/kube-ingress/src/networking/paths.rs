//! Fits an Ingress's paths to its host, so that no request skips a check that ingress-nginx would make.
//!
//! Where ingress-nginx and the Ingress API read a path differently, and the host has an access check,
//! a guarded path gets the wider reading and an open one the narrower. Both keep ingress-nginx's order.

use super::neighbours::Neighbours;
use super::spec::PathType;
use crate::annotations::Annotations;
use crate::{Problem, Reason};
use http::StatusCode;
use routes::PathMatch;
use routes::pattern::Pattern;
use routes::rule::{Match, Rewrite, Rule};
use std::collections::HashSet;
use std::sync::Arc;

pub(super) struct Fitter<'a> {
    annotations: &'a Annotations,
    host: &'a Neighbours<'a>,
    /// The host has an access check, and its paths may be regular expressions in ingress-nginx.
    is_ambiguous: bool,
    exact_paths: HashSet<&'a str>,
    pub(super) problems: Vec<Problem>,
}

impl<'a> Fitter<'a> {
    pub(super) fn new(annotations: &'a Annotations, host: &'a Neighbours<'a>) -> Fitter<'a> {
        let is_ambiguous = host.has_check() && host.may_be_regex();
        let exact_paths = if is_ambiguous { host.exact_paths() } else { HashSet::new() };
        Fitter { annotations, host, is_ambiguous, exact_paths, problems: Vec::new() }
    }

    /// The rules to serve for these, which have one match each.
    pub(super) fn fit(&mut self, rules: &[Rule], types: &[PathType]) -> Vec<Rule> {
        let mut fitted = Vec::new();
        for (rule, kind) in rules.iter().zip(types) {
            let matches = if rule.controls_access() { self.guarded(rule, *kind) } else { self.open(rule, *kind) };
            if !matches.is_empty() {
                fitted.push(Rule { matches, ..rule.clone() });
            }
        }
        if self.annotations.keeps_hosts() {
            let redirects: Vec<_> = fitted.iter().filter_map(|rule| slash_redirect(&rule.matches[0])).collect();
            fitted.extend(redirects);
        }
        fitted
    }

    fn guarded(&mut self, rule: &Rule, kind: PathType) -> Vec<Match> {
        let mut written = rule.matches[0].clone();
        let text = rule.matches[0].path_text();
        if self.host.is_checked_around(text) {
            written = by_segments(written);
        }
        if !self.is_ambiguous || text == "/" || self.annotations.asks_for_regex(text) || rule.backends.is_empty() {
            return vec![written];
        }
        let is_literal = written.path_pattern().is_none();
        let yields = self.yields_to_exact(text, kind);
        let slash = if yields && !text.ends_with('/') { "/" } else { "" };
        let Ok(wide) = Pattern::ranked_as(text, &format!("(?i){text}{slash}")) else { return vec![written] };
        if is_literal && !(yields && has_no_operator(text)) {
            self.note_difference(text, "guards it both as that and as it is written");
            vec![written, Match::of_pattern(wide)]
        } else {
            vec![Match::of_pattern(wide)]
        }
    }

    fn open(&mut self, rule: &Rule, kind: PathType) -> Vec<Match> {
        let written = rule.matches[0].clone();
        let text = rule.matches[0].path_text();
        // Equal paths can become different matches, of which ours might rank higher.
        if let Some(older) = self.host.taken_by((text, kind))
            && (self.is_ambiguous || older.annotations().controls_access())
        {
            let message = format!("an equal path {text} in {} takes precedence", older.id);
            self.problems.push(Problem::new(Reason::RouteConflict, message));
            return Vec::new();
        }
        if !self.is_ambiguous {
            if written.path_pattern().is_none() && text != "/" {
                self.note_difference(text, "matches it as it is written");
            }
            if kind == PathType::Prefix
                && text != "/"
                && text.ends_with('/')
                && self.host.is_guarded((text, PathType::Exact))
            {
                // The prefix `/admin/` would also take `/admin`, which is redirected to the guarded path.
                return vec![Match { path: PathMatch::StartsWith(text.into()), ..written }];
            }
            return vec![if self.host.has_check() { by_segments(written) } else { written }];
        }
        if text == "/" && kind == PathType::Exact {
            let message = "an Exact path / never matches on a host with regular expressions; write /$ with use-regex";
            self.problems.push(Problem::new(Reason::PathDiffers, message));
            return Vec::new();
        }
        let yields = self.yields_to_exact(text, kind);
        let is_meant_as_regex = written.path_pattern().is_some() && !has_no_operator(text) && !yields;
        if text == "/" || self.annotations.asks_for_regex(text) || is_meant_as_regex {
            return vec![written];
        }
        self.note_difference(text, "opens it only as it is written, because the host has an access check");
        let end = match kind {
            PathType::Exact => "$",
            PathType::Prefix if text.ends_with('/') => "",
            PathType::Prefix if yields => "/",
            PathType::Prefix => "(/|$)",
        };
        Vec::from_iter(Pattern::ranked_as(text, &(Pattern::escape(text) + end)).map(Match::of_pattern))
    }

    /// True for a prefix that leaves the path itself to an Exact rule, and keeps only what is below it.
    fn yields_to_exact(&self, text: &str, kind: PathType) -> bool {
        kind == PathType::Prefix && self.exact_paths.contains(text)
    }

    fn note_difference(&mut self, text: &str, ours: &str) {
        let Some(source) = self.host.regex_sources().next() else { return };
        if self.problems.is_empty() {
            let theirs = format!("ingress-nginx reads {text} as a regular expression, because of {}", source.id);
            self.problems.push(Problem::new(Reason::PathDiffers, format!("{theirs}; Zeroscale {ours}")));
        }
    }
}

/// A dot is common in plain paths, so it does not count.
fn has_no_operator(text: &str) -> bool {
    !text.contains(['*', '+', '?', '(', '[', '{', '|', '$', '\\'])
}

/// Makes `/api` no longer match `/api-keys`.
fn by_segments(conditions: Match) -> Match {
    match conditions.path {
        PathMatch::StartsWith(text) if !text.ends_with('/') => Match { path: PathMatch::Prefix(text), ..conditions },
        _ => conditions,
    }
}

/// nginx redirects `/admin` to a path `/admin/`. Otherwise it would go to another rule, and many apps serve both alike.
fn slash_redirect(conditions: &Match) -> Option<Rule> {
    let (PathMatch::Exact(text) | PathMatch::StartsWith(text)) = &conditions.path else { return None };
    let path = PathMatch::Exact(text.strip_suffix('/').filter(|bare| !bare.is_empty())?.into());
    let target = "$scheme://$http_host$uri/".parse().ok()?;
    let rewrite = Some(Arc::new(Rewrite { pattern: None, target, redirect: Some(StatusCode::MOVED_PERMANENTLY) }));
    Some(Rule { matches: vec![Match { path, ..Match::default() }], rewrite, is_default: true, ..Rule::default() })
}
