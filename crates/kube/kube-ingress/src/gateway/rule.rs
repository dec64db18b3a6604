//! Parses one rule of an HTTPRoute or GRPCRoute.

use super::{api, sessions, unknown};
use crate::backend_ref::{BackendProtocol, BackendRef, Parsed};
use crate::id::{Id, Kind};
use crate::template::{Template, WrittenBackend};
use crate::{Problem, Reason};
use http::{HeaderName, HeaderValue, StatusCode};
use kube_api::resource::spec::PortRef;
use routes::guards::Guards;
use routes::guards::cors::{AllowedOrigins, Cors, Wildcard};
use routes::pattern::{Pattern, PatternBudget, Subject};
use routes::rule::{Match, Rule};
use routes::text::List;
use routes::{Filters, HeaderChanges, PathMatch, PathRewrite, Redirect};
use std::collections::HashSet;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

const REGEX: &str = "RegularExpression";

/// A rule in its object.
pub(super) struct Written<'a> {
    pub(super) field: &'a str,
    pub(super) source: &'a api::Rule,
    /// The paths of its unknown fields, such as `filters[0].jwt`.
    pub(super) unknown: &'a [&'a str],
}

/// Adds the rule to the template. Even on an error a stand-in may be added, because passing the requests to another
/// rule could skip an access check:
///
/// - If a match is invalid and the rule may control access, a wider rule refuses the requests.
/// - If only the *action*, which is everything but the matches, is unsupported, the requests get 500.
///
/// An unknown field of a match makes that match invalid. Any other may control access, and closes the rule. But sessions
/// control none, so a rule whose `sessionPersistence` we cannot honour is served without, and a warning is returned.
pub(super) fn add(
    template: &mut Template,
    id: &Id,
    Written { field, source, unknown }: Written<'_>,
    guards: Option<&Arc<Guards>>,
    budget: &mut PatternBudget,
) -> Result<Option<Problem>, String> {
    let (unknown_in_sessions, unknown): (Vec<&str>, Vec<&str>) =
        unknown.iter().partition(|path| path.starts_with("sessionPersistence."));
    let (unknown_in_matches, unknown_in_action): (Vec<&str>, Vec<&str>) =
        unknown.iter().partition(|path| path.starts_with("matches["));
    let has_extension = has_filter(source, "ExtensionRef");
    let may_control_access = has_extension
        || has_filter(source, "ExternalAuth")
        || !unknown_in_action.is_empty()
        || guards.is_some_and(|guards| guards.controls_access());
    let matches = match unknown_in_matches.first() {
        Some(path) => Err(unknown::refusal(path)),
        None => source.matches.iter().map(|source| parse_match(source, budget)).collect(),
    };
    let matches: Vec<Match> = match matches {
        Ok(matches) => matches,
        Err(error) => {
            if may_control_access {
                let wider = source.matches.iter().map(|source| covering(source, budget)).collect();
                template.push(Rule::closed(wider), Vec::new())?;
            }
            return Err(error);
        }
    };
    if let Some(path) = unknown_in_action.first() {
        template.push(Rule::closed(matches), Vec::new())?;
        return Err(unknown::refusal(path));
    }
    let without_action = Rule { matches, guards: guards.cloned(), ..Rule::default() };
    if has_extension {
        let problem = Problem::new(Reason::InvalidKind, "ExtensionRef filters are not supported");
        return template.push(without_action, vec![WrittenBackend::only(field, Err(problem))]).map(|()| None);
    }
    let parse = |persistence| sessions::parse(persistence, &format!("{id} {field}"), &without_action.matches);
    let sessions = match unknown_in_sessions.first() {
        Some(path) => Err(format!("{path}: is unknown to this version of Zeroscale")),
        None => source
            .session_persistence
            .as_ref()
            .map(parse)
            .transpose()
            .map_err(|error| format!("sessionPersistence.{error}")),
    };
    let ignored = |error| Problem::new(Reason::SessionIgnored, format!("{field}.{error}; the rule keeps no sessions"));
    let warning = sessions.as_ref().err().map(ignored);
    let rule = Rule { sessions: sessions.unwrap_or_default().map(Arc::new), ..without_action.clone() };
    let added = add_action(template, id, field, source, rule);
    if added.is_err() {
        // A rule without backends responds with 500.
        template.push(without_action, Vec::new())?;
    }
    added.map(|()| warning)
}

fn has_filter(rule: &api::Rule, kind: &str) -> bool {
    let of_backends = rule.backend_refs.iter().flat_map(|backend| &backend.filters);
    rule.filters.iter().chain(of_backends).any(|filter| filter.r#type == kind)
}

/// Returns a match that takes at least the requests that `source` was meant to, by leaving out what is invalid.
fn covering(source: &api::Match, budget: &mut PatternBudget) -> Match {
    let by_path_and_method =
        api::Match { path: source.path.clone(), method: source.method.clone(), ..api::Match::default() };
    if let Ok(valid) = parse_match(source, budget).or_else(|_| parse_match(&by_path_and_method, budget)) {
        return valid;
    }
    Match::of_pattern(Pattern::covering(source.path.as_ref().map_or("/", |path| &path.value)))
}

/// Completes `rule` with the action of `source`, and adds it to the template.
fn add_action(template: &mut Template, id: &Id, field: &str, source: &api::Rule, mut rule: Rule) -> Result<(), String> {
    source.retry.iter().try_for_each(check_retry)?;
    let (cors_filters, other_filters): (Vec<_>, Vec<_>) =
        source.filters.iter().partition(|filter| filter.r#type == "CORS");
    (rule.filters, rule.redirect) = filters(other_filters)?;
    if let Some(filter) = cors_filters.first() {
        let other_guards = rule.guards.as_deref().cloned().unwrap_or_default();
        rule.guards = Some(Arc::new(Guards { cors: cors(&filter.cors)?, ..other_guards }));
    }
    rule.request_timeout = timeout("timeouts.request", &source.timeouts.request)?;
    rule.backend_timeout = timeout("timeouts.backendRequest", &source.timeouts.backend_request)?;
    let mut backends = Vec::new();
    for (index, backend_ref) in source.backend_refs.iter().enumerate() {
        let (filters, None) = filters(&backend_ref.filters)? else {
            return Err(format!("backendRefs[{index}].filters: RequestRedirect is supported only on a rule"));
        };
        let field = format!("{field}.backendRefs[{index}]");
        backends.push(WrittenBackend {
            field,
            service: backend(id, &backend_ref.reference()),
            weight: backend_ref.weight.unwrap_or(1),
            filters,
        });
    }
    template.push(rule, backends)
}

/// Accepts what every rule does anyway: it retries at once after a failed connection, and never after a response.
fn check_retry(retry: &api::Retry) -> Result<(), String> {
    if retry.codes.as_ref().is_some_and(|codes| !codes.is_empty()) {
        return Err("retry.codes: is not supported, because a request that got a response is never retried".to_owned());
    }
    if timeout("retry.backoff", &retry.backoff)?.is_some_and(|backoff| !backoff.is_zero()) {
        return Err("retry.backoff: is not supported".to_owned());
    }
    if retry.attempts == Some(0) {
        return Err("retry.attempts: must not be 0, because an idempotent request is always retried once".to_owned());
    }
    Ok(())
}

fn backend(route: &Id, reference: &api::Reference) -> Parsed {
    if !reference.is(Kind::Service) {
        return Err(Problem::new(Reason::InvalidKind, "the backend must be a Service"));
    }
    let port = PortRef::Number(reference.port.unwrap_or_default().into());
    let protocol = if route.kind == Kind::GrpcRoute { BackendProtocol::Grpc } else { BackendProtocol::Http };
    Ok(BackendRef::new(reference.name_from(&route.name), port, protocol))
}

fn parse_match(source: &api::Match, budget: &mut PatternBudget) -> Result<Match, String> {
    let mut result = Match::default();
    let mut patterns = Vec::new();
    if let Some(api::Pair { r#type, value, .. }) = &source.path {
        match r#type.as_deref() {
            None | Some("PathPrefix") => result.path = PathMatch::Prefix(value.as_str().into()),
            other => match pattern("matches.path", other, value, budget)? {
                Some(pattern) => patterns.push((Subject::Path, pattern)),
                None => result.path = PathMatch::Exact(value.as_str().into()),
            },
        }
    }
    match &source.method {
        None => {}
        Some(api::Method::Http(method)) => result.method = Some(parse("matches.method", method)?),
        Some(api::Method::Grpc(method)) => {
            let by_method = grpc_path(method, budget)?;
            result.path = by_method.path;
            patterns = by_method.patterns.to_vec();
        }
    }
    // Of names that differ only in case, the API wants the first to count.
    let mut names = HashSet::new();
    for pair in source.headers.iter().filter(|pair| names.insert(pair.name.to_ascii_lowercase())) {
        let name: HeaderName = parse("matches.headers", &pair.name)?;
        match pattern("matches.headers", pair.r#type.as_deref(), &pair.value, budget)? {
            Some(pattern) => patterns.push((Subject::Header(name), pattern)),
            None => result.headers.push((name, header_value("matches.headers", &pair.value)?)),
        }
    }
    for pair in &source.query_params {
        match pattern("matches.queryParams", pair.r#type.as_deref(), &pair.value, budget)? {
            Some(pattern) => patterns.push((Subject::Query(pair.name.as_str().into()), pattern)),
            None => result.query.push((pair.name.as_str().into(), pair.value.as_str().into())),
        }
    }
    // Sorting makes matches equal that list the same entries in another order, so that their conflict is found.
    result.headers.sort_by(|a, b| a.0.as_str().cmp(b.0.as_str()));
    result.query.sort();
    Ok(Match { patterns: patterns.into(), ..result })
}

/// Converts a GRPCRoute's `method` to a match of the path `/SERVICE/METHOD`.
fn grpc_path(source: &api::GrpcMethod, budget: &mut PatternBudget) -> Result<Match, String> {
    let service = source.service.as_deref();
    let method = source.method.as_deref();
    let is_exact = match source.r#type.as_deref() {
        None | Some("Exact") => true,
        Some(REGEX) => false,
        Some(other) => return Err(format!("matches.method: type {other} is not supported")),
    };
    if is_exact && let Some(service) = service {
        let service = service.trim_start_matches('.');
        let path = match method {
            Some(method) => PathMatch::Exact(format!("/{service}/{method}").into()),
            None => PathMatch::Prefix(format!("/{service}").into()),
        };
        return Ok(Match { path, ..Match::default() });
    }
    let segment = |text: Option<&str>| match text {
        Some(text) if is_exact => Pattern::escape(text),
        Some(text) => format!("(?:{})", text.trim_start_matches('^').trim_end_matches('$')),
        None => "[^/]+".to_owned(),
    };
    let pattern = budget.compile(|| Pattern::whole(&format!("/{}/{}", segment(service), segment(method))));
    pattern.map(Match::of_pattern).map_err(|error| format!("matches.method: {error}"))
}

/// `None` for an exact match.
fn pattern(
    field: &str,
    r#type: Option<&str>,
    text: &str,
    budget: &mut PatternBudget,
) -> Result<Option<Pattern>, String> {
    match r#type {
        None | Some("Exact") => Ok(None),
        Some(REGEX) => budget.compile(|| Pattern::whole(text)).map(Some).map_err(|error| format!("{field}: {error}")),
        Some(other) => Err(format!("{field}: type {other} is not supported")),
    }
}

/// Returns `None` if the filter lists no origins, and so allows none.
fn cors(source: &api::Cors) -> Result<Option<Cors>, String> {
    if source.allow_origins.is_empty() {
        return Ok(None);
    }
    let list = |field, entries: &[String]| {
        Cors::list(&List(entries.to_vec())).map_err(|error| format!("cors.{field}: {error}"))
    };
    let origins = AllowedOrigins::new(&List(source.allow_origins.clone()), Wildcard::AnyLabels);
    let cors = Cors {
        origins: origins.map_err(|error| format!("cors.allowOrigins: {error}"))?,
        methods: list("allowMethods", &source.allow_methods)?,
        headers: list("allowHeaders", &source.allow_headers)?,
        expose_headers: list("exposeHeaders", &source.expose_headers)?,
        credentials: source.allow_credentials,
        max_age: source.max_age.unwrap_or(5),
    };
    Ok(Some(cors.with_credentials_from_any_origin()))
}

fn filters<'f>(sources: impl IntoIterator<Item = &'f api::Filter>) -> Result<(Filters, Option<Redirect>), String> {
    let mut filters = Filters::default();
    let mut redirect = None;
    for source in sources {
        match source.r#type.as_str() {
            "RequestHeaderModifier" => {
                filters.request_headers = changes("requestHeaderModifier", &source.request_header_modifier)?;
            }
            "ResponseHeaderModifier" => {
                filters.response_headers = changes("responseHeaderModifier", &source.response_header_modifier)?;
            }
            "URLRewrite" => {
                filters.host = optional("urlRewrite.hostname", &source.url_rewrite.hostname)?;
                filters.path = rewrite(&source.url_rewrite.path);
            }
            "RequestRedirect" => {
                let to = &source.request_redirect;
                let status = StatusCode::from_u16(to.status_code.unwrap_or(302));
                redirect = Some(Redirect {
                    status: status.map_err(|error| format!("requestRedirect.statusCode: {error}"))?,
                    scheme: optional("requestRedirect.scheme", &to.scheme)?,
                    host: optional("requestRedirect.hostname", &to.hostname)?,
                    port: to.port,
                    path: rewrite(&to.path),
                });
            }
            other => return Err(format!("filters: type {other} is not supported")),
        }
    }
    Ok((filters, redirect))
}

fn rewrite(path: &api::PathModifier) -> Option<PathRewrite> {
    let prefix = path.replace_prefix_match.clone().map(PathRewrite::Prefix);
    path.replace_full_path.clone().map(PathRewrite::Full).or(prefix)
}

fn changes(field: &str, source: &api::HeaderModifier) -> Result<HeaderChanges, String> {
    Ok(HeaderChanges {
        remove: source.remove.iter().map(|name| parse(field, name)).collect::<Result<_, _>>()?,
        set: headers(field, &source.set)?,
        add: headers(field, &source.add)?,
    })
}

/// Sorted by name. Of names that differ only in case, the API wants the first to count.
fn headers(field: &str, pairs: &[api::Pair]) -> Result<Vec<(HeaderName, HeaderValue)>, String> {
    let mut headers = Vec::<(HeaderName, HeaderValue)>::with_capacity(pairs.len());
    for pair in pairs {
        headers.push((parse(field, &pair.name)?, header_value(field, &pair.value)?));
    }
    headers.sort_by(|a, b| a.0.as_str().cmp(b.0.as_str()));
    headers.dedup_by(|a, b| a.0 == b.0);
    Ok(headers)
}

fn timeout(field: &str, text: &Option<String>) -> Result<Option<Duration>, String> {
    let parse = |text| model::duration::parse(text).map_err(|_| format!("{field}: {text:?} is not a duration"));
    text.as_deref().map(parse).transpose()
}

fn optional<T: FromStr>(field: &str, text: &Option<String>) -> Result<Option<T>, String> {
    text.as_deref().map(|text| parse(field, text)).transpose()
}

/// From bytes, because `parse` refuses text that is not ASCII.
fn header_value(field: &str, text: &str) -> Result<HeaderValue, String> {
    text.as_bytes().try_into().map_err(|_| format!("{field}: {text:?} is not valid in HTTP"))
}

fn parse<T: FromStr>(field: &str, text: &str) -> Result<T, String> {
    text.parse().map_err(|_| format!("{field}: {text:?} is not valid in HTTP"))
}
