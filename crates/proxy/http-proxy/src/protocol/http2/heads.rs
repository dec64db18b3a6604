//! Prepares outgoing heads: removes connection-specific headers and adds length and date.

use super::message::OF_CONNECTIONS;
use crate::message::fields::Fields;
use crate::message::headers;
use crate::message::name::Name;
use crate::message::request::RequestHead;
use crate::protocol::h1;
use http::Method;
use http_body::Body;

/// Completes a request head for a server.
pub(crate) fn for_server(head: &mut RequestHead, body: &impl Body) {
    strip(head);
    if head.get(Name::Te).is_some_and(|value| value != b"trailers") {
        head.remove(Name::Te);
    }
    if !head.has(Name::ContentLength)
        && let Some(length) = body.size_hint().exact()
        && (length > 0 || !matches!(head.method, Method::GET | Method::HEAD | Method::DELETE | Method::CONNECT))
    {
        head.append(Name::ContentLength, length.to_string().as_bytes());
    }
}

/// A response's head on its way to a client.
pub(super) fn for_client(fields: &mut Fields, body: &impl Body) {
    strip(fields);
    fields.remove(Name::Te);
    if !fields.has(Name::Date) {
        fields.append(Name::Date, &h1::date());
    }
    if !fields.has(Name::ContentLength)
        && !body.is_end_stream()
        && let Some(length) = body.size_hint().exact()
    {
        fields.append(Name::ContentLength, length.to_string().as_bytes());
    }
}

#[inline]
fn strip(fields: &mut Fields) {
    headers::remove_named_in_connection(fields);
    fields.remove(OF_CONNECTIONS);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::body::Body as OurBody;
    use http::header::{CONTENT_LENGTH, DATE, HeaderMap, HeaderName, HeaderValue};

    fn fields(lines: &[(&'static str, &'static str)]) -> HeaderMap {
        let line = |(name, value)| (HeaderName::from_static(name), HeaderValue::from_static(value));
        lines.iter().copied().map(line).collect()
    }

    fn for_server(method: &Method, map: &mut HeaderMap, body: &OurBody) {
        let mut head = RequestHead::new(method.clone(), "/");
        map.iter().for_each(|(name, value)| head.append_header(name.as_str(), value.as_bytes()));
        super::for_server(&mut head, body);
        *map = head.to_map();
    }

    fn for_client(map: &mut HeaderMap, body: &OurBody) {
        let mut fields = Fields::from_map(map);
        super::for_client(&mut fields, body);
        *map = fields.to_map();
    }

    #[test]
    fn what_belongs_to_a_connection_goes() {
        let wrong = [
            ("connection", "close, x-once"),
            ("x-once", "1"),
            ("keep-alive", "5"),
            ("proxy-connection", "close"),
            ("transfer-encoding", "chunked"),
            ("upgrade", "h2c"),
        ];
        for one in wrong {
            let mut head = fields(&[wrong[0], wrong[1], one, ("accept", "*/*"), ("te", "trailers")]);
            for_server(&Method::GET, &mut head, &OurBody::empty());
            assert_eq!(head, fields(&[("accept", "*/*"), ("te", "trailers")]));
        }
        let mut head = fields(&[("te", "gzip")]);
        for_server(&Method::GET, &mut head, &OurBody::empty());
        assert!(head.is_empty());
        let mut head = fields(&[("te", "trailers"), ("date", "then")]);
        for_client(&mut head, &OurBody::empty());
        assert_eq!(head, fields(&[("date", "then")]));
    }

    #[test]
    fn known_lengths_are_declared_and_responses_have_a_date() {
        let of = |method: Method, body: OurBody| {
            let mut head = HeaderMap::new();
            for_server(&method, &mut head, &body);
            head.remove(CONTENT_LENGTH)
        };
        let five = || OurBody::full(bytes::Bytes::from_static(b"hello"));
        assert_eq!(of(Method::POST, five()).unwrap(), "5");
        assert_eq!(of(Method::GET, five()).unwrap(), "5");
        assert_eq!(of(Method::POST, OurBody::empty()).unwrap(), "0");
        assert_eq!(of(Method::GET, OurBody::empty()), None);
        let mut head = fields(&[("content-length", "5")]);
        for_client(&mut head, &five());
        assert_eq!((head.len(), &head[CONTENT_LENGTH]), (2, &HeaderValue::from_static("5")));
        assert!(head[DATE].to_str().unwrap().ends_with(" GMT"));
    }
}
