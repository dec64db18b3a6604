//! The released traits that give one view of a header map and of a fast message.

use super::target;
use crate::message::convert::RawTarget;
use crate::message::headers::{ORIGINAL_HOST, SERVING_NAMESPACE, SERVING_REVISION};
use bytes::Bytes;
use http::header::HOST;
use http::request::Parts;
use http::uri::PathAndQuery;
use http::{HeaderMap, HeaderValue, Method, Uri};

/// Editable headers. Callers pass valid names in lower case and valid values,
/// and leave `Host` and the framing headers alone.
pub trait Headers {
    fn append_header(&mut self, name: &str, value: &[u8]);

    /// Removes the headers whose name, in any case, satisfies `is_removed`.
    fn remove_headers(&mut self, is_removed: impl Fn(&[u8]) -> bool);

    fn set_header(&mut self, name: &str, value: &[u8]) {
        self.remove_headers(|other| other.eq_ignore_ascii_case(name.as_bytes()));
        self.append_header(name, value);
    }
}

/// A request head that has been sanitized for the next hop.
pub trait RequestHead: Headers {
    fn method(&self) -> &Method;

    /// Path and query.
    fn target(&self) -> &str;

    /// The host as the client sent it, port included; empty if there is none.
    fn host(&self) -> &str;

    /// [`RequestHead::host`] for callers that need no UTF-8 check.
    fn host_bytes(&self) -> &[u8] {
        self.host().as_bytes()
    }

    /// The namespace and name in the revision headers; empty where one is missing.
    fn revision(&self) -> (&str, &str);

    fn header_values(&self, name: &str) -> impl Iterator<Item = &[u8]>;

    /// Replaces path and query with a valid target.
    fn set_target(&mut self, target: &str);

    /// Replaces the host that the app will see.
    fn set_host(&mut self, host: &str);

    /// The first value of a header.
    fn header(&self, name: &str) -> Option<&[u8]> {
        self.header_values(name).next()
    }

    /// The path, and the query with its `?` if there is one.
    fn path_and_query(&self) -> (&str, &str) {
        let target = self.target();
        target.split_at(target.find('?').unwrap_or(target.len()))
    }
}

impl Headers for HeaderMap {
    fn append_header(&mut self, name: &str, value: &[u8]) {
        if let (Ok(name), Ok(value)) = (name.parse::<http::HeaderName>(), HeaderValue::from_bytes(value)) {
            // The codecs accept far fewer headers than a map holds.
            let _ = self.try_append(name, value);
        }
    }

    fn remove_headers(&mut self, is_removed: impl Fn(&[u8]) -> bool) {
        let names: Vec<_> = self.keys().filter(|name| is_removed(name.as_ref())).cloned().collect();
        for name in names {
            self.remove(name);
        }
    }
}

impl Headers for Parts {
    fn append_header(&mut self, name: &str, value: &[u8]) {
        self.headers.append_header(name, value);
    }

    fn remove_headers(&mut self, is_removed: impl Fn(&[u8]) -> bool) {
        self.headers.remove_headers(is_removed);
    }
}

impl RequestHead for Parts {
    fn method(&self) -> &Method {
        &self.method
    }

    fn target(&self) -> &str {
        self.uri.path_and_query().map_or("", PathAndQuery::as_str)
    }

    fn host(&self) -> &str {
        match self.uri.authority() {
            Some(authority) => authority.as_str(),
            None => self.headers.get(HOST).and_then(|host| host.to_str().ok()).unwrap_or(""),
        }
    }

    fn revision(&self) -> (&str, &str) {
        let text =
            |name| self.headers.get(name).map_or("", |value| str::from_utf8(value.as_bytes()).unwrap_or("\u{fffd}"));
        (text(SERVING_NAMESPACE), text(SERVING_REVISION))
    }

    fn header_values(&self, name: &str) -> impl Iterator<Item = &[u8]> {
        self.headers.get_all(name).into_iter().map(HeaderValue::as_bytes)
    }

    fn set_target(&mut self, target: &str) {
        let mut uri = self.uri.clone().into_parts();
        let target = Bytes::copy_from_slice(target.as_bytes());
        uri.path_and_query = PathAndQuery::from_maybe_shared(target.clone()).ok();
        // A rewritten target may outgrow what a `Uri` holds; the old one must not go upstream then.
        match uri.path_and_query {
            Some(_) => self.extensions.remove(),
            None => self.extensions.insert(RawTarget(target)),
        };
        self.uri = Uri::from_parts(uri).unwrap_or_default();
    }

    fn set_host(&mut self, host: &str) {
        if let Ok(host) = HeaderValue::from_str(host) {
            self.headers.insert(ORIGINAL_HOST, host.clone());
            target::to_host(self, host);
        }
    }
}
