//! The page that a browser gets while a service starts. It reloads until the app responds.

use super::context::Session;
use super::probes::escape_html;
use super::{client, respond};
use crate::revision::Revision;
use http::header::{CACHE_CONTROL, CONTENT_TYPE, RETRY_AFTER};
use http::{HeaderValue, Response, StatusCode};
use http_proxy::body::Body;
use http_proxy::message::reason_code::ReasonCode;
use std::collections::BTreeSet;
use std::time::Duration;

/// How long a browser's request is queued before it gets the page. The request thus wakes the service like any other,
/// and a quick start shows no page at all.
pub(super) const PAGE_AFTER: Duration = Duration::from_secs(1);
/// The most dependencies that the page names.
const NAMES_MAX: usize = 5;
/// The delay before the page reloads.
const RELOAD_MILLIS: u32 = 500;
/// The delay after a failed start. It is longer, because the request is then refused without waiting in the queue.
const RELOAD_AFTER_FAILURE_MILLIS: u32 = 3000;
/// While the service starts, a reload brings a new page within [`PAGE_AFTER`]. If the page is still shown this long
/// after its reload, the request has reached the app. The response may be a download, which replaces no page.
const PASSED_AFTER_MILLIS: u32 = 4000;
/// Where the page reloads to without JavaScript. With no URL or an empty one, a browser only scrolls to the address's
/// fragment. The URL standard strips this control character, and resolves the empty rest to the address without its
/// fragment. The page thus need not repeat the request's target, which a proxy in front may have rewritten.
const SAME_ADDRESS: &str = "&#1;";

/// What the page says of the service.
struct Progress {
    /// `WaitingPage`, unless the start has failed.
    reason: ReasonCode,
    /// One sentence on the service's state.
    state: String,
    /// Why the start has failed. It is empty for every client but the owner.
    cause: String,
}

/// Returns the page to send instead of a refusal, or `None` if a later start would not change the refusal.
#[cold]
pub(super) fn instead_of(session: &Session, revision: &Revision, refusal: ReasonCode) -> Option<Response<Body>> {
    let name = revision.spec().service.clone();
    let (reason, state) = match refusal {
        ReasonCode::NoRoom => (ReasonCode::WaitingPage, format!("{name} is waiting for another service to make room.")),
        ReasonCode::WaitTimeout => (ReasonCode::WaitingPage, describe_start(session, revision, &name)),
        ReasonCode::StartFailed | ReasonCode::StartTimeout => {
            // Unlike a start in progress, a failed start counts as a failure of the request.
            revision.note_failure(refusal);
            (refusal, format!("{name} has failed to start. This page keeps trying."))
        }
        _ => return None,
    };
    let cause =
        if client::is_owner(session) { revision.start_failure_text().unwrap_or_default() } else { String::new() };
    Some(page(session, revision, &Progress { reason, state, cause }))
}

/// Returns the page for a paused service.
pub(super) fn while_paused(session: &Session, revision: &Revision) -> Response<Body> {
    let state = format!("{} is paused.", revision.spec().service);
    page(session, revision, &Progress { reason: ReasonCode::WaitingPage, state, cause: String::new() })
}

/// Says that the service is starting, or names the dependencies that it waits for.
fn describe_start(session: &Session, revision: &Revision, name: &str) -> String {
    let table = session.activator.shared.table.load();
    let needs = revision.needs();
    let awaited = needs.iter().filter(|need| need.is_awaited).filter_map(|need| table.revisions.get(&need.revision));
    let unready = awaited.filter(|dependency| dependency.has_no_ready_pod());
    let names = BTreeSet::from_iter(unready.map(|dependency| dependency.spec().service.to_string()));
    if names.is_empty() {
        return format!("{name} is starting.");
    }
    let shown_names: Vec<String> = names.into_iter().take(NAMES_MAX).collect();
    format!("{name} is waiting for {}.", shown_names.join(", "))
}

fn page(session: &Session, revision: &Revision, progress: &Progress) -> Response<Body> {
    let Progress { reason, state, cause } = progress;
    let has_failed = *reason != ReasonCode::WaitingPage;
    // The service's own texts are written for a start that is under way.
    let texts = revision.rules.load().as_ref().and_then(|rules| rules.waiting_page.clone());
    let texts = texts.filter(|_| !has_failed).unwrap_or_default();
    let reload_millis = if has_failed { RELOAD_AFTER_FAILURE_MILLIS } else { RELOAD_MILLIS };
    let default_title = if has_failed { "Not available" } else { "Starting up" };
    let default_message = "This page will load as soon as the service is ready.";
    let page = format!(
        include_str!("waiting.html"),
        title = escape_html(texts.title.as_deref().unwrap_or(default_title)),
        message = escape_html(texts.message.as_deref().unwrap_or(default_message)),
        class = if has_failed { "failed" } else { "" },
        state = escape_html(state),
        so_far = revision.waking_for().map(describe_elapsed).unwrap_or_default(),
        cause = escape_html(cause),
        reload_millis = reload_millis,
        passed_millis = reload_millis + PASSED_AFTER_MILLIS,
        same_address = SAME_ADDRESS,
        reload_seconds = reload_millis.div_ceil(1000),
    );
    let headers = [(CONTENT_TYPE, "text/html; charset=utf-8"), (CACHE_CONTROL, "no-store"), (RETRY_AFTER, "1")];
    let headers = headers.map(|(name, value)| (name, HeaderValue::from_static(value)));
    respond::local(session, *reason, StatusCode::SERVICE_UNAVAILABLE, headers, page)
}

fn describe_elapsed(time: Duration) -> String {
    match time.as_secs() {
        seconds @ ..60 => format!("{seconds} s so far"),
        seconds => format!("{} min {} s so far", seconds / 60, seconds % 60),
    }
}
