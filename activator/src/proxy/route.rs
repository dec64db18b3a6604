//! Phase 2: choose the revision. It is chosen once, so that retries keep it.

use super::context::Session;
use super::{edge, loops, reject, respond, wake_rules};
use crate::Listener;
use crate::revision::Revision;
use crate::routing::{self, Destination};
use http::Response;
use http::header::LOCATION;
use plumbing::body::Body;
use plumbing::message::reason::{LocalReason, Reason};
use plumbing::message::view::RequestHead;
use plumbing::server::refuse::Refusal;
use std::sync::Arc;

/// The request's revision, or the response to a request that needs none.
pub(super) fn route(session: &mut Session, head: &mut impl RequestHead) -> Result<Arc<Revision>, Box<Response<Body>>> {
    let passes = if session.activator.shared.is_ingress() { loops::passes(head) } else { 0 };
    let destination = destination(session, head);
    if let Ok(Destination::Revision(revision)) = &destination {
        session.log.iter_mut().for_each(|log| log.backend(revision));
        if revision.plain.is_none() {
            session.telemetry.is_for(|| revision.identity(), &revision.series);
        }
    }
    if !session.telemetry.is_off() {
        session.telemetry.asks_for(head.host_bytes());
    }
    match destination {
        Ok(Destination::Revision(upstream)) if upstream.plain.is_some() => {
            loops::count(session, head, passes).map(|()| upstream)
        }
        Ok(Destination::Revision(revision)) => wake_rules::apply(session, &revision, head).map(|()| revision),
        Ok(Destination::Redirect(status, location)) => {
            Err(Box::new(respond::local(session, LocalReason::Redirect, status, [(LOCATION, location)], String::new())))
        }
        Err(refusal) => Err(Box::new(reject::response(&session.activator, None, *refusal))),
    }
}

fn destination(session: &mut Session, head: &mut impl RequestHead) -> Result<Destination, Box<Refusal>> {
    let shared = &session.activator.shared;
    match &shared.listener {
        Listener::Shared => routing::by_name_or_host(shared, head).map(Destination::Revision),
        Listener::Revision(revision) | Listener::Additional(revision, _) => match revision.is_retired() {
            true => Err(Box::new(Refusal::new(Reason::RevisionRemoved))),
            false => Ok(Destination::Revision(revision.clone())),
        },
        Listener::Ingress { port, tls } => {
            let table = shared.table.load();
            // A connection may outlive its port's entry.
            let port = table.ports.get(port).filter(|port| port.spec.tls == *tls);
            let port = port.ok_or_else(|| Refusal::new(Reason::Draining).closing())?;
            let edge::Identified { log, forwarded } = edge::identify(head, session, port.spec.public_port);
            (session.log, session.forwarded) = (log, session.forwarded || forwarded);
            let (matched, destination) = routing::by_rules(&table, port, head, session.downstream.server_name())?;
            session.log.iter_mut().for_each(|log| log.field("route", matched.rule.route.name.as_bytes()));
            session.matched = Some(matched);
            destination.ok_or_else(routing::no_backend)
        }
    }
}
