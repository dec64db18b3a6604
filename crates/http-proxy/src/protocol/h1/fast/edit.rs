//! Reads and edits heads that are already encoded. We wrote their bytes, so
//! every header is exactly `Name: value\r\n`.

use super::fields::{Field, field, write};
use super::relay::Source;
use super::request::{FastRequest, Host, Rewritten};
use crate::message::view::{HeaderValues, Headers, RequestHead};
use http::Method;
use memchr::memchr;
use std::ops::Range;

/// What follows the target in the request line.
const VERSION: &[u8] = b" HTTP/1.1\r\n";
/// Turns `Host`, always a request's first header, into the header that a sidecar restores it from.
const ORIGINAL: &[u8] = b"K-Original-";

/// Where the line that starts at `start` ends.
fn line_end(head: &[u8], start: usize) -> usize {
    memchr(b'\n', &head[start..]).map_or(head.len(), |length| start + length + 1)
}

/// The name and value of the header that starts at `start`, and where it ends.
fn header_at(head: &[u8], start: usize) -> Option<(&[u8], &[u8], usize)> {
    let colon = start + memchr(b':', &head[start..])?;
    let end = line_end(head, colon);
    Some((&head[start..colon], head.get(colon + 2..end - 2)?, end))
}

/// The value of a header's line. Knowing the name saves the search for the colon.
fn value_if_named<'l>(line: &'l [u8], name: &str) -> Option<&'l [u8]> {
    let (start, rest) = line.split_at_checked(name.len())?;
    let value = rest.strip_prefix(b": ")?.strip_suffix(b"\r\n")?;
    start.eq_ignore_ascii_case(name.as_bytes()).then_some(value)
}

fn remove(head: &mut Vec<u8>, mut start: usize, is_removed: impl Fn(&[u8]) -> bool) {
    while let Some((name, _, end)) = header_at(head, start) {
        if is_removed(name) {
            head.drain(start..end);
        } else {
            start = end;
        }
    }
}

#[inline]
fn values<'h>(head: &'h [u8], mut start: usize, name: &str) -> impl Iterator<Item = &'h [u8]> {
    let lines = std::iter::from_fn(move || {
        let end = line_end(head, start);
        let line = &head[std::mem::replace(&mut start, end)..end];
        (!line.is_empty()).then_some(line)
    });
    lines.filter_map(move |line| value_if_named(line, name))
}

fn replace(head: &mut Vec<u8>, mut start: usize, name: &str, mut replacement: impl FnMut(&[u8]) -> Option<Vec<u8>>) {
    while start < head.len() {
        let end = line_end(head, start);
        let bytes_after = head.len() - end;
        match value_if_named(&head[start..end], name).and_then(&mut replacement) {
            Some(value) if value.is_empty() => drop(head.drain(start..end)),
            Some(value) => drop(head.splice(start + name.len() + 2..end - 2, value)),
            None => {}
        }
        start = head.len() - bytes_after;
    }
}

impl Rewritten {
    fn target_range(&self) -> Range<usize> {
        self.method.as_str().len() + 1..line_end(&self.head, 0) - VERSION.len()
    }

    /// Where the headers after the host start.
    fn headers_start(&self) -> usize {
        match self.host {
            Host::Within(_, end) => end as usize + 2,
            Host::Replaced(_) => line_end(&self.head, line_end(&self.head, 0)),
        }
    }

    /// Edits the head without its final empty line and any pod's headers.
    fn edit(&mut self, change: impl FnOnce(&mut Vec<u8>)) {
        self.head.truncate(self.common.map_or(self.head.len() - 2, |common| common as usize));
        change(&mut self.head);
        match &mut self.common {
            Some(common) => *common = self.head.len() as u32,
            None => self.head.extend_from_slice(b"\r\n"),
        }
    }

    /// Replaces bytes that come before the host's value.
    fn replace(&mut self, range: Range<usize>, with: &[u8]) {
        if let Host::Within(start, end) = &mut self.host {
            for offset in [start, end] {
                *offset = (*offset as usize + with.len() - range.len()) as u32;
            }
        }
        self.edit(|head| drop(head.splice(range, with.iter().copied())));
    }

    /// Sends the client's host as `K-Original-Host` for a sidecar, or else as `Host`.
    pub(super) fn name_host(&mut self, for_sidecar: bool) {
        let start = line_end(&self.head, 0);
        match (self.head[start..].starts_with(ORIGINAL), for_sidecar) {
            (true, false) => self.replace(start..start + ORIGINAL.len(), b""),
            (false, true) => self.replace(start..start, ORIGINAL),
            _ => {}
        }
    }
}

impl FastRequest {
    /// Names and values as they will go upstream, without the host.
    pub fn headers(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        let head = &self.rewritten.head;
        let mut start = self.rewritten.headers_start();
        std::iter::from_fn(move || {
            let (name, value, end) = header_at(head, start)?;
            start = end;
            Some((name, value))
        })
    }

    /// True if [`FastRequest::headers`] shows this header exactly as the client sent it.
    pub fn preserves(name: &http::HeaderName) -> bool {
        matches!(field(name.as_ref()), Field::Other | Field::Agent | Field::ContentType | Field::Date)
    }
}

impl Headers for FastRequest {
    fn append_header(&mut self, name: &str, value: &[u8]) {
        self.rewritten.edit(|head| write(name.as_bytes(), value, head));
    }

    fn remove_headers(&mut self, is_removed: impl Fn(&[u8]) -> bool) {
        let start = self.rewritten.headers_start();
        self.rewritten.edit(|head| remove(head, start, is_removed));
    }
}

impl HeaderValues for FastRequest {
    #[inline]
    fn values_of(&self, name: &str) -> impl Iterator<Item = &[u8]> {
        values(&self.rewritten.head, self.rewritten.headers_start(), name)
    }

    fn replace_values(&mut self, name: &str, replacement: impl FnMut(&[u8]) -> Option<Vec<u8>>) {
        let start = self.rewritten.headers_start();
        self.rewritten.edit(|head| replace(head, start, name, replacement));
    }
}

impl RequestHead for FastRequest {
    fn method(&self) -> &Method {
        &self.rewritten.method
    }

    fn target(&self) -> &str {
        std::str::from_utf8(&self.rewritten.head[self.rewritten.target_range()]).unwrap_or("")
    }

    fn host(&self) -> &str {
        FastRequest::host(self)
    }

    fn host_bytes(&self) -> &[u8] {
        FastRequest::host_bytes(self)
    }

    fn revision(&self) -> (&str, &str) {
        self.named()
    }

    fn header_values(&self, name: &str) -> impl Iterator<Item = &[u8]> {
        self.values_of(name)
    }

    fn set_target(&mut self, target: &str) {
        self.rewritten.replace(self.rewritten.target_range(), target.as_bytes());
    }

    fn set_host(&mut self, host: &str) {
        let rewritten = &mut *self.rewritten;
        let Some((_, old, end)) = header_at(&rewritten.head, line_end(&rewritten.head, 0)) else { return };
        let start = end - 2 - old.len();
        rewritten.edit(|head| drop(head.splice(start..end - 2, host.bytes())));
        rewritten.host = Host::Within(start as u32, (start + host.len()) as u32);
    }
}

impl HeaderValues for Source {
    fn values_of(&self, name: &str) -> impl Iterator<Item = &[u8]> {
        values(&self.head.out, line_end(&self.head.out, 0), name)
    }

    fn replace_values(&mut self, name: &str, replacement: impl FnMut(&[u8]) -> Option<Vec<u8>>) {
        let start = line_end(&self.head.out, 0);
        replace(&mut self.head.out, start, name, replacement);
    }
}

impl Headers for Source {
    fn append_header(&mut self, name: &str, value: &[u8]) {
        self.head.has_date |= name == "date";
        write(name.as_bytes(), value, &mut self.head.out);
    }

    fn remove_headers(&mut self, is_removed: impl Fn(&[u8]) -> bool) {
        let start = line_end(&self.head.out, 0);
        remove(&mut self.head.out, start, is_removed);
    }
}
