//! Lists the services for their owner, whose request matches none. Others learn no names.

use super::context::Session;
use super::probes::escape_html;
use super::wake_rules::is_navigation;
use super::{client, reject};
use http::header::{CACHE_CONTROL, CONTENT_TYPE};
use http::{HeaderValue, Response, StatusCode};
use http_proxy::body::Body;
use http_proxy::message::view::RequestHead;
use http_proxy::server::refusal::Refusal;

/// The response to a request without a destination.
#[cold]
pub(super) fn refuse(session: &mut Session, head: &impl RequestHead, mut refusal: Refusal) -> Response<Body> {
    let services = session.activator.shared.directory.lock().clone();
    let is_listed = refusal.status == StatusCode::NOT_FOUND && !services.is_empty() && {
        client::note_origin(session, head);
        client::is_owner(session)
    };
    if is_listed {
        let urls: String = services.iter().map(|(_, url)| format!("\n  {url}")).collect();
        refusal.text = format!("{}; the services are at:{urls}", refusal.text).into();
    }
    let mut response = reject::response(&session.activator, None, refusal);
    if is_listed && is_navigation(head) {
        let item = |(name, url): &(String, String)| {
            format!("<li><a href=\"{0}\">{1}</a> <span>{0}</span></li>\n", escape_html(url), escape_html(name))
        };
        let page = format!(include_str!("directory.html"), items = services.iter().map(item).collect::<String>());
        let headers = response.headers_mut();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("text/html; charset=utf-8"));
        headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
        *response.body_mut() = Body::full(page.into());
    }
    response
}
