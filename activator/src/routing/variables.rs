//! Fills in the variables of a rewrite, an auth URL or a sign-in URL.

use super::{Destination, matching, path};
use http_proxy::message::head::without_port;
use http_proxy::message::name::Name;
use http_proxy::message::reason_code::ReasonCode;
use http_proxy::message::request::RequestHead;
use http_proxy::server::refusal::Refusal;
use routes::rule::Rewrite;
use routes::template::{Template, Variable};
use std::borrow::Cow;

/// Returns whether the client used TLS, either to this activator or to a trusted proxy. This reads
/// `X-Forwarded-Proto`, which the ingress sets before it routes the request.
pub(crate) fn is_https(head: &RequestHead) -> bool {
    let Some(schemes) = head.get(Name::XForwardedProto) else { return false };
    let client_scheme = schemes.split(|byte| *byte == b',').next().unwrap_or_default().trim_ascii();
    client_scheme.eq_ignore_ascii_case(b"https") || client_scheme.eq_ignore_ascii_case(b"wss")
}

/// Fills in `template` with the values of the request.
pub(crate) fn expand(template: &Template, head: &RequestHead) -> String {
    template.expand(|variable| value(variable, head).into())
}

fn value(variable: Variable, head: &RequestHead) -> &str {
    let (path, query) = head.path_and_query();
    match variable {
        Variable::Scheme if is_https(head) => "https",
        Variable::Scheme => "http",
        Variable::Host => without_port(head.host()),
        Variable::HostAndPort => head.host(),
        Variable::Target => head.target(),
        Variable::Path => path,
        Variable::Query => query.get(1..).unwrap_or(""),
        Variable::QueryMark => query.get(..1).unwrap_or(""),
        Variable::Method => head.method.as_str(),
        // Only a rewrite has capture groups, and `rewrite` fills them in itself.
        Variable::Group(_) => "",
    }
}

/// Applies a rewrite. Returns the redirect if the rewrite is one, and otherwise replaces the request's target.
pub(super) fn rewrite(rewrite: &Rewrite, head: &mut RequestHead) -> Result<Option<Destination>, Box<Refusal>> {
    let mut target = expand_target(rewrite, head);
    if let Some(status) = rewrite.redirect {
        let location =
            target.into_bytes().try_into().map_err(|_| malformed("the redirect's location is not a header value"))?;
        return Ok(Some(Destination::Redirect(status, location)));
    }
    if !target.starts_with('/') {
        target.insert(0, '/');
    }
    // If `/api(.*)` is rewritten to `/public/$1`, a request for `/api../x` must not leave `/public`.
    let new_path = target.split('?').next().unwrap_or_default();
    if path::hides_dot_segment(&path::key(new_path)) {
        return Err(malformed("the rewritten path has a dot segment"));
    }
    matching::set_target(head, &target)?;
    Ok(None)
}

/// Fills in a rewrite's target and appends the request's query, unless the target ends in `?`.
fn expand_target(rewrite: &Rewrite, head: &RequestHead) -> String {
    let (request_path, _) = head.path_and_query();
    let key = path::key(request_path);
    let captures = rewrite.pattern.as_ref().and_then(|pattern| pattern.captures(key.as_bytes()));
    let mut target = rewrite.target.expand(|variable| match variable {
        Variable::Group(index) => {
            let group = captures.as_ref().and_then(|captures| captures.get(index));
            Cow::Borrowed(group.map_or("", |group| &key[group.range()]))
        }
        other => Cow::Borrowed(value(other, head)),
    });
    let query = value(Variable::Query, head);
    if rewrite.target.drops_query() {
        target.pop();
    } else if !query.is_empty() {
        let separator = if target.contains('?') { '&' } else { '?' };
        target = format!("{target}{separator}{query}");
    }
    target
}

fn malformed(text: &'static str) -> Box<Refusal> {
    Box::new(Refusal::because(ReasonCode::Malformed, text))
}
