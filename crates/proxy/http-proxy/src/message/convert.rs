//! Converts heads to and from the `http` crate's types, for probes, generated responses and trailers.

use super::fields::{Field, Fields};
use super::name::Name;
use super::request::RequestHead;
use super::response::{Reply, ResponseHead};
use bytes::Bytes;
use http::header::{HOST, HeaderMap, HeaderName, HeaderValue};
use http::uri::{Authority, PathAndQuery, Scheme};
use http::{Method, Request, Response, Uri, Version, request, response};

/// A response extension: an HTTP/1 connection closes instead.
#[derive(Clone, Copy)]
pub(crate) struct HangUp;

/// A response extension: an HTTP/2 client gets REFUSED_STREAM instead.
#[derive(Clone, Copy)]
pub(crate) struct RefuseStream;

impl Fields {
    pub fn from_map(map: &HeaderMap) -> Fields {
        let mut fields = Fields::default();
        for (name, value) in map {
            let spelled = name.as_ref();
            let field =
                Field { name: Name::of(spelled), spelled, value: value.as_bytes(), is_sensitive: value.is_sensitive() };
            fields.push_capitalized(field);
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
        let request::Parts { method, uri, version, headers, .. } = parts;
        let mut fields = Fields::from_map(headers);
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
        head.is_https = uri.scheme() == Some(&Scheme::HTTPS);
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
        parts.headers.extend(head.to_map());
        parts
    }
}

impl From<&response::Parts> for ResponseHead {
    fn from(parts: &response::Parts) -> ResponseHead {
        let mut head = ResponseHead::new(parts.status, Fields::from_map(&parts.headers));
        head.version = parts.version;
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
        *response.headers_mut() = head.to_map();
        response
    }
}
