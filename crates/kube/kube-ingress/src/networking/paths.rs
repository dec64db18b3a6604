//! Fits an Ingress's paths to its host, so that no request skips a check that ingress-nginx would make.
//!
//! Once one Ingress of a host uses regular expressions, ingress-nginx reads all paths of that host as such: `/admin`
//! then also matches `/ADMIN` and `/admins`. The Ingress API does not. If such a host has an access check, we call it
//! *ambiguous*, and choose the safe reading for each path:
//!
//! - A *guarded* path, which has an access check, is widened to what ingress-nginx would match.
//! - An *open* path is narrowed to what is written.
//!
//! Both become patterns that rank by the length of their text, which is ingress-nginx's order.
//!
//! | Path on an ambiguous host | Guarded | Open |
//! | --- | --- | --- |
//! | Prefix `/`, or a regular expression by its own Ingress's annotations | unchanged | unchanged |
//! | Prefix `/admin` | also `(?i)/admin` | `/admin(/\|$)` |
//! | Exact `/admin` | also `(?i)/admin` | `/admin$` |
//! | Prefix `/admin` beside an Exact `/admin` | `(?i)/admin/` | `/admin/` |
//!
//! On a host that has an access check but is not ambiguous, paths stay literal. A path `/api` that matches by
//! characters is only limited to whole segments where it might take `/api-keys` away from a check.
//!
//! The tests in `tests/tests/ingress/nginx` compare generated hosts with real nginx.

use super::neighbours::Neighbours;
use super::spec::PathType;
use crate::annotations::Annotations;
use crate::{Problem, Reason};
use http::StatusCode;
use routes::PathMatch;
use routes::pattern::{Pattern, PatternBudget};
use routes::rule::{Match, Rewrite, Rule};
use std::sync::Arc;

pub(super) struct Fitter<'a> {
    annotations: &'a Annotations,
    neighbours: &'a Neighbours<'a>,
    /// The host has an access check, and its paths may be regular expressions in ingress-nginx.
    is_ambiguous: bool,
    patterns: &'a mut PatternBudget,
    pub(super) problems: Vec<Problem>,
}

impl<'a> Fitter<'a> {
    pub(super) fn new(
        annotations: &'a Annotations,
        neighbours: &'a Neighbours<'a>,
        patterns: &'a mut PatternBudget,
    ) -> Fitter<'a> {
        let is_ambiguous = neighbours.has_check() && neighbours.may_be_regex_in_nginx();
        Fitter { annotations, neighbours, is_ambiguous, patterns, problems: Vec::new() }
    }

    /// Returns the rules to serve. Each of `rules` has one match, whose `pathType` is at the same index of `types`.
    pub(super) fn fit(&mut self, rules: &[Rule], types: &[PathType]) -> Vec<Rule> {
        let mut fitted = Vec::new();
        for (rule, kind) in rules.iter().zip(types) {
            let matches = if rule.controls_access() {
                self.guarded(rule, *kind)
            } else {
                Vec::from_iter(self.open(&rule.matches[0], *kind))
            };
            if !matches.is_empty() {
                fitted.push(Rule { matches, ..rule.clone() });
            }
        }
        // An Ingress with an annotation of ingress-nginx or an access check gets nginx's redirects. Only a rule's first
        // match can be a literal path, and a pattern gets no redirect.
        if self.annotations.keeps_hosts() {
            let redirects: Vec<_> = fitted.iter().filter_map(|rule| slash_redirect(&rule.matches[0])).collect();
            fitted.extend(redirects);
        }
        fitted
    }

    /// Returns the matches for a guarded path.
    fn guarded(&mut self, rule: &Rule, kind: PathType) -> Vec<Match> {
        let text = rule.matches[0].path_text();
        let written = self.without_others_requests(&rule.matches[0]);
        // The parser replaces an invalid guarded path with a closed rule without backends, which is wide already.
        let is_stand_in = rule.backends.is_empty();
        if !self.is_ambiguous || self.is_read_alike(text) || is_stand_in {
            return vec![written];
        }

        let is_only_below = self.yields_to_exact(text, kind);
        let wide = match self.patterns.compile(|| as_in_nginx(text, is_only_below)) {
            Ok(wide) => Match::of_pattern(wide),
            Err(error) if self.patterns.is_spent() => {
                self.problems
                    .push(Problem::new(Reason::PathDiffers, format!("{text}: {error}; a wider path is guarded")));
                return vec![written, Match::of_pattern(Pattern::covering(text))];
            }
            // The text is no valid expression, so the written reading is its only one.
            Err(_) => return vec![written],
        };
        if written.path_pattern().is_some() {
            // The parser has read the text as an expression too, so there is no literal reading to guard.
            return vec![wide];
        }
        if is_only_below && has_no_operator(text) {
            // `wide` covers all that is below the path, and the path itself belongs to the Exact rule.
            return vec![wide];
        }
        // Both are needed, because a path such as `/c++` does not match itself as an expression.
        self.note_difference(text, "guards it both as that and as it is written");
        vec![written, wide]
    }

    /// Keeps a guarded `/api` from taking `/api-keys` away from another check, which may be stricter. The match from
    /// [`as_in_nginx`] needs no such care, because it wins only where it would in ingress-nginx.
    fn without_others_requests(&self, written: &Match) -> Match {
        let is_contested = self.neighbours.is_checked_around(written.path_text());
        if is_contested { by_segments(written.clone()) } else { written.clone() }
    }

    /// Returns the match for an open path, or `None` if the path is dropped.
    fn open(&mut self, written: &Match, kind: PathType) -> Option<Match> {
        let text = written.path_text();
        // ingress-nginx drops a path that an older Ingress has too. Here the two can become different matches, of which
        // the newer might outrank the older, so the newer is dropped as well.
        if let Some(older) = self.neighbours.taken_by((text, kind))
            && (self.is_ambiguous || older.annotations().controls_access())
        {
            let message = format!("an equal path {text} in {} takes precedence", older.id);
            self.problems.push(Problem::new(Reason::RouteConflict, message));
            return None;
        }
        if self.is_ambiguous { self.narrow(written, kind) } else { Some(self.open_unambiguous(written, kind)) }
    }

    /// Returns the match for an open path on a host that is not ambiguous.
    fn open_unambiguous(&mut self, written: &Match, kind: PathType) -> Match {
        let text = written.path_text();
        if written.path_pattern().is_none() && text != "/" {
            self.note_difference(text, "matches it as it is written");
        }
        let is_prefix_with_slash = kind == PathType::Prefix && text != "/" && text.ends_with('/');
        if is_prefix_with_slash && self.neighbours.is_guarded((text, PathType::Exact)) {
            // The prefix `/admin/` would also take `/admin`, which must be redirected to the guarded Exact `/admin/`.
            return Match { path: PathMatch::StartsWith(text.into()), ..written.clone() };
        }
        if self.neighbours.has_check() { by_segments(written.clone()) } else { written.clone() }
    }

    /// Returns the match for an open path on an ambiguous host, or `None` if the path is dropped.
    fn narrow(&mut self, written: &Match, kind: PathType) -> Option<Match> {
        let text = written.path_text();
        if text == "/" && kind == PathType::Exact {
            let message = "an Exact path / never matches on a host with regular expressions; write /$ with use-regex";
            self.problems.push(Problem::new(Reason::PathDiffers, message));
            return None;
        }
        let is_only_below = self.yields_to_exact(text, kind);
        // A path such as `/v[12]` relies on another Ingress's `use-regex`, and would match nothing useful as a literal.
        let is_meant_as_regex = written.path_pattern().is_some() && !has_no_operator(text) && !is_only_below;
        if self.is_read_alike(text) || is_meant_as_regex {
            return Some(written.clone());
        }
        self.note_difference(text, "opens it only as it is written, because the host has an access check");
        let end = match kind {
            PathType::Exact => "$",
            PathType::Prefix if text.ends_with('/') => "",
            PathType::Prefix if is_only_below => "/",
            PathType::Prefix => "(/|$)",
        };
        Pattern::ranked_as(text, &(Pattern::escape(text) + end)).ok().map(Match::of_pattern)
    }

    /// Whether the path has only one reading: it is the root, or its own Ingress makes it a regular expression.
    fn is_read_alike(&self, text: &str) -> bool {
        text == "/" || self.annotations.asks_for_regex(text)
    }

    /// True for a prefix that leaves the path itself to an Exact rule, and keeps only what is below it.
    fn yields_to_exact(&self, text: &str, kind: PathType) -> bool {
        kind == PathType::Prefix && self.neighbours.has_exact(text)
    }

    /// Warns of a path that ingress-nginx reads otherwise, unless the route has a warning already. `ours` says how
    /// Zeroscale reads the path.
    fn note_difference(&mut self, text: &str, ours: &str) {
        let Some(source) = self.neighbours.regex_source() else { return };
        if self.problems.is_empty() {
            let theirs = format!("ingress-nginx reads {text} as a regular expression, because of {source}");
            self.problems.push(Problem::new(Reason::PathDiffers, format!("{theirs}; Zeroscale {ours}")));
        }
    }
}

/// Returns ingress-nginx's reading of `text`: a regular expression that ignores case and is open at the end. With
/// `is_only_below` it leaves out the path itself.
fn as_in_nginx(text: &str, is_only_below: bool) -> Result<Pattern, String> {
    let slash = if is_only_below && !text.ends_with('/') { "/" } else { "" };
    Pattern::ranked_as(text, &format!("(?i){text}{slash}"))
}

/// Whether the path has no operator of regular expressions. A dot is common in plain paths, so it does not count.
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

/// For a path such as `/admin/`, returns a rule that redirects `/admin` to it, as nginx does. Otherwise `/admin` would
/// go to another rule, although many apps serve both paths alike.
fn slash_redirect(conditions: &Match) -> Option<Rule> {
    let (PathMatch::Exact(text) | PathMatch::StartsWith(text)) = &conditions.path else { return None };
    let path = PathMatch::Exact(text.strip_suffix('/').filter(|bare| !bare.is_empty())?.into());
    let target = "$scheme://$http_host$uri/".parse().ok()?;
    let rewrite = Some(Arc::new(Rewrite { pattern: None, target, redirect: Some(StatusCode::MOVED_PERMANENTLY) }));
    Some(Rule { matches: vec![Match { path, ..Match::default() }], rewrite, is_default: true, ..Rule::default() })
}
