//! Converts heads to and from the `http` crate's types, for probes, generated responses and trailers.

use super::fields::{Field, Fields};
use super::name::Name;
use super::request::RequestHead;
use super::response::{Reply, ResponseHead};
use super::spelling;
use crate::admission::memory::HeadCharge;
use bytes::Bytes;
use http::header::{HOST, HeaderMap, HeaderName, HeaderValue};
use http::uri::{Authority, PathAndQuery, Scheme};
use http::{Extensions, Method, Request, Response, Uri, Version, request, response};

/// A request extension with the raw target, present only if the URI had to escape it. The raw target is forwarded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RawTarget(pub(crate) Bytes);

/// A response extension that buffers the start of the response as Go's server does, for strict mode.
#[derive(Clone, Copy, Debug)]
pub struct Withheld;

/// A response extension: an HTTP/1 connection closes instead.
#[derive(Clone, Copy)]
pub(crate) struct HangUp;

/// A response extension: an HTTP/2 client gets REFUSED_STREAM instead.
#[derive(Clone, Copy)]
pub(crate) struct RefuseStream;

/// An extension with the spelling that a header map and a status code cannot hold. It is present only if we would
/// write a name or the reason phrase differently.
#[derive(Clone, Debug, Default)]
pub(crate) struct Spelling {
    /// The name of each value that is spelled otherwise, sorted by the value's address. A header that has been set or
    /// changed since lies elsewhere, so a peer cannot choose its spelling.
    names: Vec<(Bytes, Bytes)>,
    reason: Option<(http::StatusCode, Bytes)>,
}

impl Spelling {
    fn of(&self, name: &HeaderName, value: &HeaderValue) -> Option<&[u8]> {
        let found = self.names.binary_search_by_key(&value.as_bytes().as_ptr(), |(value, _)| value.as_ptr()).ok()?;
        Some(&*self.names[found].1).filter(|spelled| spelled.eq_ignore_ascii_case(name.as_ref()))
    }

    fn keep_in(mut self, extensions: &mut Extensions) {
        if !self.names.is_empty() || self.reason.is_some() {
            self.names.sort_unstable_by_key(|(value, _)| value.as_ptr());
            extensions.insert(self);
        }
    }
}

impl Fields {
    pub fn from_map(map: &HeaderMap) -> Fields {
        Fields::spelled_from(map, None)
    }

    fn spelled_from(map: &HeaderMap, known: Option<&Spelling>) -> Fields {
        let mut fields = Fields::default();
        for (name, value) in map {
            let known = known.and_then(|known| known.of(name, value));
            let spelled = known.unwrap_or(name.as_ref());
            let field =
                Field { name: Name::of(spelled), spelled, value: value.as_bytes(), is_sensitive: value.is_sensitive() };
            if known.is_some() { fields.push(field) } else { fields.push_capitalized(field) }
        }
        fields
    }

    pub fn to_map(&self) -> HeaderMap {
        let mut map = HeaderMap::new();
        for field in self.iter() {
            // Nearly every gRPC call ends with this value.
            let value =
                if field.value == b"0" { Bytes::from_static(b"0") } else { Bytes::copy_from_slice(field.value) };
            append(&mut map, field, value);
        }
        map
    }

    /// Appends the headers to `map`, and returns their spelling.
    fn add_to(&self, map: &mut HeaderMap) -> Spelling {
        let mut known = Spelling::default();
        for field in self.iter() {
            // The byte behind it gives an empty value an address of its own too.
            let mut line = Bytes::from([field.spelled, field.value, b"\n"].concat());
            let spelled = line.split_to(field.spelled.len());
            let mut value = line.clone();
            value.truncate(field.value.len());
            append(map, field, value);
            let mut usual = field.spelled.to_vec();
            spelling::capitalize(&mut usual);
            if usual != spelled {
                known.names.push((line, spelled));
            }
        }
        known
    }
}

fn append(map: &mut HeaderMap, field: Field<'_>, value: Bytes) {
    let name = match field.name {
        Name::GrpcStatus => Ok(const { HeaderName::from_static("grpc-status") }),
        _ => HeaderName::from_bytes(field.spelled),
    };
    if let (Ok(name), Ok(mut value)) = (name, HeaderValue::from_maybe_shared(value)) {
        value.set_sensitive(field.is_sensitive);
        // The codecs accept fewer headers than a map holds.
        let _ = map.try_append(name, value);
    }
}

impl From<&request::Parts> for RequestHead {
    fn from(parts: &request::Parts) -> RequestHead {
        let request::Parts { method, uri, version, headers, extensions, .. } = parts;
        let mut fields = Fields::spelled_from(headers, extensions.get());
        let is_tunnel = method == Method::CONNECT && uri.path_and_query().is_none();
        let authority = uri.authority().map(|authority| fields.store(authority.as_str().as_bytes()));
        let named = fields.span_of(Name::Host);
        let host = if is_tunnel || *version == Version::HTTP_2 { authority.or(named) } else { named.or(authority) };
        if !is_tunnel {
            fields.remove(Name::Host);
        }
        let mut head = RequestHead::of(method.clone(), *version, host, fields);
        match uri.path_and_query().map_or("/", PathAndQuery::as_str) {
            _ if is_tunnel => {}
            target if target.starts_with('/') || target == "*" => head.set_target(target),
            query => head.set_target(&format!("/{query}")),
        }
        if let Some(RawTarget(raw)) = extensions.get() {
            head.set_wire_target(raw);
        }
        head.is_https = uri.scheme() == Some(&Scheme::HTTPS);
        head.charge = extensions.get::<HeadCharge>().cloned();
        head
    }
}

impl From<&RequestHead> for request::Parts {
    fn from(head: &RequestHead) -> request::Parts {
        let (mut parts, ()) = Request::new(()).into_parts();
        let mut uri = http::uri::Parts::default();
        if head.is_tunnel() || head.version == Version::HTTP_2 {
            uri.authority = Authority::try_from(head.host_bytes()).ok();
        }
        if !head.is_tunnel() {
            uri.path_and_query = PathAndQuery::try_from(head.target()).ok();
            // A `Uri` cannot have a scheme without an authority.
            uri.scheme = uri.authority.is_some().then_some(if head.is_https { Scheme::HTTPS } else { Scheme::HTTP });
        }
        if uri.authority.is_none() && head.has_host() {
            parts.headers.extend(HeaderValue::from_bytes(head.host_bytes()).ok().map(|host| (HOST, host)));
        }
        parts.method = head.method.clone();
        parts.version = head.version;
        parts.uri = Uri::from_parts(uri).unwrap_or_default();
        head.add_to(&mut parts.headers).keep_in(&mut parts.extensions);
        if !head.raw_target.is_empty() {
            parts.extensions.insert(RawTarget(Bytes::copy_from_slice(head.wire_target())));
        }
        if let Some(charge) = &head.charge {
            parts.extensions.insert(charge.clone());
        }
        parts
    }
}

impl From<&response::Parts> for ResponseHead {
    fn from(parts: &response::Parts) -> ResponseHead {
        let known = parts.extensions.get::<Spelling>();
        let mut head = ResponseHead::new(parts.status, Fields::spelled_from(&parts.headers, known));
        if let Some((status, reason)) = known.and_then(|known| known.reason.as_ref())
            && *status == parts.status
        {
            let reason = head.store(reason);
            head.set_reason(reason);
        }
        head.version = parts.version;
        head.is_withheld = parts.extensions.get::<Withheld>().is_some();
        head.hangs_up = parts.extensions.get::<HangUp>().is_some();
        head.refuses_stream = parts.extensions.get::<RefuseStream>().is_some();
        head
    }
}

impl<B> From<Response<B>> for Reply<B> {
    fn from(response: Response<B>) -> Reply<B> {
        let (parts, body) = response.into_parts();
        Reply { head: ResponseHead::from(&parts), body }
    }
}

impl<B> From<Reply<B>> for Response<B> {
    fn from(Reply { head, body }: Reply<B>) -> Response<B> {
        let mut response = Response::new(body);
        *response.status_mut() = head.status();
        *response.version_mut() = head.version;
        let mut known = head.add_to(response.headers_mut());
        if Some(head.reason()) != head.status().canonical_reason().map(str::as_bytes) {
            known.reason = Some((head.status(), Bytes::copy_from_slice(head.reason())));
        }
        let extensions = response.extensions_mut();
        known.keep_in(extensions);
        if head.is_withheld {
            extensions.insert(Withheld);
        }
        if head.hangs_up {
            extensions.insert(HangUp);
        }
        if head.refuses_stream {
            extensions.insert(RefuseStream);
        }
        response
    }
}
