//! Explains a 404 response to the services' owner: with the mistake that keeps the service down, or else with a list of
//! the services. Other clients learn no service names.

use super::context::Session;
use super::probes::escape_html;
use super::wake_rules::is_navigation;
use super::{client, reject};
use http::header::{CACHE_CONTROL, CONTENT_TYPE};
use http::{HeaderValue, Response, StatusCode};
use http_proxy::body::Body;
use http_proxy::message::head::bare_host;
use http_proxy::message::request::RequestHead;
use http_proxy::server::refusal::Refusal;

/// Returns the response to a request without a destination.
#[cold]
pub(super) fn refuse(session: &mut Session, head: &RequestHead, mut refusal: Refusal) -> Response<Body> {
    if refusal.status == StatusCode::NOT_FOUND
        && let Some(text) = why_unserved(session, head)
        && is_from_owner(session, head)
    {
        refusal.text = text.into();
        return reject::without_revision(session, refusal);
    }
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

fn why_unserved(session: &Session, head: &RequestHead) -> Option<String> {
    let host = bare_host(head.host());
    let name = host.strip_suffix(".localhost")?;
    session.activator.unserved().get(name).map(|mistake| format!("{name} is not served: {mistake}"))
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
