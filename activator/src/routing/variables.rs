//! Fills in the variables of a rewrite, an auth URL or a sign-in URL.

use super::{Destination, matching, path};
use http_proxy::message::head::without_port;
use http_proxy::message::reason_code::ReasonCode;
use http_proxy::message::view::RequestHead;
use http_proxy::server::refusal::Refusal;
use routes::rule::Rewrite;
use routes::template::{Template, Variable};
use std::borrow::Cow;

/// True if the client used TLS, to us or to a trusted proxy. The ingress has set the header by now.
pub(crate) fn is_https(head: &impl RequestHead) -> bool {
    let first = head.header("x-forwarded-proto").and_then(|list| list.split(|byte| *byte == b',').next());
    first.is_some_and(|scheme| [b"https", &b"wss"[..]].iter().any(|it| scheme.trim_ascii().eq_ignore_ascii_case(it)))
}

pub(crate) fn expand(template: &Template, head: &impl RequestHead) -> String {
    template.expand(|variable| value(variable, head).into())
}

fn value(variable: Variable, head: &impl RequestHead) -> &str {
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
        Variable::Method => head.method().as_str(),
        Variable::Group(_) => "",
    }
}

/// Replaces the request's target, or returns the redirect.
pub(super) fn rewrite(rewrite: &Rewrite, head: &mut impl RequestHead) -> Result<Option<Destination>, Box<Refusal>> {
    let malformed = |text| Box::new(Refusal::because(ReasonCode::Malformed, text));
    let key = path::key(head.path_and_query().0);
    let groups = rewrite.pattern.as_ref().and_then(|pattern| pattern.captures(key.as_bytes()));
    let mut target = rewrite.target.expand(|variable| match variable {
        Variable::Group(index) => {
            groups.as_ref().and_then(|all| all.get(index)).map_or("", |it| &key[it.range()]).into()
        }
        other => Cow::Borrowed(value(other, head)),
    });
    let query = value(Variable::Query, head);
    if rewrite.target.drops_query() {
        target.pop();
    } else if !query.is_empty() {
        target = format!("{target}{}{query}", if target.contains('?') { '&' } else { '?' });
    }
    if let Some(status) = rewrite.redirect {
        let location = target.try_into().map_err(|_| malformed("the redirect's location is not a header value"))?;
        return Ok(Some(Destination::Redirect(status, location)));
    }
    if !target.starts_with('/') {
        target.insert(0, '/');
    }
    // With `/api(.*)` and `/public/$1`, a request for `/api../x` would leave `/public`.
    if path::hides_dot_segment(&path::key(target.split('?').next().unwrap_or_default())) {
        return Err(malformed("the rewritten path has a dot segment"));
    }
    matching::set_target(head, &target).map(|()| None)
}
