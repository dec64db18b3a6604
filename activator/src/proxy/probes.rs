//! Responses to probes from the kubelet, an ingress or an autoscaler. Probes are neither queued nor
//! counted, and are served during a drain.

use crate::Activator;
use crate::health::Health;
use bytes::Bytes;
use http::header::{CONTENT_TYPE, HeaderValue, X_CONTENT_TYPE_OPTIONS};
use http::{Response, StatusCode};
use http_proxy::body::Body;
use http_proxy::message::fields::Fields;
use http_proxy::message::head;
use http_proxy::message::name::Name;
use http_proxy::message::reason_code::ReasonCode;
use http_proxy::server::downstream::Downstream;
use http_proxy::server::probe;
use http_proxy::server::refusal::Refusal;

const PLAIN_TEXT: HeaderValue = HeaderValue::from_static("text/plain; charset=utf-8");

/// The kinds of probe, in Knative's order of precedence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Probe {
    /// The kubelet's readiness or liveness probe.
    Health,
    /// An ingress checks that its route leads here. The response echoes this hash.
    Ingress(Option<HeaderValue>),
    /// An autoscaler checks that the activator is in the request path.
    Activator,
    /// An unknown value of the probe header.
    Unexpected(String),
}

impl Probe {
    /// Returns the kind of probe that a request is, if any. Untrusted headers must have been removed.
    #[inline]
    pub(crate) fn detect(fields: &Fields, activator: &Activator, downstream: &Downstream) -> Option<Probe> {
        if head::is_kubelet_probe(fields) && activator.shared.may_be_kubelet(downstream) {
            return Some(Probe::Health);
        }
        Some(match fields.get(Name::NetworkProbe).filter(|kind| !kind.is_empty())? {
            b"probe" => Probe::Ingress(head::probe_hash(fields)),
            b"activator" => Probe::Activator,
            other => Probe::Unexpected(String::from_utf8_lossy(other).into_owned()),
        })
    }

    pub(crate) fn response(&self, health: &Health) -> Response<Body> {
        match self {
            Probe::Health => match health.problem() {
                None => Response::new(Body::empty()),
                Some(problem) => unhealthy(problem),
            },
            Probe::Ingress(hash) => probe::ingress(hash.as_ref()),
            Probe::Activator => {
                let mut response = Response::new(Body::full(Bytes::from_static(b"activator")));
                response.headers_mut().insert(CONTENT_TYPE, PLAIN_TEXT);
                response
            }
            Probe::Unexpected(value) => {
                let text = format!("unexpected probe header value: {:?}", escape_html(value));
                Refusal::because(ReasonCode::Malformed, text).response()
            }
        }
    }
}

fn unhealthy(problem: &'static str) -> Response<Body> {
    let mut response = Response::new(Body::full(Bytes::from(format!("{problem}\n"))));
    *response.status_mut() = StatusCode::INTERNAL_SERVER_ERROR;
    let fields = response.headers_mut();
    fields.insert(CONTENT_TYPE, PLAIN_TEXT);
    fields.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    response
}

/// Escapes HTML, as Knative does when it echoes a value.
pub(super) fn escape_html(text: &str) -> String {
    let mut out = String::new();
    for character in text.chars() {
        match character {
            '&' => out.push_str("&amp;"),
            '<' => out.push_str("&lt;"),
            '>' => out.push_str("&gt;"),
            '"' => out.push_str("&#34;"),
            '\'' => out.push_str("&#39;"),
            other => out.push(other),
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn html_is_escaped() {
        assert_eq!(escape_html("<a href='x'>\"&"), "&lt;a href=&#39;x&#39;&gt;&#34;&amp;");
    }

    #[test]
    fn the_kubelet_is_detected_by_user_agent_or_probe_header() {
        let is_kubelet = |name: Name, value: &str| {
            let mut fields = Fields::default();
            fields.append(name, value.as_bytes());
            head::is_kubelet_probe(&fields)
        };
        assert!(is_kubelet(Name::UserAgent, "kube-probe/1.30"));
        assert!(is_kubelet(Name::KubeletProbe, "x"));
        assert!(!is_kubelet(Name::KubeletProbe, ""));
        assert!(!is_kubelet(Name::UserAgent, "Knative-Ingress-Probe"));
    }
}
