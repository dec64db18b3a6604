//! A service's wake rules: static responses, the waiting page for browsers, and the response while it is paused.

use super::context::Session;
use super::probes::escape_html;
use super::{reject, respond};
use crate::revision::Revision;
use http::header::{CACHE_CONTROL, CONTENT_TYPE, RETRY_AFTER};
use http::{HeaderValue, Method, Response, StatusCode};
use http_proxy::body::Body;
use http_proxy::message::reason_code::ReasonCode;
use http_proxy::message::view::RequestHead;
use routes::StaticResponse;
use std::time::Duration;

/// A browser's request is queued this long before it gets the page. So it wakes
/// the service like any other, and a quick start shows no page at all.
pub(super) const PAGE_AFTER: Duration = Duration::from_secs(1);
/// How many characters of the path the page shows.
const PATH_SHOWN_MAX: usize = 200;
/// The `Retry-After` of a paused service, whose end is unknown.
const PAUSED_RETRY: Duration = Duration::from_secs(30);

/// Returns a static response or that of a paused service as `Err`, or notes that the request may get the waiting page.
pub(super) fn apply(
    session: &mut Session,
    revision: &Revision,
    head: &impl RequestHead,
) -> Result<(), Box<Response<Body>>> {
    let rules = revision.rules.load();
    if let Some(rules) = rules.as_ref()
        && matches!(*head.method(), Method::GET | Method::HEAD)
    {
        let (path, _) = head.path_and_query();
        if let Some(response) = rules.static_responses.iter().find(|response| response.path == path) {
            return Err(Box::new(static_response(session, response)));
        }
        if rules.waiting_page.is_some() && (revision.is_at_zero() || revision.is_paused()) && is_navigation(head) {
            session.waiting_page = Some(path.chars().take(PATH_SHOWN_MAX).collect());
        }
    }
    if revision.is_paused() { Err(Box::new(paused(session, revision))) } else { Ok(()) }
}

#[cold]
pub(super) fn paused(session: &mut Session, revision: &Revision) -> Response<Body> {
    if let Some(path) = session.waiting_page.take() {
        return waiting_page(session, revision, &path);
    }
    revision.note_failure(ReasonCode::Paused);
    let mut response = reject::counted(session, ReasonCode::Paused);
    response.headers_mut().insert(RETRY_AFTER, PAUSED_RETRY.as_secs().into());
    response
}

/// A script's request must not get the page. Browsers send `Sec-Fetch-Mode` only to HTTPS and localhost.
pub(super) fn is_navigation(head: &impl RequestHead) -> bool {
    let text = |name| head.header(name).and_then(|value| str::from_utf8(value).ok());
    head.method() == Method::GET
        && text("accept").is_some_and(|types| types.contains("text/html"))
        && text("sec-fetch-mode").is_none_or(|mode| mode == "navigate")
}

pub(super) fn static_response(
    session: &Session,
    StaticResponse { status, content_type, body, .. }: &StaticResponse,
) -> Response<Body> {
    let status = status.and_then(|status| StatusCode::from_u16(status).ok()).unwrap_or_default();
    let content_type = content_type.as_ref().and_then(|value| value.parse().ok());
    let headers = [(CONTENT_TYPE, content_type.unwrap_or(HeaderValue::from_static("text/plain; charset=utf-8")))];
    respond::local(session, ReasonCode::StaticAnswer, status, headers, body.clone().unwrap_or_default())
}

pub(super) fn waiting_page(session: &Session, revision: &Revision, path: &str) -> Response<Body> {
    let texts = revision.rules.load().as_ref().and_then(|rules| rules.waiting_page.clone()).unwrap_or_default();
    let page = format!(
        include_str!("waiting.html"),
        title = escape_html(texts.title.as_deref().unwrap_or("Starting up")),
        message =
            escape_html(texts.message.as_deref().unwrap_or("This page will load as soon as the service is ready.")),
        path = escape_html(path),
    );
    let headers = [(CONTENT_TYPE, "text/html; charset=utf-8"), (CACHE_CONTROL, "no-store"), (RETRY_AFTER, "1")];
    let headers = headers.map(|(name, value)| (name, HeaderValue::from_static(value)));
    respond::local(session, ReasonCode::WaitingPage, StatusCode::SERVICE_UNAVAILABLE, headers, page)
}
