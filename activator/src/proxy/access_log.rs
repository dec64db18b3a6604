//! The access log: one JSON line per request on standard output. At the level `debug`, the process log also gets a line
//! for each step of a request.
//!
//! Fields are encoded as they become known, so that the request head need not be kept.

use crate::revision::Revision;
use crate::revision::pods::Pod;
use http_proxy::body::meter::{Ended, Meter};
use http_proxy::message::name::Name;
use http_proxy::message::reason_code::ReasonCode;
use http_proxy::message::request::RequestHead;
use input::message::is_unprintable;
use runtime::telemetry::log_writer;
use std::cell::RefCell;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::SystemTime;
use tokio::time::Instant;
use tracing::level_filters::LevelFilter;

/// The number of bytes after which a value is cut.
const VALUE_MAX: usize = 1024;
/// nginx's status for a client that left before the response.
const CLIENT_GONE: u16 = 499;

/// One request's line, written when it is dropped.
pub(super) struct AccessLog {
    line: Vec<u8>,
    /// Whether the line goes to the access log. Otherwise the request is only followed in the process log.
    is_written: bool,
    /// The number by which the process log follows the request.
    number: u64,
    arrived: Instant,
    /// The pod of the last attempt.
    pod: Option<Arc<Pod>>,
    pub(super) status: u16,
    /// The length of the response body so far.
    body_bytes: u64,
    /// How and when the response ended.
    ended: Option<(Ended, Instant)>,
    /// Whether the client stopped reading the response.
    stalled: bool,
}

impl AccessLog {
    /// Returns whether a request needs an entry, for the access log if that `is_on`, or for the process log.
    #[inline]
    pub(super) fn is_wanted(is_on: bool) -> bool {
        is_on || LevelFilter::current() >= LevelFilter::DEBUG
    }

    /// Starts the line with the fields of the request head. Only the ingress gives a request an id.
    pub(super) fn begin(
        head: &RequestHead,
        request_id: Option<&[u8]>,
        tls: bool,
        arrived: Instant,
        is_written: bool,
    ) -> Box<AccessLog> {
        let mut log = Box::new(AccessLog {
            line: Vec::with_capacity(512),
            is_written,
            number: 0,
            arrived,
            pod: None,
            status: CLIENT_GONE,
            body_bytes: 0,
            ended: None,
            stalled: false,
        });
        log.start_with_time();
        if let Some(id) = request_id {
            log.field("request_id", id);
        }
        // A long list is cut at its start, because the peer's address comes last.
        let clients = head.get(Name::XForwardedFor).unwrap_or_default();
        log.field("client", &clients[clients.len().saturating_sub(VALUE_MAX)..]);
        log.field("method", head.method.as_str().as_bytes());
        log.field("scheme", if tls { b"https" } else { b"http" });
        log.field("host", head.host_bytes());
        // The query is left out, because it often holds credentials.
        let (path, _query) = head.path_and_query();
        log.field("path", path.as_bytes());
        log.field("user_agent", head.get(Name::UserAgent).unwrap_or_default());
        if tracing::enabled!(tracing::Level::DEBUG) {
            static FOLLOWED: AtomicU64 = AtomicU64::new(1);
            log.number = FOLLOWED.fetch_add(1, Ordering::Relaxed);
            tracing::debug!(request = log.number, method = %head.method, host = head.host(), path, "received a request");
        }
        log
    }

    /// Logs a step of the request at the level `debug`.
    #[cold]
    pub(super) fn step(&self, step: std::fmt::Arguments<'_>) {
        tracing::debug!(request = self.number, "{step}");
    }

    /// Records that an attempt begins.
    pub(super) fn attempt(&mut self, pod: &Arc<Pod>) {
        tracing::debug!(request = self.number, pod = %pod.name, after = ?self.arrived.elapsed(), "sending the request");
        self.pod = Some(pod.clone());
    }

    /// Returns the bytes that the line has allocated.
    pub(super) fn memory(&self) -> usize {
        self.line.capacity()
    }

    /// Adds the fields that name the request's backend.
    pub(super) fn backend(&mut self, revision: &Revision) {
        tracing::debug!(request = self.number, revision = %revision.id, "routed the request");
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
            Ended::Limit(reason) => Some(reason),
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
        let duration = ended_at - self.arrived;
        let aborted = self.abort_reason(how).map(ReasonCode::name);
        tracing::debug!(request = self.number, status = self.status, aborted, ?duration, "the request has ended");
        if !self.is_written {
            return;
        }
        if let Some(pod) = self.pod.take() {
            self.push([",\"upstream\":\"", &pod.host, "\""]);
        }
        if let Some(reason) = aborted {
            self.field("aborted", reason.as_bytes());
        }
        let mut number = itoa::Buffer::new();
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

/// The line of an upgraded connection, which lasts until its tunnel drops this. Either side may close a tunnel, so its
/// end is no abort.
pub(super) struct UntilClosed(pub(super) Box<AccessLog>);

impl Drop for UntilClosed {
    fn drop(&mut self) {
        self.0.ended(Ended::Whole, Instant::now());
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
