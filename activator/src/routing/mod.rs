//! Finds a request's destination in the route [`table`].
//!
//! On an ingress port, [`ingress`] finds the request's rule and [`by_rule`] applies it. On a listener that all
//! revisions share, [`by_name_or_host`] finds the revision directly.

mod certificates;
pub(crate) mod filters;
mod hosts;
pub(crate) mod ingress;
mod matching;
pub(crate) mod path;
pub(crate) mod rules;
mod split;
pub(crate) mod table;
pub(crate) mod variables;

use crate::Scope;
use crate::revision::Revision;
use filters::Matched;
use http::{HeaderValue, StatusCode};
use http_proxy::message::head::{bare_host, without_port};
use http_proxy::message::reason_code::ReasonCode;
use http_proxy::message::request::RequestHead;
use http_proxy::server::refusal::Refusal;
use ingress::PortTable;
pub(crate) use matching::Found;
use routes::Target;
use routes::rule::Rule;
use std::sync::Arc;
use table::Contents;

/// Where a request goes: to a revision, or back to its client with a status and a `Location`.
pub(crate) enum Destination {
    Revision(Arc<Revision>),
    Redirect(StatusCode, HeaderValue),
}

/// Applies the rule that was found on an ingress port: chooses a backend and runs the request filters, or redirects.
/// The destination is `None` if the chosen backend does not exist.
#[inline]
pub(crate) fn by_rule(
    table: &Contents,
    port: &PortTable,
    head: &mut RequestHead,
    (rule, matched_length): Found<'_>,
) -> Result<(Matched, Option<Destination>), Box<Refusal>> {
    let matched = Matched::new(rule, table, head);
    if let Some(rewrite) = &rule.spec().rewrite
        && let Some(redirect) = variables::rewrite(rewrite, head)?
    {
        return Ok((matched, Some(redirect)));
    }
    if let Some(redirect) = &rule.spec().redirect {
        let location = filters::location(redirect, head, matched_length, &port.spec)
            .ok_or_else(|| Refusal::because(ReasonCode::Malformed, "a redirect needs the Host header"))?;
        return Ok((matched, Some(Destination::Redirect(redirect.status, location))));
    }
    matched.filter_request(head, matched_length)?;
    let revision = match matched.backend().map(|backend| &backend.target) {
        Some(Target::Port { number, host }) => return pass_on(table, *number, host.as_deref(), head),
        Some(target) => table.resolve(target).cloned(),
        None => None,
    };
    Ok((matched, revision.map(Destination::Revision)))
}

/// Routes a request again, by the rules of the port that its backend names.
#[cold]
fn pass_on(
    table: &Contents,
    port_number: u16,
    host: Option<&str>,
    head: &mut RequestHead,
) -> Result<(Matched, Option<Destination>), Box<Refusal>> {
    let found = match table.ports.get(&port_number) {
        Some(port) => port.find_without_sni(head, host, Some(table))?,
        None => None,
    };
    let Some((rule, matched_length)) = found else {
        return Err(Box::new(Refusal::because(ReasonCode::NoRoute, "no route matches the mapped host")));
    };
    let matched = Matched::new(rule, table, head);
    matched.filter_request(head, matched_length)?;
    let revision = matched.backend().and_then(|backend| table.resolve(&backend.target)).cloned();
    Ok((matched, revision.map(Destination::Revision)))
}

/// Returns the hash, for Knative's probes, of the route that the request matches on this ingress port.
pub(crate) fn probe_hash(port: &PortTable, head: &mut RequestHead) -> Option<HeaderValue> {
    let Ok(Some((rule, _))) = port.find_without_sni(head, None, None) else { return None };
    rule.route.probe_hash.clone()
}

fn no_route() -> Box<Refusal> {
    Box::new(Refusal::because(ReasonCode::NoRoute, "no route matches this request"))
}

/// Returns the refusal for a request whose backend does not exist. The Gateway API prescribes status 500 for it.
pub(crate) fn no_backend(rule: &Rule) -> Box<Refusal> {
    if rule.is_default && rule.backends.is_empty() {
        return no_route();
    }
    let refusal = Refusal::because(ReasonCode::NoRoute, "the route's backend does not exist");
    Box::new(refusal.with_status(StatusCode::INTERNAL_SERVER_ERROR))
}

/// Finds the revision for a request on a shared listener: by the name that Knative's ingress gives, or else by host.
pub(crate) fn by_name_or_host(shared: &Scope, head: &RequestHead) -> Result<Arc<Revision>, Box<Refusal>> {
    let revisions = &shared.table.load().revisions;
    let host = head.host();
    // Outside a cluster there is no Knative ingress, so only the host counts.
    let Some(cluster) = &shared.config.cluster else {
        let revision = revisions.for_host(&bare_host(host));
        return revision.cloned().ok_or_else(|| Box::new(Refusal::new(ReasonCode::NoRoute)));
    };
    let (namespace, name) = namespace_and_name(head.revision(), host, &cluster.domain);
    let mut revision = if name.is_empty() { None } else { revisions.named(namespace, name) };
    if revision.is_none() && shared.behavior.route_by_host {
        revision = revisions.for_host(&bare_host(host));
    }
    revision.cloned().ok_or_else(|| {
        let text = format!("Error getting active endpoint: revision.serving.knative.dev {name:?} not found");
        Box::new(Refusal::because(ReasonCode::NoRoute, text))
    })
}

/// Returns the revision's namespace and name: from Knative's two headers if both are set, or else from the host.
fn namespace_and_name<'h>(headers: (&'h str, &'h str), host: &'h str, domain: &str) -> (&'h str, &'h str) {
    let (namespace, name) = headers;
    if namespace.is_empty() || name.is_empty() {
        return parse_service_host(host, domain).unwrap_or(headers);
    }
    headers
}

/// Returns the namespace and the name in a host of the full form `NAME.NAMESPACE.svc.DOMAIN`, which may have a port.
fn parse_service_host<'h>(host: &'h str, domain: &str) -> Option<(&'h str, &'h str)> {
    let service = without_port(host).strip_suffix(domain)?.strip_suffix(".svc.")?;
    let (name, namespace) = service.split_once('.')?;
    if namespace.contains('.') {
        return None;
    }
    Some((namespace, name))
}

#[cfg(test)]
mod tests {
    use super::*;
    use http::Request;

    fn of(lines: &[(&str, &str)]) -> String {
        let request = lines.iter().fold(Request::get("/x"), |request, (name, value)| request.header(*name, *value));
        let head = http_proxy::message::request::RequestHead::from(&request.body(()).unwrap().into_parts().0);
        <[_; 2]>::from(namespace_and_name(head.revision(), head.host(), "cluster.local")).join("/")
    }

    #[test]
    fn both_headers_together_win_over_the_host() {
        let host = ("host", "other.ns.svc.cluster.local");
        let revision = ("knative-serving-revision", "rev");
        let namespace = ("knative-serving-namespace", "ns");
        assert_eq!(of(&[host, revision, namespace]), "ns/rev");
        for one in [revision, namespace] {
            assert_eq!(of(&[host, one]), "ns/other");
        }
        assert_eq!(of(&[("host", "app.example"), revision]), "/rev");
        assert_eq!(of(&[("host", "app.example"), revision, ("knative-serving-namespace", "")]), "/rev");
        // The first of two counts, as in Knative.
        assert_eq!(of(&[revision, ("knative-serving-revision", "late"), namespace]), "ns/rev");
    }

    #[test]
    fn a_host_names_a_revision_only_in_full_and_in_this_cluster() {
        for host in ["rev.ns.svc.cluster.local", "rev.ns.svc.cluster.local:80"] {
            assert_eq!(of(&[("host", host)]), "ns/rev");
        }
        for host in ["rev.ns", "rev.ns.svc", "rev.ns.svc.cluster.example", "rev.ns.pod.cluster.local", "a.b.c.d.e", ""]
        {
            assert_eq!(of(&[("host", host)]), "/", "{host}");
        }
    }
}
