//! Phase 2: choose the revision. It is chosen once, so that retries keep it.

use super::context::Session;
use super::guard::{self, Next, Sender};
use super::{audience, directory, edge, loops, respond, wake_rules};
use crate::Listener;
use crate::revision::Revision;
use crate::routing::ingress::PortTable;
use crate::routing::rules::LiveRule;
use crate::routing::table::Contents;
use crate::routing::{self, Destination, Found};
use http::Response;
use http::header::LOCATION;
use http_proxy::body::Body;
use http_proxy::message::reason_code::ReasonCode;
use http_proxy::message::view::RequestHead;
use http_proxy::server::refusal::Refusal;
use std::sync::Arc;

/// The request's revision, or the response to a request that needs none.
pub(super) type Outcome = Result<Arc<Revision>, Box<Response<Body>>>;

pub(super) enum Routed {
    Done(Outcome),
    /// [`resume`] goes on once the client is authenticated.
    Unverified(Box<Unverified>),
}

/// A rule that has matched, and whose filters have not run yet.
pub(super) struct Unverified {
    pub(super) port: Arc<PortTable>,
    pub(super) rule: Arc<LiveRule>,
    prefix: usize,
}

/// Why a request has no destination.
enum Stop {
    Refused(Box<Refusal>),
    Guard(Routed),
}

impl From<Box<Refusal>> for Stop {
    fn from(refusal: Box<Refusal>) -> Stop {
        Stop::Refused(refusal)
    }
}

#[inline]
pub(super) fn route(session: &mut Session, head: &mut impl RequestHead) -> Routed {
    let mut passes = 0;
    let destination = match destination(session, head, &mut passes) {
        Ok(destination) => Ok(destination),
        Err(Stop::Refused(refusal)) => Err(refusal),
        Err(Stop::Guard(routed)) => {
            session.telemetry.asks_for(head.host_bytes());
            return routed;
        }
    };
    Routed::Done(conclude(session, head, destination, passes))
}

pub(super) fn resume(session: &mut Session, found: &Unverified, head: &mut impl RequestHead) -> Outcome {
    let passes = loops::passes_for(found.rule.spec(), head);
    let table = session.activator.shared.table.load();
    let destination = apply(session, &table, &found.port, head, (&found.rule, found.prefix));
    conclude(session, head, destination, passes)
}

/// Routes the auth request of `guarded` by the ingress's own rules, or says why that is not possible.
pub(super) fn for_auth(
    session: &mut Session,
    guarded: &Unverified,
    head: &mut impl RequestHead,
) -> Result<Outcome, &'static str> {
    let port = &guarded.port;
    let (rule, prefix) = port.find_for_auth(head, &guarded.rule).ok_or("no rule of the same host has its path")?;
    let found = Unverified { port: port.clone(), rule: rule.clone(), prefix };
    let outcome = match found.rule.guards.as_ref().map(|guards| guard::check(session, guards, head, Sender::Auth)) {
        Some(Ok(Next::Authenticate)) => return Err("its path needs auth itself"),
        Some(Err(response)) => Err(response),
        _ => resume(session, &found, head),
    };
    session.may_get_waiting_page = false;
    Ok(outcome)
}

#[inline(always)]
fn conclude(
    session: &mut Session,
    head: &mut impl RequestHead,
    destination: Result<Destination, Box<Refusal>>,
    passes: usize,
) -> Outcome {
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
            Err(Box::new(respond::local(session, ReasonCode::Redirect, status, [(LOCATION, location)], String::new())))
        }
        Err(refusal) => Err(Box::new(directory::refuse(session, head, *refusal))),
    }
}

/// On an ingress port this also sets `passes`, which must be read before the rule's filters run.
fn destination(session: &mut Session, head: &mut impl RequestHead, passes: &mut usize) -> Result<Destination, Stop> {
    let shared = &session.activator.shared;
    match &shared.listener {
        Listener::Shared => Ok(Destination::Revision(routing::by_name_or_host(shared, head)?)),
        Listener::Revision(revision) | Listener::Additional(revision, _) => match revision.is_retired() {
            true => Err(Box::new(Refusal::new(ReasonCode::RevisionRemoved)).into()),
            false => Ok(Destination::Revision(revision.clone())),
        },
        Listener::Ingress { port, tls } => {
            let table = shared.table.load();
            // A connection may outlive its port's entry.
            let port = table.ports.get(port).filter(|port| port.spec.tls == *tls);
            let port = port.ok_or_else(|| Box::new(Refusal::new(ReasonCode::Draining).closing()))?;
            let edge::Identified { log, forwarded } = edge::identify(head, session, port.spec.public_port);
            session.log = log;
            session.forwarded = session.forwarded || forwarded;
            let found = port.find(head, session.downstream.server_name())?;
            let (rule, prefix) = audience::narrow(session, port, head, found)?;
            session.log.iter_mut().for_each(|log| log.field("route", rule.route.name.as_bytes()));
            if rule.spec().sends_scheme {
                edge::send_scheme(head);
            }
            if let Some(guards) = &rule.guards {
                let next = guard::check(session, guards, head, Sender::Client);
                if next.map_err(|response| Stop::Guard(Routed::Done(Err(response))))? == Next::Authenticate {
                    let found = Unverified { port: port.clone(), rule: rule.clone(), prefix };
                    return Err(Stop::Guard(Routed::Unverified(Box::new(found))));
                }
            }
            *passes = loops::passes_for(rule.spec(), head);
            Ok(apply(session, &table, port, head, (rule, prefix))?)
        }
    }
}

#[inline(always)]
fn apply(
    session: &mut Session,
    table: &Contents,
    port: &PortTable,
    head: &mut impl RequestHead,
    found: Found<'_>,
) -> Result<Destination, Box<Refusal>> {
    let (matched, destination) = routing::by_rule(table, port, head, found)?;
    session.matched = Some(matched);
    destination.ok_or_else(|| routing::no_backend(found.0.spec()))
}
