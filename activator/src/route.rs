//! Which revision a request is for.
//!
//! In a cluster an ingress says so by two headers, or the host is the name of
//! the revision's service. Where neither leads to a revision, and always on a
//! machine of its own, the platform's routes decide by host.

use crate::Activator;
use crate::revision::Revision;
use http::HeaderName;
use http::request::Parts;
use plumbing::h1::Plain;
use plumbing::head::{Head, bare_host};
use plumbing::headers::{SERVING_NAMESPACE, SERVING_REVISION};
use plumbing::reason::Reason;
use plumbing::refuse::Refusal;
use plumbing::target;
use policy::compat::Compat;
use policy::revision::RevisionId;
use std::borrow::Cow;
use std::sync::Arc;

/// What a request says of its revision, whether there is one or not.
pub(crate) fn named(parts: &Parts, domain: &str) -> RevisionId {
    let field = |name: &HeaderName| parts.headers.get(name).map(|value| String::from_utf8_lossy(value.as_bytes()));
    let (namespace, name) =
        (field(&SERVING_NAMESPACE).unwrap_or_default(), field(&SERVING_REVISION).unwrap_or_default());
    let host = target::host_of(parts);
    let host = host.as_ref().and_then(|host| host.to_str().ok());
    let (namespace, name) = meant((&namespace, &name), host, domain);
    RevisionId::new(namespace, name)
}

/// Namespace and name: those of the fields if both are there, else those of the
/// host if it has them.
fn meant<'n>(fields: (&'n str, &'n str), host: Option<&'n str>, domain: &str) -> (&'n str, &'n str) {
    if !fields.0.is_empty() && !fields.1.is_empty() {
        return fields;
    }
    host.and_then(|host| of_service(host, domain)).unwrap_or(fields)
}

/// `NAME.NAMESPACE.svc.DOMAIN`, all of it, with or without a port.
fn of_service<'n>(host: &'n str, domain: &str) -> Option<(&'n str, &'n str)> {
    let mut parts = host.splitn(4, '.');
    let (name, namespace, svc, rest) = (parts.next()?, parts.next()?, parts.next()?, parts.next()?);
    let rest = rest.split_once(':').map_or(rest, |(rest, _)| rest);
    (svc == "svc" && rest == domain).then_some((namespace, name))
}

/// The revision, or what the client is told.
pub(crate) fn find(
    activator: &Activator,
    head: &Head,
    named: Option<&RevisionId>,
) -> Result<Arc<Revision>, Box<Refusal>> {
    by(activator, named.map(|id| (&*id.namespace, &*id.name)), || Cow::Borrowed(&head.host))
}

/// The same of a plain request.
pub(crate) fn find_plain(activator: &Activator, request: &Plain) -> Result<Arc<Revision>, Box<Refusal>> {
    let cluster = activator.shared.config.cluster.as_ref();
    let named = cluster.map(|cluster| meant(request.named(), Some(request.host()), &cluster.domain));
    by(activator, named, || bare_host(request.host()))
}

/// By the listener's port; else by namespace and name, in a cluster; else,
/// or where that leads to none, by host.
fn by<'h>(
    activator: &Activator,
    named: Option<(&str, &str)>,
    host: impl FnOnce() -> Cow<'h, str>,
) -> Result<Arc<Revision>, Box<Refusal>> {
    if let Some(revision) = &activator.shared.revision {
        return if revision.is_retired() {
            Err(Box::new(Refusal::new(Reason::RevisionRemoved)))
        } else {
            Ok(revision.clone())
        };
    }
    let table = &activator.shared.table;
    let Some((namespace, name)) = named else {
        return table.lookup(&host()).ok_or_else(|| Box::new(Refusal::new(Reason::NoRoute)));
    };
    let by_route = || match activator.shared.config.compat {
        Compat::Better => table.lookup(&host()),
        Compat::Strict => None,
    };
    table.revision(namespace, name).or_else(by_route).ok_or_else(|| {
        let text = format!("Error getting active endpoint: revision.serving.knative.dev {name:?} not found");
        Box::new(Refusal::because(Reason::NoRoute, text))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use http::Request;

    fn of(lines: &[(&str, &str)]) -> String {
        let request = lines.iter().fold(Request::get("/x"), |request, (name, value)| request.header(*name, *value));
        named(&request.body(()).unwrap().into_parts().0, "cluster.local").to_string()
    }

    #[test]
    fn both_headers_together_win_over_the_host() {
        let host = ("host", "other.ns.svc.cluster.local");
        let (revision, namespace) = (("knative-serving-revision", "rev"), ("knative-serving-namespace", "ns"));
        assert_eq!(of(&[host, revision, namespace]), "ns/rev");
        for one in [revision, namespace] {
            assert_eq!(of(&[host, one]), "ns/other");
        }
        assert_eq!(of(&[("host", "app.example"), revision]), "/rev");
        assert_eq!(of(&[("host", "app.example"), revision, ("knative-serving-namespace", "")]), "/rev");
        // The first of two counts, as in the reference.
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
