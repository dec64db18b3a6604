//! Responses to invalid requests, with Knative's statuses and texts.

use crate::message::headers;
use crate::message::reason_code::ReasonCode;
use crate::server::refusal::NO_MEMORY_FOR_HEAD;
use http::StatusCode;
use std::fmt;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Malformed {
    /// 400, with Knative's detail text if it has one.
    Request(&'static str),
    /// 502, as in Knative: the body is invalid, but the request may have reached the app.
    Body(&'static str),
    /// 414: the target is too long.
    TargetTooLong,
    /// 431: the head is longer than the limit, or has too many fields.
    HeadTooLarge,
    /// 501: a transfer coding other than `chunked`.
    TransferEncoding,
    /// 505: HTTP, but not 1.0 or 1.1.
    Version,
    /// 417: an expectation other than `100-continue`.
    Expectation,
}

impl Malformed {
    pub(crate) fn status(self) -> StatusCode {
        match self {
            Malformed::Request(_) => StatusCode::BAD_REQUEST,
            Malformed::Body(_) => StatusCode::BAD_GATEWAY,
            Malformed::TargetTooLong => StatusCode::URI_TOO_LONG,
            Malformed::HeadTooLarge => StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE,
            Malformed::TransferEncoding => StatusCode::NOT_IMPLEMENTED,
            Malformed::Version => StatusCode::HTTP_VERSION_NOT_SUPPORTED,
            Malformed::Expectation => StatusCode::EXPECTATION_FAILED,
        }
    }

    pub(crate) fn text(self) -> String {
        match self {
            Malformed::Request("") => "400 Bad Request".to_owned(),
            Malformed::Request(what) => format!("400 Bad Request: {what}"),
            Malformed::Body(what) => format!("{what}\n"),
            Malformed::TargetTooLong => "414 URI Too Long".to_owned(),
            Malformed::HeadTooLarge => "431 Request Header Fields Too Large".to_owned(),
            Malformed::TransferEncoding => "Unsupported transfer encoding".to_owned(),
            Malformed::Version => "505 HTTP Version Not Supported: unsupported protocol version".to_owned(),
            Malformed::Expectation => String::new(),
        }
    }

    pub(super) fn encoded(self, head_only: bool) -> Vec<u8> {
        encode(self.status(), ReasonCode::Malformed, &self.text(), head_only)
    }
}

/// The response to a head for which there is no memory.
pub(super) fn no_memory(head_only: bool) -> Vec<u8> {
    let reason = ReasonCode::HeldBytesFull;
    encode(reason.status(), reason, &format!("{NO_MEMORY_FOR_HEAD}\n"), head_only)
}

/// The connection closes after such a response, since its framing is lost.
fn encode(status: StatusCode, reason: ReasonCode, text: &str, head_only: bool) -> Vec<u8> {
    let plain = if text.is_empty() { "" } else { "Content-Type: text/plain; charset=utf-8\r\n" };
    let retry = if status == StatusCode::SERVICE_UNAVAILABLE { "Retry-After: 1\r\n" } else { "" };
    let name = headers::REASON;
    let length = text.len();
    let body = if head_only { "" } else { text };
    format!(
        "HTTP/1.1 {} {}\r\n{plain}{name}: {reason}\r\n{retry}Content-Length: {length}\r\nConnection: close\r\n\r\n{body}",
        status.as_str(),
        status.canonical_reason().unwrap_or("")
    )
    .into_bytes()
}

impl fmt::Display for Malformed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text())
    }
}
