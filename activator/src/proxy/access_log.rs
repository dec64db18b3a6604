//! The ingress's access log: one JSON line per request on standard output.
//! Fields are encoded as they become known, so that the request head need not be kept.

use crate::revision::Revision;
use crate::revision::pods::Pod;
use http_proxy::body::meter::{Ended, Meter};
use http_proxy::message::reason_code::ReasonCode;
use http_proxy::message::view::RequestHead;
use input::message::is_unprintable;
use runtime::telemetry::log_writer;
use std::cell::RefCell;
use std::sync::Arc;
use std::time::SystemTime;
use tokio::time::Instant;

/// The number of bytes after which a value is cut.
const VALUE_MAX: usize = 1024;
/// nginx's status for a client that left before the response.
const CLIENT_GONE: u16 = 499;

/// One request's line, written when it is dropped.
pub(super) struct AccessLog {
    line: Vec<u8>,
    arrived: Instant,
    /// The pod of the last attempt.
    pub(super) pod: Option<Arc<Pod>>,
    pub(super) status: u16,
    /// The length of the response body so far.
    body_bytes: u64,
    /// How and when the response ended.
    ended: Option<(Ended, Instant)>,
    /// Whether the client stopped reading the response.
    stalled: bool,
}

impl AccessLog {
    /// Starts the line with the fields of the request head.
    pub(super) fn begin(head: &impl RequestHead, request_id: &[u8], tls: bool, arrived: Instant) -> Box<AccessLog> {
        let mut log = Box::new(AccessLog {
            line: Vec::with_capacity(512),
            arrived,
            pod: None,
            status: CLIENT_GONE,
            body_bytes: 0,
            ended: None,
            stalled: false,
        });
        log.start_with_time();
        log.field("request_id", request_id);
        // A long list is cut at its start, because the peer's address comes last.
        let clients = head.header("x-forwarded-for").unwrap_or_default();
        log.field("client", &clients[clients.len().saturating_sub(VALUE_MAX)..]);
        log.field("method", head.method().as_str().as_bytes());
        log.field("scheme", if tls { b"https" } else { b"http" });
        log.field("host", head.host_bytes());
        // The query is left out, because it often holds credentials.
        let (path, _query) = head.path_and_query();
        log.field("path", path.as_bytes());
        log.field("user_agent", head.header("user-agent").unwrap_or_default());
        log
    }

    /// Returns the bytes that the line has allocated.
    pub(super) fn memory(&self) -> usize {
        self.line.capacity()
    }

    /// Adds the fields that name the request's backend.
    pub(super) fn backend(&mut self, revision: &Revision) {
        if !revision.is_plain() {
            self.field("namespace", revision.id.namespace.as_bytes());
        }
        self.field("backend", revision.id.name.as_bytes());
    }

    /// Adds a field with a string value.
    #[inline]
    pub(super) fn field(&mut self, name: &str, value: &[u8]) {
        self.push([",\"", name, "\":"]);
        self.push_json_string(&value[..value.len().min(VALUE_MAX)]);
    }

    fn push_json_string(&mut self, value: &[u8]) {
        // Writing to a `Vec` cannot fail.
        let _ = match str::from_utf8(value) {
            Ok(text) => serde_json::to_writer(&mut self.line, text),
            Err(_) => serde_json::to_writer(&mut self.line, &String::from_utf8_lossy(value)),
        };
    }

    #[inline]
    fn push<const N: usize>(&mut self, pieces: [&str; N]) {
        for piece in &pieces {
            self.line.extend_from_slice(piece.as_bytes());
        }
    }

    /// Writes the last three digits of `count` as a fraction, such as `.007` for 7 or 2007.
    fn push_thousandths(&mut self, count: u32) {
        // Adding 1000 and skipping the first digit pads the number with zeros.
        self.push([".", &itoa::Buffer::new().format(1000 + count % 1000)[1..]]);
    }

    /// Opens the JSON object with the current time.
    fn start_with_time(&mut self) {
        thread_local! {
            /// The last second that this thread has formatted, in Unix time and as text.
            static SECOND: RefCell<(u64, String)> = const { RefCell::new((0, String::new())) };
        }
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        SECOND.with_borrow_mut(|(second, text)| {
            if *second != now.as_secs() {
                *second = now.as_secs();
                *text = (jiff::Timestamp::UNIX_EPOCH + now).strftime("%FT%T").to_string();
            }
            self.push(["{\"time\":\"", text]);
        });
        self.push_thousandths(now.subsec_millis());
        self.push(["Z\""]);
    }

    /// Returns why the response was not sent in full, if it was not.
    #[inline]
    fn abort_reason(&self, how: Ended) -> Option<ReasonCode> {
        if self.stalled {
            return Some(ReasonCode::SendTimeout);
        }
        match how {
            Ended::Whole => None,
            Ended::Broken => Some(ReasonCode::BadAnswer),
            Ended::Limit(reason) => Some(ReasonCode::from(reason)),
            Ended::Left => Some(ReasonCode::ClientGone),
        }
    }
}

impl Meter for AccessLog {
    fn passed(&mut self, bytes: usize) {
        self.body_bytes += bytes as u64;
    }

    fn stalled(&mut self) {
        self.stalled = true;
    }

    fn ended(&mut self, how: Ended, at: Instant) {
        self.ended = Some((how, at));
    }
}

impl Drop for AccessLog {
    fn drop(&mut self) {
        // A log that is dropped before its response has ended belongs to a client that has left.
        let (how, ended_at) = self.ended.unwrap_or_else(|| (Ended::Left, Instant::now()));
        if let Some(pod) = self.pod.take() {
            self.push([",\"upstream\":\"", &pod.host, "\""]);
        }
        if let Some(reason) = self.abort_reason(how) {
            self.field("aborted", reason.name().as_bytes());
        }
        let mut number = itoa::Buffer::new();
        let duration = ended_at - self.arrived;
        self.push([",\"status\":", number.format(self.status)]);
        self.push([",\"bytes\":", number.format(self.body_bytes)]);
        self.push([",\"duration_ms\":", number.format(duration.as_millis() as u64)]);
        self.push_thousandths(duration.subsec_micros());
        if !self.line.is_ascii() {
            self.line = escape_unprintable(&self.line);
        }
        self.push(["}\n"]);
        log_writer::stdout().push(&self.line);
    }
}

/// Escapes the control characters beyond ASCII. JSON allows them unescaped, but a terminal would obey them.
#[cold]
fn escape_unprintable(json: &[u8]) -> Vec<u8> {
    let mut escaped = String::with_capacity(json.len());
    for character in String::from_utf8_lossy(json).chars() {
        if is_unprintable(character) {
            escaped += &format!("\\u{:04x}", u32::from(character));
        } else {
            escaped.push(character);
        }
    }
    escaped.into_bytes()
}
