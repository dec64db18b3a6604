//! Restricts a matched rule to its audience, before the rule's guards run.
//!
//! A rule may be only for the user who runs Zeroscale, or only for *siblings*: the other services on this machine.

use super::client;
use super::context::Session;
use crate::routing::Found;
use crate::routing::ingress::PortTable;
use crate::routing::rules::LiveRule;
use http_proxy::message::browser;
use http_proxy::message::head::bare_host;
use http_proxy::message::reason_code::ReasonCode;
use http_proxy::message::request::RequestHead;
use http_proxy::server::refusal::Refusal;
use routes::rule::Audience;
use std::sync::atomic::Ordering;

/// Returns the rule that serves this client, which is `found` if the client is in that rule's audience.
///
/// Another client that has matched a rule for that user is routed again, among the public rules alone.
#[inline]
pub(super) fn narrow<'t>(
    session: &Session,
    port: &'t PortTable,
    head: &RequestHead,
    found: Found<'t>,
) -> Result<Found<'t>, Box<Refusal>> {
    let (rule, _prefix) = found;
    match rule.spec().audience {
        Audience::Owner { admits_unknown_user } if !client::is_of_own_user(session, head, admits_unknown_user) => {
            port.find_public(head).inspect_err(|_| log_refusal(session, head, rule))
        }
        Audience::Siblings { skips_guards } if !may_be_sibling(session, head, port.spec.public_port, skips_guards) => {
            Err(Box::new(Refusal::new(ReasonCode::InternalPort)))
        }
        _ => Ok(found),
    }
}

/// Returns whether the request may come from a sibling, rather than from another machine or from a web page in a local
/// browser.
fn may_be_sibling(session: &Session, head: &RequestHead, port: u16, skips_guards: bool) -> bool {
    // A page of another origin gains nothing from this port, unless the port skips the service's guards.
    //
    // A sibling that passes on its visitor's headers looks like such a page, but also sends the forwarding headers
    // that the ingress has added. A page cannot send those without a preflight, and the preflight is refused.
    let is_foreign_page = skips_guards && !session.forwarded && browser::is_cross_origin(head, port);
    // With DNS rebinding, a foreign page reaches this port under the page's own host name.
    session.downstream.ip().is_loopback() && !is_foreign_page && !browser::is_rebound(head, port)
}

/// Logs a rule's first refusal. The client gets the same response as for an unknown host, so only the log can tell the
/// owner what is wrong.
#[cold]
fn log_refusal(session: &Session, head: &RequestHead, rule: &LiveRule) {
    if rule.has_logged_refusal.swap(true, Ordering::Relaxed) {
        return;
    }
    let host = bare_host(head.host());
    let proxy_advice = if session.forwarded {
        ". A proxy counts as an outside client, unless it is in --trusted-proxies and sets X-Forwarded-For"
    } else {
        ""
    };
    tracing::warn!(
        service = &*rule.route.name,
        client = %client::address(session, head),
        "refused a request for {host}, which only zeroscale's own user on this machine may use; give the service a \
         `port` for other users, or list that name in its `hosts` to publish it{proxy_advice}"
    );
}
