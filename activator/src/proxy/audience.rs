//! Between matching and the guards: keeps a rule to the clients that it is for.

use super::client;
use super::context::Session;
use crate::routing::Found;
use crate::routing::ingress::PortTable;
use crate::routing::rules::LiveRule;
use http_proxy::message::browser;
use http_proxy::message::head::bare_host;
use http_proxy::message::reason_code::ReasonCode;
use http_proxy::message::view::RequestHead;
use http_proxy::server::refusal::Refusal;
use routes::rule::Audience;
use std::sync::atomic::Ordering;

/// The rule that serves this client in place of the one that matched.
#[inline]
pub(super) fn narrow<'t>(
    session: &Session,
    port: &'t PortTable,
    head: &impl RequestHead,
    found: Found<'t>,
) -> Result<Found<'t>, Box<Refusal>> {
    match found.0.spec().audience {
        Audience::ThisMachine if !client::is_on_this_machine(session, head) => {
            port.find_public(head).inspect_err(|_| log_refusal(session, head, found.0))
        }
        Audience::Siblings { skips_guards } if !may_be_sibling(session, head, port.spec.public_port, skips_guards) => {
            Err(Box::new(Refusal::new(ReasonCode::InternalPort)))
        }
        _ => Ok(found),
    }
}

/// A page of another origin gains nothing here unless there are guards to skip. It cannot send forwarding headers
/// without a preflight, which is refused. A sibling that passes on its visitor's headers has those that we added.
fn may_be_sibling(session: &Session, head: &impl RequestHead, port: u16, skips_guards: bool) -> bool {
    let is_other_page = skips_guards && !session.forwarded && browser::is_cross_origin(head, port);
    session.downstream.ip().is_loopback() && !is_other_page && !browser::is_rebound(head, port)
}

/// The client gets the same response as for an unknown name, so only the log can tell the owner.
#[cold]
fn log_refusal(session: &Session, head: &impl RequestHead, rule: &LiveRule) {
    if rule.has_logged_refusal.swap(true, Ordering::Relaxed) {
        return;
    }
    let host = bare_host(head.host());
    let proxy_advice = match session.forwarded {
        true => ". A proxy counts as an outside client, unless it is in --trusted-proxies and sets X-Forwarded-For",
        false => "",
    };
    tracing::warn!(
        service = &*rule.route.name,
        client = %client::address(session, head),
        "refused a request for {host}, which only clients on this machine may use; to publish that name, list it in \
         the service's `hosts`{proxy_advice}"
    );
}
