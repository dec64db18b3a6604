//! Parses one rule of an HTTPRoute or GRPCRoute.

use super::api;
use crate::api::PortRef;
use crate::ingress::Problem;
use crate::ingress::backend::{BackendRef, Parsed, Template};
use crate::ingress::sources::{Id, Kind};
use http::{HeaderName, HeaderValue, StatusCode};
use routes::{Filters, HeaderChanges, Match, PathMatch, PathRewrite, Redirect, Rule};
use serde_json::Value;
use std::str::FromStr;
use std::time::Duration;

/// Adds the rule to the template. If only its action is unsupported, its
/// requests get 500: passing them to another rule could skip an access check.
pub(super) fn add(template: &mut Template, id: &Id, field: &str, source: &api::Rule) -> Result<(), String> {
    let matches = source.matches.iter().map(condition).collect::<Result<_, _>>()?;
    let bare = Rule { matches, ..Rule::default() };
    let mut filters = source.filters.iter().chain(source.backend_refs.iter().flat_map(|backend| &backend.filters));
    if filters.any(|filter| filter.r#type == "ExtensionRef") {
        let problem = Problem::new("InvalidKind", "ExtensionRef filters are not supported");
        return template.push(bare, vec![(field.to_owned(), Err(problem), 1, Filters::default())]);
    }
    add_action(template, id, field, source, bare.clone())
        .or_else(|error| template.push(bare, Vec::new()).and(Err(error)))
}

fn add_action(template: &mut Template, id: &Id, field: &str, source: &api::Rule, mut rule: Rule) -> Result<(), String> {
    for (name, value) in [("retry", &source.retry), ("sessionPersistence", &source.session_persistence)] {
        if !value.is_null() {
            return Err(format!("{name} is not supported"));
        }
    }
    (rule.filters, rule.redirect) = filters(&source.filters)?;
    rule.request_timeout = timeout("timeouts.request", &source.timeouts.request)?;
    rule.backend_timeout = timeout("timeouts.backendRequest", &source.timeouts.backend_request)?;
    let mut backends = Vec::new();
    for (index, source) in source.backend_refs.iter().enumerate() {
        let (filters, None) = filters(&source.filters)? else {
            return Err(format!("backendRefs[{index}].filters: RequestRedirect is supported only on a rule"));
        };
        let field = format!("{field}.backendRefs[{index}]");
        backends.push((field, backend(id, &source.reference), source.weight.unwrap_or(1), filters));
    }
    template.push(rule, backends)
}

fn backend(route: &Id, reference: &api::Reference) -> Parsed {
    if !reference.is(Kind::Service) {
        return Err(Problem::new("InvalidKind", "the backend must be a Service"));
    }
    let port = PortRef::Number(reference.port.unwrap_or_default().into());
    Ok(BackendRef::new(reference.name_from(&route.name), port, route.kind == Kind::GrpcRoute))
}

fn condition(source: &api::Match) -> Result<Match, String> {
    let mut result = Match::default();
    if let Some(api::Pair { r#type, value, .. }) = &source.path {
        result.path = match r#type.as_deref() {
            None | Some("PathPrefix") => PathMatch::Prefix(value.as_str().into()),
            other => exact("matches.path", other).map(|()| PathMatch::Exact(value.as_str().into()))?,
        };
    }
    match &source.method {
        Value::Null => {}
        Value::String(method) => result.method = Some(parse("matches.method", method)?),
        grpc => result.path = grpc_path(grpc)?,
    }
    for pair in &source.headers {
        exact("matches.headers", pair.r#type.as_deref())?;
    }
    result.headers = headers("matches.headers", &source.headers)?;
    for pair in &source.query_params {
        exact("matches.queryParams", pair.r#type.as_deref())?;
        result.query.push((pair.name.as_str().into(), pair.value.as_str().into()));
    }
    // Equal matches are found by comparison.
    result.query.sort();
    Ok(result)
}

fn grpc_path(method: &Value) -> Result<PathMatch, String> {
    exact("matches.method", method["type"].as_str())?;
    match (method["service"].as_str().map(|service| service.trim_start_matches('.')), method["method"].as_str()) {
        (Some(service), Some(method)) => Ok(PathMatch::Exact(format!("/{service}/{method}").into())),
        (Some(service), None) => Ok(PathMatch::Prefix(format!("/{service}").into())),
        (None, _) => Err("matches.method: a method without a service is not supported".to_owned()),
    }
}

fn exact(field: &str, r#type: Option<&str>) -> Result<(), String> {
    match r#type {
        None | Some("Exact") => Ok(()),
        Some(other) => Err(format!("{field}: type {other} is not supported")),
    }
}

fn filters(sources: &[api::Filter]) -> Result<(Filters, Option<Redirect>), String> {
    let (mut filters, mut redirect) = (Filters::default(), None);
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
        headers.push((parse(field, &pair.name)?, parse(field, &pair.value)?));
    }
    headers.sort_by(|a, b| a.0.as_str().cmp(b.0.as_str()));
    headers.dedup_by(|a, b| a.0 == b.0);
    Ok(headers)
}

fn timeout(field: &str, text: &Option<String>) -> Result<Option<Duration>, String> {
    let parse = |text| policy::duration::parse(text).map_err(|_| format!("{field}: {text:?} is not a duration"));
    text.as_deref().map(parse).transpose()
}

fn optional<T: FromStr>(field: &str, text: &Option<String>) -> Result<Option<T>, String> {
    text.as_deref().map(|text| parse(field, text)).transpose()
}

fn parse<T: FromStr>(field: &str, text: &str) -> Result<T, String> {
    text.parse().map_err(|_| format!("{field}: {text:?} is not valid in HTTP"))
}
