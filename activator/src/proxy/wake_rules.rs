//! A service's wake rules: static responses, the waiting page for browsers, and the response while it is paused.

use super::context::Session;
use super::{reject, respond, waiting_page};
use crate::revision::Revision;
use http::header::{CONTENT_TYPE, RETRY_AFTER};
use http::{HeaderValue, Method, Response, StatusCode};
use http_proxy::body::Body;
use http_proxy::message::reason_code::ReasonCode;
use http_proxy::message::request::RequestHead;
use routes::StaticResponse;
use std::time::Duration;

/// The `Retry-After` of a paused service. It is a guess, because the end of the pause is unknown.
const PAUSED_RETRY: Duration = Duration::from_secs(30);

/// Applies the wake rules, and notes whether the request may get the waiting page. `Err` is a static response, or the
/// response of a paused service.
pub(super) fn apply(session: &mut Session, revision: &Revision, head: &RequestHead) -> Result<(), Box<Response<Body>>> {
    let rules = revision.rules.load();
    if rules.as_ref().is_some_and(|rules| rules.affinity.is_some()) {
        session.has_affinity = true;
    }
    if let Some(rules) = rules.as_ref()
        && matches!(head.method, Method::GET | Method::HEAD)
    {
        let (path, _) = head.path_and_query();
        if let Some(response) = rules.static_responses.iter().find(|response| response.path == path) {
            return Err(Box::new(static_response(session, response)));
        }
        if rules.waiting_page.is_some() && (revision.is_at_zero() || revision.is_paused()) && is_navigation(head) {
            // The waiting page would replace the app's page and its unsaved text, which a download does not do.
            session.may_get_waiting_page = revision.is_paused() || !is_from_own_page(head);
        }
    }
    if revision.is_paused() { Err(Box::new(paused(session, revision))) } else { Ok(()) }
}

/// Returns the response of a paused service.
#[cold]
pub(super) fn paused(session: &mut Session, revision: &Revision) -> Response<Body> {
    if session.may_get_waiting_page {
        return waiting_page::while_paused(session, revision);
    }
    revision.note_failure(ReasonCode::Paused);
    let mut response = reject::by_policy(session, ReasonCode::Paused);
    response.headers_mut().insert(RETRY_AFTER, PAUSED_RETRY.as_secs().into());
    response
}

/// Returns whether a browser is loading a page. A script's request must not get an HTML page instead of its data.
pub(super) fn is_navigation(head: &RequestHead) -> bool {
    if head.method != Method::GET {
        return false;
    }
    let accepts_html = header_text(head, "accept").is_some_and(|types| types.contains("text/html"));
    // Browsers send `Sec-Fetch-Mode` only to HTTPS and localhost, so the header may be missing.
    accepts_html && header_text(head, "sec-fetch-mode").is_none_or(|mode| mode == "navigate")
}

/// Returns whether a page of the same site has led to another address. The waiting page's reload does not count.
fn is_from_own_page(head: &RequestHead) -> bool {
    let is_click = head.header("sec-fetch-user").is_some();
    if is_click && header_text(head, "sec-fetch-site") == Some("same-origin") {
        return true;
    }
    let referrer = header_text(head, "referer").and_then(|url| url.split_once("://"));
    let target = referrer.and_then(|(_, rest)| rest.strip_prefix(head.host()));
    target.is_some_and(|target| target.starts_with('/') && target != head.target())
}

fn header_text<'h>(head: &'h RequestHead, name: &str) -> Option<&'h str> {
    str::from_utf8(head.header(name)?).ok()
}

pub(super) fn static_response(session: &Session, response: &StaticResponse) -> Response<Body> {
    let StaticResponse { status, content_type, body, .. } = response;
    let status = status.and_then(|status| StatusCode::from_u16(status).ok()).unwrap_or_default();
    let content_type = content_type.as_ref().and_then(|value| value.as_bytes().try_into().ok());
    let headers = [(CONTENT_TYPE, content_type.unwrap_or(HeaderValue::from_static("text/plain; charset=utf-8")))];
    respond::local(session, ReasonCode::StaticAnswer, status, headers, body.clone().unwrap_or_default())
}
