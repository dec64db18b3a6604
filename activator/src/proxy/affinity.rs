//! Keeps a client at one pod.
//!
//! A request with a valid [tag](crate::revision::sticky) is pinned to its pod. So is one that continues a login of its
//! connection, and one whose address is remembered. Any other request with a key only prefers the pod that the key
//! hashes to.

use super::client;
use super::context::Session;
use crate::revision::Revision;
use crate::revision::sticky::{self, Carrier, Sticky};
use crate::routing::variables;
use http_proxy::admission::limiter::{Acquisition, Permit};
use http_proxy::message::request::RequestHead;
use routes::service::Affinity;
use std::borrow::Cow;
use std::net::IpAddr;
use std::sync::Arc;

/// Takes the tag out of a request to a sticky service, and requests a slot at its pod. If that pod belongs to a
/// revision that `revision` has replaced, the request moves there.
#[inline(never)]
pub(super) fn pin(session: &mut Session, revision: &mut Arc<Revision>, head: &mut RequestHead) -> Option<Acquisition> {
    // A sticky service's own tags come first, because they also hold on its other routes.
    let carrier = revision.sticky.load_full().or_else(|| session.matched.as_ref()?.rule.sticky.clone());
    let carrier = carrier.or_else(|| by_address(revision))?;
    let is_https = |head: &RequestHead| session.downstream.tls || variables::is_https(head);
    let mut presented = carrier.take(head, is_https, |head| address(session, head));
    if let Carrier::Address(_) = *carrier {
        // kube-proxy moves a client as soon as its pod is not ready.
        presented.tag.take_if(|tag| revision.pods.active_with(*tag).is_none());
    }
    presented.tag = presented.listed.iter().copied().find(|tag| revision.has_pod(*tag)).or(presented.tag);
    let tag = presented.tag;
    session.sticky = Some(Box::new(Sticky { carrier, presented, served_by: None }));
    let tag = tag?;
    let pin_at = |revision: &Revision| revision.pin(tag, session.arrived_at, || queued_client(session, head));
    if let Some(acquisition) = pin_at(revision) {
        return Some(acquisition);
    }
    let (replaced, acquisition) = pin_at_replaced(session, revision, pin_at)?;
    *revision = replaced;
    Some(acquisition)
}

fn by_address(revision: &Revision) -> Option<Arc<Carrier>> {
    let applies = revision.rules.load().as_ref()?.affinity == Some(Affinity::CLIENT_ADDRESS);
    applies.then(|| revision.addresses.get_or_init(|| Arc::new(Carrier::of_addresses())).clone())
}

/// A Kubernetes Service uses the connection's address, whatever the request's headers claim.
fn address(session: &Session, head: &RequestHead) -> IpAddr {
    if session.activator.shared.is_ingress() { client::address(session, head) } else { session.downstream.ip() }
}

/// Requests a slot at the pod that has the login which the request is a part of. If that pod is no longer active, the
/// client logs in anew at another.
#[cold]
pub(super) fn pin_login(session: &Session, revision: &Revision, head: &RequestHead) -> Option<Acquisition> {
    let pod = session.downstream.login_pod(head, revision.number).filter(|pod| revision.pods.get(*pod).is_some())?;
    revision.limiter.ask_pinned(pod, session.arrived_at, || queued_client(session, head))
}

/// A limiter that reorders its queue needs to know each request's client.
fn queued_client(session: &Session, head: &RequestHead) -> Option<IpAddr> {
    session.activator.shared.behavior.reorder_queue.then(|| client::address(session, head))
}

#[cold]
fn pin_at_replaced(
    session: &Session,
    revision: &Revision,
    pin_at: impl Fn(&Revision) -> Option<Acquisition>,
) -> Option<(Arc<Revision>, Acquisition)> {
    let shared = &session.activator.shared;
    let table = shared.table.load();
    let successors = shared.successors.load();
    let replaced_ids = successors.iter().filter(|(_, successor)| **successor == revision.id);
    let mut replaced = replaced_ids.filter_map(|(id, _)| table.revisions.get(id));
    replaced.find_map(|replaced| Some((replaced.clone(), pin_at(replaced)?)))
}

/// Exchanges the slot for one at the pod that the request's key hashes to, if that pod has a free slot.
#[inline(never)]
pub(super) fn prefer(permit: &mut Permit, session: &Session, revision: &Revision, head: &RequestHead) {
    if !permit.is_pinned()
        && let Some(key) = key(revision, session, head)
        && let Some(pod) = revision.pods.for_affinity(&key)
    {
        permit.prefer(pod);
    }
}

/// Returns what identifies the client's session: a cookie, a header, or else the client's address.
fn key<'h>(revision: &Revision, session: &'h Session, head: &'h RequestHead) -> Option<Cow<'h, [u8]>> {
    if let Some(id) = session.sticky.as_ref().and_then(|sticky| sticky.presented.own_id.as_deref()) {
        return Some(id.into());
    }
    let rules = revision.rules.load();
    let affinity = rules.as_ref()?.affinity.as_ref()?;
    if let Some(name) = &affinity.cookie {
        return sticky::cookie(name, head).map(Cow::from);
    }
    if let Some(name) = &affinity.header {
        return head.header(name).map(Cow::from);
    }
    // By their address, all new clients behind one proxy would go to one pod.
    if affinity.sticky {
        return None;
    }
    Some(address(session, head).to_string().into_bytes().into())
}
