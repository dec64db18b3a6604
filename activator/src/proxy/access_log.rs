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

/// Longer values are cut.
const VALUE_MAX: usize = 1024;
/// nginx's status for a client that left before the response.
const CLIENT_GONE: u16 = 499;

/// One request's line, written when it is dropped.
pub(super) struct AccessLog {
    line: Vec<u8>,
    arrived: Instant,
    /// Of the last attempt.
    pub(super) pod: Option<Arc<Pod>>,
    pub(super) status: u16,
    bytes: u64,
    ended: Option<(Ended, Instant)>,
    stalled: bool,
}

impl AccessLog {
    pub(super) fn begin(head: &impl RequestHead, request_id: &[u8], tls: bool, arrived: Instant) -> Box<AccessLog> {
        let line = Vec::with_capacity(512);
        let pod = None;
        let status = CLIENT_GONE;
        let ended = None;
        let mut log = Box::new(AccessLog { line, arrived, pod, status, bytes: 0, ended, stalled: false });
        log.start_with_time();
        log.field("request_id", request_id);
        // The peer's address comes last, and must survive a long list.
        let clients = head.header("x-forwarded-for").unwrap_or_default();
        log.field("client", &clients[clients.len().saturating_sub(VALUE_MAX)..]);
        log.field("method", head.method().as_str().as_bytes());
        log.field("scheme", if tls { b"https" } else { b"http" });
        log.field("host", head.host_bytes());
        // Without the query, which often holds credentials.
        log.field("path", head.path_and_query().0.as_bytes());
        log.field("user_agent", head.header("user-agent").unwrap_or_default());
        log
    }

    pub(super) fn memory(&self) -> usize {
        self.line.capacity()
    }

    pub(super) fn backend(&mut self, revision: &Revision) {
        if revision.plain.is_none() {
            self.field("namespace", revision.id.namespace.as_bytes());
        }
        self.field("backend", revision.id.name.as_bytes());
    }

    #[inline]
    pub(super) fn field(&mut self, name: &str, value: &[u8]) {
        self.push([",\"", name, "\":"]);
        self.string(&value[..value.len().min(VALUE_MAX)]);
    }

    fn string(&mut self, value: &[u8]) {
        // Writing to a `Vec` cannot fail.
        let _ = match str::from_utf8(value) {
            Ok(text) => serde_json::to_writer(&mut self.line, text),
            Err(_) => serde_json::to_writer(&mut self.line, &String::from_utf8_lossy(value)),
        };
    }

    #[inline]
    fn push<const N: usize>(&mut self, pieces: [&str; N]) {
        pieces.iter().for_each(|piece| self.line.extend_from_slice(piece.as_bytes()));
    }

    /// Writes `.007` for 7.
    fn thousandths(&mut self, count: u32) {
        self.push([".", &itoa::Buffer::new().format(1000 + count % 1000)[1..]]);
    }

    fn start_with_time(&mut self) {
        thread_local! {
            static SECOND: RefCell<(u64, String)> = const { RefCell::new((0, String::new())) };
        }
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        SECOND.with_borrow_mut(|(second, text)| {
            if std::mem::replace(second, now.as_secs()) != now.as_secs() {
                *text = (jiff::Timestamp::UNIX_EPOCH + now).strftime("%FT%T").to_string();
            }
            self.push(["{\"time\":\"", text]);
        });
        self.thousandths(now.subsec_millis());
        self.push(["Z\""]);
    }
}

impl Meter for AccessLog {
    fn passed(&mut self, bytes: usize) {
        self.bytes += bytes as u64;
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
        let (how, at) = self.ended.unwrap_or_else(|| (Ended::Left, Instant::now()));
        if let Some(pod) = self.pod.take() {
            self.push([",\"upstream\":\"", &pod.host, "\""]);
        }
        match how {
            _ if self.stalled => self.field("aborted", ReasonCode::SendTimeout.name().as_bytes()),
            Ended::Whole => {}
            Ended::Broken => self.field("aborted", ReasonCode::BadAnswer.name().as_bytes()),
            Ended::Limit(reason) => self.field("aborted", ReasonCode::from(reason).name().as_bytes()),
            Ended::Left => self.field("aborted", ReasonCode::ClientGone.name().as_bytes()),
        }
        let mut number = itoa::Buffer::new();
        let duration = at - self.arrived;
        self.push([",\"status\":", number.format(self.status)]);
        self.push([",\"bytes\":", number.format(self.bytes)]);
        self.push([",\"duration_ms\":", number.format(duration.as_millis() as u64)]);
        self.thousandths(duration.subsec_micros());
        if !self.line.is_ascii() {
            self.line = escape_unprintable(&self.line);
        }
        self.push(["}\n"]);
        log_writer::stdout().push(&self.line);
    }
}

/// JSON may hold the control characters beyond ASCII as they are, but a terminal would obey them.
#[cold]
fn escape_unprintable(json: &[u8]) -> Vec<u8> {
    let mut escaped = String::with_capacity(json.len());
    for character in String::from_utf8_lossy(json).chars() {
        match is_unprintable(character) {
            true => escaped += &format!("\\u{:04x}", u32::from(character)),
            false => escaped.push(character),
        }
    }
    escaped.into_bytes()
}
