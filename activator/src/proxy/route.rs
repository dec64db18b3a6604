//! Phase 2: choose the revision. It is chosen once, so that retries keep it.
//!
//! On an ingress port, [`route`] finds the rule and runs its guards. If a guard has to wait, routing stops with an
//! [`Unverified`] rule, and [`resume`] completes it once the client is authenticated.

use super::access_log::AccessLog;
use super::context::Session;
use super::guard::{self, Next, Sender};
use super::{audience, barred, directory, edge, loops, reject, respond, wake_rules};
use crate::Listener;
use crate::revision::Revision;
use crate::routing::filters::Matched;
use crate::routing::ingress::PortTable;
use crate::routing::rules::LiveRule;
use crate::routing::table::Contents;
use crate::routing::{self, Destination, Found};
use http::Response;
use http::header::LOCATION;
use http_proxy::body::Body;
use http_proxy::message::reason_code::ReasonCode;
use http_proxy::message::request::RequestHead;
use http_proxy::server::refusal::Refusal;
use std::sync::Arc;

/// The request's revision, or the response to a request that needs none.
pub(super) type Outcome = Result<Arc<Revision>, Box<Response<Body>>>;

pub(super) enum Routed {
    Done(Outcome),
    /// The client must be authenticated before [`resume`] can complete the routing.
    Unverified(Box<Unverified>),
}

/// A matched rule that waits for its client to be authenticated. Its filters have not run yet.
pub(super) struct Unverified {
    pub(super) port: Arc<PortTable>,
    pub(super) rule: Arc<LiveRule>,
    /// The number of bytes of the path that the rule has matched.
    prefix: usize,
}

/// Why a request has no destination.
enum Stop {
    Refused(Box<Refusal>),
    GuardResponded(Box<Response<Body>>),
    GuardWaits(Box<Unverified>),
}

impl From<Box<Refusal>> for Stop {
    fn from(refusal: Box<Refusal>) -> Stop {
        Stop::Refused(refusal)
    }
}

#[inline]
pub(super) fn route(session: &mut Session, head: &mut RequestHead) -> Routed {
    let mut earlier_passes = 0;
    let destination = match find_destination(session, head, &mut earlier_passes) {
        Ok(destination) => Ok(destination),
        Err(Stop::Refused(refusal)) => Err(refusal),
        Err(Stop::GuardResponded(response)) => {
            session.telemetry.asks_for(head.host_bytes());
            return Routed::Done(Err(response));
        }
        Err(Stop::GuardWaits(unverified)) => {
            session.telemetry.asks_for(head.host_bytes());
            return Routed::Unverified(unverified);
        }
    };
    Routed::Done(finish_routing(session, head, destination, earlier_passes))
}

/// Completes the routing of a request whose client has been authenticated.
pub(super) fn resume(session: &mut Session, unverified: &Unverified, head: &mut RequestHead) -> Outcome {
    let earlier_passes = loops::passes_for(unverified.rule.spec(), head);
    let table = session.activator.shared.table.load();
    let destination = apply_rule(session, &table, &unverified.port, head, (&unverified.rule, unverified.prefix));
    finish_routing(session, head, destination, earlier_passes)
}

/// Routes the activator's own request to an auth server behind this ingress. `guarded` is the rule that the client's
/// request has matched. `Err` says why the auth server cannot be reached.
pub(super) fn for_auth(
    session: &mut Session,
    guarded: &Unverified,
    head: &mut RequestHead,
) -> Result<Outcome, &'static str> {
    let port = &guarded.port;
    let (rule, prefix) = port.find_for_auth(head, &guarded.rule).ok_or("no rule of the same host has its path")?;
    let server_rule = Unverified { port: port.clone(), rule: rule.clone(), prefix };
    let next = match &server_rule.rule.guards {
        Some(guards) => guard::check(session, guards, head, Sender::Auth),
        None => Ok(Next::Admit),
    };
    let outcome = match next {
        Ok(Next::Admit) => resume(session, &server_rule, head),
        Ok(Next::Authenticate) => return Err("its path needs auth itself"),
        Err(response) => Err(response),
    };
    // The request has a browser's headers, but it must wait for the auth server instead of getting a page.
    session.may_get_waiting_page = false;
    Ok(outcome)
}

/// Records the destination for telemetry, and turns it into a revision or a response. `earlier_passes` is the number of
/// times that the request has passed an ingress before.
#[inline(always)]
fn finish_routing(
    session: &mut Session,
    head: &mut RequestHead,
    destination: Result<Destination, Box<Refusal>>,
    earlier_passes: usize,
) -> Outcome {
    if let Ok(Destination::Revision(revision)) = &destination {
        if let Some(log) = &mut session.log {
            log.backend(revision);
        }
        if !revision.is_plain() {
            session.telemetry.is_for(|| revision.identity(), &revision.series);
        }
    }
    if !session.telemetry.is_off() {
        session.telemetry.asks_for(head.host_bytes());
    }
    match destination {
        Ok(Destination::Revision(upstream)) if upstream.is_plain() => {
            loops::count(session, head, earlier_passes)?;
            Ok(upstream)
        }
        Ok(Destination::Revision(revision)) => {
            if let Some(reason) = barred::reason(session, &revision) {
                return Err(Box::new(reject::by_policy(session, reason)));
            }
            wake_rules::apply(session, &revision, head)?;
            Ok(revision)
        }
        Ok(Destination::Redirect(status, location)) => {
            Err(Box::new(respond::local(session, ReasonCode::Redirect, status, [(LOCATION, location)], String::new())))
        }
        Err(refusal) => Err(Box::new(directory::refuse(session, head, *refusal))),
    }
}

/// Finds the request's destination. Each kind of listener has its own way to do that.
///
/// On an ingress port this also sets `earlier_passes`, which must be counted before the rule's filters can change the
/// headers.
fn find_destination(
    session: &mut Session,
    head: &mut RequestHead,
    earlier_passes: &mut usize,
) -> Result<Destination, Stop> {
    let shared = &session.activator.shared;
    // The access log leaves out the ports of Kubernetes' Services, whose callers are inside the cluster.
    let is_logged = shared.config.ingress.access_log && matches!(shared.listener, Listener::Shared);
    if AccessLog::is_wanted(is_logged) && !shared.is_ingress() {
        session.log = Some(AccessLog::begin(head, None, session.downstream.tls, session.arrived, is_logged));
    }
    match &shared.listener {
        Listener::Shared => Ok(Destination::Revision(routing::by_name_or_host(shared, head)?)),
        Listener::Revision(revision) | Listener::Additional(revision, _) => {
            if revision.is_retired() {
                return Err(Stop::Refused(Box::new(Refusal::new(ReasonCode::RevisionRemoved))));
            }
            Ok(Destination::Revision(revision.clone()))
        }
        Listener::Ingress { port: port_number, tls } => {
            let table = shared.table.load();
            // A connection may outlive its port's entry in the table.
            let Some(port) = table.ports.get(port_number).filter(|port| port.spec.tls == *tls) else {
                return Err(Stop::Refused(Box::new(Refusal::new(ReasonCode::Draining).closing())));
            };
            let (rule, prefix) = find_rule(session, &table, port, head)?;
            *earlier_passes = loops::passes_for(rule.spec(), head);
            Ok(apply_rule(session, &table, port, head, (rule, prefix))?)
        }
    }
}

/// Sets the ingress's headers, finds the rule for the request, and runs that rule's guards.
#[inline(always)]
fn find_rule<'t>(
    session: &mut Session,
    table: &Contents,
    port: &'t Arc<PortTable>,
    head: &mut RequestHead,
) -> Result<Found<'t>, Stop> {
    let edge::Identified { log, forwarded } = edge::identify(head, session, port.spec.public_port);
    session.log = log;
    session.forwarded = session.forwarded || forwarded;
    let found = port.find(head, session.downstream.server_name(), Some(table))?;
    let (rule, prefix) = audience::narrow(session, port, head, found)?;
    if session.forwarded {
        session.activator.shared.trust().drop_claims(session.downstream.ip(), head);
    }
    if let Some(log) = &mut session.log {
        log.field("route", rule.route.name.as_bytes());
    }
    if rule.spec().sends_scheme {
        edge::send_scheme(head);
    }
    let Some(guards) = &rule.guards else { return Ok((rule, prefix)) };
    match guard::check(session, guards, head, Sender::Client) {
        Ok(Next::Admit) => Ok((rule, prefix)),
        Ok(Next::Authenticate) => {
            let unverified = Unverified { port: port.clone(), rule: rule.clone(), prefix };
            Err(Stop::GuardWaits(Box::new(unverified)))
        }
        Err(response) => {
            session.matched = Matched::stopped(rule);
            Err(Stop::GuardResponded(response))
        }
    }
}

/// Runs the rule's request filters, and chooses its backend.
#[inline(always)]
fn apply_rule(
    session: &mut Session,
    table: &Contents,
    port: &PortTable,
    head: &mut RequestHead,
    found: Found<'_>,
) -> Result<Destination, Box<Refusal>> {
    let (rule, _prefix) = found;
    if rule.spec().sends_only_client {
        edge::send_only_client(head, session);
    }
    let (matched, destination) = routing::by_rule(table, port, head, found)?;
    session.has_affinity = matched.rule.sticky.is_some();
    session.matched = Some(matched);
    destination.ok_or_else(|| routing::no_backend(rule.spec()))
}
