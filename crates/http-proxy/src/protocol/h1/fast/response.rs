//! Recognizes a fast response and rewrites its head for the client.

use super::super::fields::length;
use super::super::response::{is_bodiless, write_idle_timeout};
use super::super::{date, encode};
use super::fields::{Field, field};
use super::heads;
use super::line::{Lines, Unparsed, text};
use crate::message::grpc_status::Rpc;
use http::StatusCode;
use tokio::time::Instant;

/// The result of parsing a response head.
pub(super) enum Parsed {
    Incomplete,
    Fast(Head),
    /// Invalid, or in need of the general path.
    Other,
}

pub(super) struct Head {
    pub(super) status: StatusCode,
    /// The original head's length.
    pub(super) bytes: usize,
    /// The body's length; 0 if it is chunked.
    pub(super) length: u64,
    pub(super) chunked: bool,
    /// False if a sidecar has already sanitized the response.
    pub(super) from_app: bool,
    /// The upstream connection can be reused.
    pub(super) keep_alive: bool,
    /// The upstream's `Keep-Alive` header.
    pub(super) kept_for: Option<Box<[u8]>>,
    pub(super) has_date: bool,
    pub(super) is_event_stream: bool,
    /// When the head arrived.
    pub(super) at: Instant,
    /// Status line and fields for the client.
    pub(super) out: Vec<u8>,
}

impl Head {
    /// Appends the framing, `Date`, `Connection` and the empty line. `idle_seconds` is advertised unless it is 0.
    pub(super) fn finish(&mut self, keep_alive: bool, idle_seconds: u32) {
        let out = &mut self.out;
        if self.chunked {
            out.extend_from_slice(b"Transfer-Encoding: chunked\r\n");
        } else {
            out.extend_from_slice(b"Content-Length: ");
            encode::number(self.length, out);
            out.extend_from_slice(b"\r\n");
        }
        if !self.has_date {
            out.extend_from_slice(b"Date: ");
            out.extend_from_slice(&date::now());
            out.extend_from_slice(b"\r\n");
        }
        if keep_alive && idle_seconds > 0 {
            write_idle_timeout(idle_seconds, out);
        }
        out.extend_from_slice(if keep_alive { b"\r\n" } else { b"Connection: close\r\n\r\n" });
    }
}

/// Reads the head of a response at the front of `input`.
pub(super) fn read(input: &[u8]) -> Parsed {
    match status(input).and_then(|(status, bytes)| head(status, &input[..bytes], Lines::behind(input, bytes))) {
        Ok(head) => Parsed::Fast(head),
        Err(Unparsed::Incomplete) => Parsed::Incomplete,
        Err(Unparsed::Unusual) => Parsed::Other,
    }
}

/// Returns the status and the line's length.
fn status(input: &[u8]) -> Result<(StatusCode, usize), Unparsed> {
    const VERSION: &[u8] = b"HTTP/1.1 ";
    let Some((line, behind)) = input.split_at_checked(VERSION.len() + 3) else { return Err(Unparsed::Incomplete) };
    let code = line.strip_prefix(VERSION).and_then(|code| StatusCode::from_bytes(code).ok());
    let status = code.filter(|status| !is_bodiless(*status) && status.as_u16() < 600).ok_or(Unparsed::Unusual)?;
    let reason = text(behind)?;
    if reason.first() != Some(&b' ') {
        return Err(Unparsed::Unusual);
    }
    Ok((status, line.len() + reason.len() + 2))
}

fn head(status: StatusCode, status_line: &[u8], mut lines: Lines<'_>) -> Result<Head, Unparsed> {
    let mut out = heads::take();
    out.extend_from_slice(status_line);
    let mut keep_alive = true;
    let mut kept_for = None;
    let mut has_date = false;
    let mut is_event_stream = false;
    let mut body = None;
    while let Some(this) = lines.next()? {
        match field(this.name) {
            Field::Length if body.is_none() => {
                body = Some((length(this.value).ok_or(Unparsed::Unusual)?, false));
                continue;
            }
            Field::TransferEncoding if body.is_none() && this.value.eq_ignore_ascii_case(b"chunked") => {
                body = Some((0, true));
                continue;
            }
            Field::Connection if this.value.eq_ignore_ascii_case(b"keep-alive") => continue,
            Field::Connection if this.value.eq_ignore_ascii_case(b"close") => {
                keep_alive = false;
                continue;
            }
            Field::KeepAlive if kept_for.is_none() => {
                kept_for = Some(this.value.into());
                continue;
            }
            // Only the general path can end such a response with a status.
            Field::ContentType if Rpc::of_media_type(this.value).is_some() => return Err(Unparsed::Unusual),
            Field::ContentType => is_event_stream |= this.value.starts_with(b"text/event-stream"),
            Field::Date => has_date = true,
            Field::Other | Field::Host | Field::Agent => {}
            _ => return Err(Unparsed::Unusual),
        }
        encode::copy(this.name, this.value, &mut out);
    }
    let (length, chunked) = body.ok_or(Unparsed::Unusual)?;
    Ok(Head {
        status,
        bytes: lines.read,
        length,
        chunked,
        from_app: true,
        keep_alive,
        kept_for,
        has_date,
        is_event_stream,
        at: Instant::now(),
        out,
    })
}
