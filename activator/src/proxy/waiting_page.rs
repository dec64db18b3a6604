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

/// A browser's request is queued this long before it gets the page. So it wakes
/// the service like any other, and a quick start shows no page at all.
pub(super) const PAGE_AFTER: Duration = Duration::from_secs(1);
/// The most dependencies that the page names.
const NAMES_MAX: usize = 5;
/// The pause before a reload. After a failure the request is not queued, so the pause is longer.
const RELOAD_MILLIS: u32 = 500;
const RETRY_MILLIS: u32 = 3000;

/// What the page says of the service.
struct Progress {
    reason: ReasonCode,
    /// A sentence.
    state: String,
    /// What only the owner may see.
    cause: String,
}

/// `None` for a refusal that no later start would mend.
#[cold]
pub(super) fn instead_of(session: &Session, revision: &Revision, refusal: ReasonCode) -> Option<Response<Body>> {
    let name = revision.spec().service.clone();
    let (reason, state) = match refusal {
        ReasonCode::NoRoom => (ReasonCode::WaitingPage, format!("{name} is waiting for another service to make room.")),
        ReasonCode::WaitTimeout => (ReasonCode::WaitingPage, starting(session, revision, &name)),
        ReasonCode::StartFailed | ReasonCode::StartTimeout => {
            revision.note_failure(refusal);
            (refusal, format!("{name} has failed to start. This page keeps trying."))
        }
        _ => return None,
    };
    let cause =
        if client::is_owner(session) { revision.start_failure_text().unwrap_or_default() } else { String::new() };
    Some(page(session, revision, &Progress { reason, state, cause }))
}

pub(super) fn while_paused(session: &Session, revision: &Revision) -> Response<Body> {
    let state = format!("{} is paused.", revision.spec().service);
    page(session, revision, &Progress { reason: ReasonCode::WaitingPage, state, cause: String::new() })
}

fn starting(session: &Session, revision: &Revision, name: &str) -> String {
    let table = session.activator.shared.table.load();
    let needs = revision.needs();
    let awaited = needs.iter().filter(|need| need.is_awaited).filter_map(|need| table.revisions.get(&need.revision));
    let unready = awaited.filter(|dependency| dependency.is_without_pods());
    let names = BTreeSet::from_iter(unready.map(|dependency| dependency.spec().service.to_string()));
    if names.is_empty() {
        return format!("{name} is starting.");
    }
    format!("{name} is waiting for {}.", Vec::from_iter(names.into_iter().take(NAMES_MAX)).join(", "))
}

fn page(session: &Session, revision: &Revision, Progress { reason, state, cause }: &Progress) -> Response<Body> {
    let texts = revision.rules.load().as_ref().and_then(|rules| rules.waiting_page.clone()).unwrap_or_default();
    let has_failed = *reason != ReasonCode::WaitingPage;
    let reload_millis = if has_failed { RETRY_MILLIS } else { RELOAD_MILLIS };
    let page = format!(
        include_str!("waiting.html"),
        title = escape_html(texts.title.as_deref().unwrap_or(if has_failed { "Not available" } else { "Starting up" })),
        message =
            escape_html(texts.message.as_deref().unwrap_or("This page will load as soon as the service is ready.")),
        class = if has_failed { "failed" } else { "" },
        state = escape_html(state),
        so_far = revision.waking_for().map(so_far).unwrap_or_default(),
        cause = escape_html(cause),
        reload_millis = reload_millis,
        reload_seconds = reload_millis.div_ceil(1000),
    );
    let headers = [(CONTENT_TYPE, "text/html; charset=utf-8"), (CACHE_CONTROL, "no-store"), (RETRY_AFTER, "1")];
    let headers = headers.map(|(name, value)| (name, HeaderValue::from_static(value)));
    respond::local(session, *reason, StatusCode::SERVICE_UNAVAILABLE, headers, page)
}

fn so_far(time: Duration) -> String {
    match time.as_secs() {
        seconds @ ..60 => format!("{seconds} s so far"),
        seconds => format!("{} min {} s so far", seconds / 60, seconds % 60),
    }
}
