//! The admin routes that `autoscaler` and `zeroscale` share: `/status` (JSON), `/why/NAME` (JSON or text),
//! `/metrics` (Prometheus text), `/healthz` and `/record`, which streams until the client disconnects.

use super::record::answer::{self as recording, Body};
use super::report::RevisionReport;
use super::why::{Explanation, api as why_api};
use crate::Autoscaler;
use bytes::Bytes;
use http::header::{ALLOW, CONTENT_TYPE, HeaderValue};
use http::{Method, Response, StatusCode, Uri};
use http_body_util::{Either, Full};
use runtime::clock;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// A response that is not streamed.
pub type Page = Response<Full<Bytes>>;

/// The pages whose content depends on the program.
pub trait Reports: Clone + Send + 'static {
    fn autoscaler(&self) -> &Autoscaler;
    fn status(&self, query: &str) -> impl Future<Output = Page> + Send;
    fn metrics(&self) -> impl Future<Output = Page> + Send;
    fn health(&self) -> Page;
    /// Adds what only the platform knows to the explanations of one service. It may block.
    fn amend(&self, _explanations: &mut [Explanation]) {}
}

/// The document that the `autoscaler` program serves at `/status`.
#[derive(Serialize, Deserialize)]
pub struct Status {
    pub version: String,
    /// The state of the snapshot file. Each replica has its own, so `zeroscale status --kube` leaves this field out.
    #[serde(skip_deserializing, skip_serializing_if = "Option::is_none")]
    pub snapshot: Option<SnapshotStatus>,
    /// The error that currently prevents saving the state file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state_error: Option<String>,
    pub revisions: Vec<RevisionReport>,
}

/// The results of reading the snapshot file.
#[derive(Serialize)]
pub struct SnapshotStatus {
    /// The current snapshot's version, or 0 until a valid snapshot has been read.
    pub version: u64,
    /// The file's current error.
    pub fault: Option<Arc<str>>,
    /// The number of changes to the file that were applied.
    pub good: u64,
    /// The number of changes to the file that were rejected.
    pub bad: u64,
}

/// Responds to a request for one of the shared routes. Returns `None` for any other path.
pub async fn respond(reports: &impl Reports, method: &Method, uri: &Uri) -> Option<Response<Body>> {
    let query = uri.query().unwrap_or_default();
    let path = uri.path();
    let is_shared_route =
        matches!(path, "/status" | "/metrics" | "/healthz" | recording::PATH) || path.starts_with(why_api::PREFIX);
    if !is_shared_route {
        return None;
    }
    if method != Method::GET {
        return Some(get_only().map(Either::Left));
    }
    let page = match path {
        recording::PATH => return Some(recording::answer(reports.autoscaler(), query)),
        "/status" => reports.status(query).await,
        "/metrics" => reports.metrics().await,
        "/healthz" => reports.health(),
        // The only other shared routes are those under `/why/`.
        _ => why(reports, uri.clone()).await,
    };
    Some(page.map(Either::Left))
}

async fn why(reports: &impl Reports, uri: Uri) -> Page {
    let reports = reports.clone();
    let now = clock::now();
    in_background(move || {
        let amend = |explanations: &mut [Explanation]| reports.amend(explanations);
        let Some(response) = why_api::answer(reports.autoscaler(), amend, uri.path(), uri.query(), now) else {
            return text_page(StatusCode::NOT_FOUND, "not found\n");
        };
        let code = StatusCode::from_u16(response.code).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        if response.json { page(code, "application/json", response.body) } else { text_page(code, response.body) }
    })
    .await
}

/// Renders on the blocking pool, so that a slow page does not delay decisions and stats.
pub async fn in_background(render: impl FnOnce() -> Page + Send + 'static) -> Page {
    static THREADS: tokio::sync::Semaphore = tokio::sync::Semaphore::const_new(8);
    let rendered = runtime::executor::on_share(&THREADS, render).await;
    rendered.unwrap_or_else(|error| text_page(StatusCode::INTERNAL_SERVER_ERROR, format!("{error}\n")))
}

/// Returns the 405 response to a method other than GET.
pub fn get_only() -> Page {
    let mut refusal = text_page(StatusCode::METHOD_NOT_ALLOWED, "GET only\n");
    refusal.headers_mut().insert(ALLOW, HeaderValue::from_static("GET"));
    refusal
}

pub fn json(code: StatusCode, value: &impl Serialize) -> Page {
    match serde_json::to_string(value) {
        Ok(body) => page(code, "application/json", body + "\n"),
        Err(error) => text_page(StatusCode::INTERNAL_SERVER_ERROR, format!("{error}\n")),
    }
}

pub fn text_page(code: StatusCode, text: impl Into<String>) -> Page {
    page(code, "text/plain; charset=utf-8", text.into())
}

pub fn prometheus(text: String) -> Page {
    page(StatusCode::OK, "text/plain; version=0.0.4; charset=utf-8", text)
}

fn page(code: StatusCode, content_type: &'static str, body: String) -> Page {
    let mut response = Response::new(Full::from(body));
    *response.status_mut() = code;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}
