//! Lists the services in the 404 response to a request of their owner. Other clients learn no service names.

use super::context::Session;
use super::probes::escape_html;
use super::wake_rules::is_navigation;
use super::{client, reject};
use http::header::{CACHE_CONTROL, CONTENT_TYPE};
use http::{HeaderValue, Response, StatusCode};
use http_proxy::body::Body;
use http_proxy::message::request::RequestHead;
use http_proxy::server::refusal::Refusal;

/// Returns the response to a request without a destination.
#[cold]
pub(super) fn refuse(session: &mut Session, head: &RequestHead, mut refusal: Refusal) -> Response<Body> {
    let services = session.activator.shared.directory.lock().clone();
    let shows_services =
        refusal.status == StatusCode::NOT_FOUND && !services.is_empty() && is_from_owner(session, head);
    if shows_services {
        let urls: String = services.iter().map(|(_, url)| format!("\n  {url}")).collect();
        refusal.text = format!("{}; the services are at:{urls}", refusal.text).into();
    }
    let mut response = reject::without_revision(session, refusal);
    if shows_services && is_navigation(head) {
        let items: String = services.iter().map(|(name, url)| list_item(name, url)).collect();
        let page = format!(include_str!("directory.html"), items = items);
        let headers = response.headers_mut();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("text/html; charset=utf-8"));
        headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
        *response.body_mut() = Body::full(page.into());
    }
    response
}

fn is_from_owner(session: &mut Session, head: &RequestHead) -> bool {
    client::note_origin(session, head);
    client::is_owner(session)
}

fn list_item(name: &str, url: &str) -> String {
    let name = escape_html(name);
    let url = escape_html(url);
    format!("<li><a href=\"{url}\">{name}</a> <span>{url}</span></li>\n")
}
