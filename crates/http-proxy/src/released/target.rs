//! The released functions that say where a request's parts go on the next hop: target, host and version.

use crate::admission::memory::HeadCharge;
use crate::message::convert::{RawTarget, Spelling};
use crate::message::headers::ORIGINAL_HOST;
use http::header::{COOKIE, HOST, HeaderMap, HeaderValue};
use http::request::Parts;
use http::uri::{PathAndQuery, Scheme, Uri};
use http::{Method, Version};
use std::net::SocketAddr;

#[doc(hidden)]
impl RawTarget {
    /// The raw target of `parts`, if it differs from the URI.
    pub fn of(parts: &Parts) -> Option<&str> {
        parts.extensions.get::<RawTarget>().and_then(|target| std::str::from_utf8(&target.0).ok())
    }

    /// Removes the extensions that belong to the client's connection.
    pub fn alone(parts: &mut Parts) {
        let target = parts.extensions.remove::<RawTarget>();
        let charge = parts.extensions.remove::<HeadCharge>();
        let raw = parts.extensions.remove::<Spelling>();
        parts.extensions.clear();
        if let Some(raw) = raw {
            parts.extensions.insert(raw);
        }
        if let Some(target) = target {
            parts.extensions.insert(target);
        }
        if let Some(charge) = charge {
            parts.extensions.insert(charge);
        }
    }
}

/// A request's host, from the URI's authority or the `Host` header.
pub fn host_of(parts: &Parts) -> Option<HeaderValue> {
    match parts.uri.authority() {
        Some(authority) => HeaderValue::from_str(authority.as_str()).ok(),
        None => parts.headers.get(HOST).cloned(),
    }
}

/// Addresses a request to a pod. As in Knative, the client's host travels in `K-Original-Host`.
pub fn to_pod(parts: &mut Parts, pod: SocketAddr) {
    let host = HeaderValue::from_str(&pod.to_string()).ok();
    point(parts, host);
}

/// Sets a request's host, whatever address it is sent to.
pub fn to_host(parts: &mut Parts, host: HeaderValue) {
    point(parts, Some(host));
}

/// Addresses a request to the app: restores the client's host, or uses the app's address if there is none.
pub fn to_app(parts: &mut Parts, app: SocketAddr) {
    let is_there =
        parts.version != Version::HTTP_2 && is_in_origin_form(&parts.uri) && parts.headers.contains_key(HOST);
    let is_whole = is_there || is_in_http2_form(parts);
    if is_whole && !parts.headers.contains_key(ORIGINAL_HOST) {
        return;
    }
    let original = parts.headers.remove(ORIGINAL_HOST).filter(|host| !host.is_empty());
    let host = original.or_else(|| host_of(parts)).or_else(|| HeaderValue::from_str(&app.to_string()).ok());
    point(parts, host);
}

fn is_in_origin_form(uri: &Uri) -> bool {
    uri.authority().is_none() && uri.scheme().is_none() && uri.path_and_query().is_some()
}

/// Whether the target already has the form that [`point`] would give it.
fn is_in_http2_form(parts: &Parts) -> bool {
    let uri = &parts.uri;
    parts.version == Version::HTTP_2
        && uri.scheme() == Some(&Scheme::HTTP)
        && uri.authority().is_some()
        && uri.path_and_query().is_some()
        && !parts.headers.contains_key(HOST)
}

/// Puts a request into another version of HTTP; target and host stay.
pub fn in_version(parts: &mut Parts, version: Version) {
    let host = host_of(parts);
    if std::mem::replace(&mut parts.version, version) == Version::HTTP_2 && version != Version::HTTP_2 {
        join_cookies(&mut parts.headers);
    }
    point(parts, host);
}

/// Browsers send one header per cookie over HTTP/2, and HTTP/1 allows only one (RFC 9113, section 8.2.3).
fn join_cookies(headers: &mut HeaderMap) {
    let cookies: Vec<_> = headers.get_all(COOKIE).iter().map(HeaderValue::as_bytes).collect();
    if cookies.len() > 1
        && let Ok(joined) = HeaderValue::try_from(cookies.join(&b"; "[..]))
    {
        headers.insert(COOKIE, joined);
    }
}

/// Path and query stay as they are, byte for byte. HTTP/1 carries the host as
/// a field, HTTP/2 in the target.
fn point(parts: &mut Parts, host: Option<HeaderValue>) {
    let http2 = parts.version == Version::HTTP_2;
    if parts.method == Method::CONNECT && parts.uri.path_and_query().is_none() {
        return;
    }
    let path = parts.uri.path_and_query().cloned().unwrap_or_else(|| PathAndQuery::from_static("/"));
    let mut uri = std::mem::take(&mut parts.uri).into_parts();
    uri.scheme = None;
    uri.authority = None;
    uri.path_and_query = Some(path.clone());
    if http2 {
        uri.scheme = Some(Scheme::HTTP);
        uri.authority = host.as_ref().and_then(|host| host.as_bytes().try_into().ok());
        parts.headers.remove(HOST);
        if uri.authority.is_none() {
            uri.scheme = None;
            // A valid host that a `Uri` cannot hold, such as one with an escape.
            parts.headers.extend(host.map(|host| (HOST, host)));
        }
    } else if let Some(host) = host {
        parts.headers.insert(HOST, host);
    }
    parts.uri = Uri::from_parts(uri).unwrap_or_else(|_| Uri::from(path));
}

#[cfg(test)]
mod tests {
    use super::*;
    use http::Request;

    const POD: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(std::net::Ipv4Addr::LOCALHOST), 8012);

    fn parts(target: &str, version: Version, host: Option<&str>) -> Parts {
        let request = Request::get(target).version(version);
        let request = host.into_iter().fold(request, |request, host| request.header(HOST, host));
        request.body(()).unwrap().into_parts().0
    }

    #[test]
    fn http1_goes_on_in_origin_form_with_the_path_untouched() {
        for (target, seen) in
            [("/a//b/../%2e?x=1;y", "/a//b/../%2e?x=1;y"), ("http://shop.example/p?q", "/p?q"), ("*", "*")]
        {
            let mut parts = parts(target, Version::HTTP_11, Some("shop.example"));
            to_pod(&mut parts, POD);
            assert_eq!(
                (parts.uri.to_string().as_str(), &parts.headers[HOST]),
                (seen, &HeaderValue::from_static("127.0.0.1:8012"))
            );
        }
    }

    #[test]
    fn another_version_keeps_the_target_and_host() {
        let mut request = parts("/a?b", Version::HTTP_11, Some("shop.example"));
        in_version(&mut request, Version::HTTP_2);
        assert_eq!((request.uri.to_string().as_str(), request.headers.get(HOST)), ("http://shop.example/a?b", None));
        in_version(&mut request, Version::HTTP_11);
        assert_eq!(
            (request.uri.to_string().as_str(), &request.headers[HOST]),
            ("/a?b", &"shop.example".parse().unwrap())
        );
    }

    #[test]
    fn the_app_sees_the_host_that_the_client_asked_for() {
        let mut http1 = parts("/", Version::HTTP_11, Some("127.0.0.1:8012"));
        http1.headers.insert(ORIGINAL_HOST, HeaderValue::from_static("shop.example"));
        to_app(&mut http1, POD);
        assert_eq!(http1.headers[HOST], "shop.example");
        let mut http2 = parts("http://127.0.0.1:8012/x", Version::HTTP_2, None);
        http2.headers.insert(ORIGINAL_HOST, HeaderValue::from_static("shop.example:81"));
        to_app(&mut http2, POD);
        assert_eq!(http2.uri, "http://shop.example:81/x");
        let mut old = parts("/", Version::HTTP_10, None);
        to_app(&mut old, POD);
        assert_eq!(old.headers[HOST], "127.0.0.1:8012");
    }
}
