//! `Forwarded` and `X-Forwarded-*` on the fast path. Every request behind an ingress has them.

use super::line::Line;
use crate::message::flags::is;
use crate::message::forwarded::{self, Hops, RepeatedHost};
use crate::message::headers::NamePeer;
use model::compat::Compat;

/// Lines of `X-Forwarded-For` in a fast request; one with more takes the general path.
const FOR_LINES_MAX: usize = 4;

/// The values collected from these headers.
#[derive(Default)]
pub(super) struct Origin<'i> {
    for_lines: [Option<&'i str>; FOR_LINES_MAX],
    host: Option<&'i str>,
    proto: Option<&'i str>,
    has_forwarded: bool,
}

impl<'i> Origin<'i> {
    /// Records a header and returns whether to forward it unchanged. `None` for an empty or
    /// non-ASCII value, which needs the general path.
    pub(super) fn record(&mut self, Line { name, value }: Line<'i>, naming: NamePeer) -> Option<bool> {
        let value = std::str::from_utf8(value).ok().filter(|value| !value.is_empty() && value.is_ascii())?;
        if is(b"x-forwarded-for", name) {
            *self.for_lines.iter_mut().find(|line| line.is_none())? = Some(value);
            return Some(naming == NamePeer::IfFirst);
        }
        if is(b"x-forwarded-host", name) {
            self.host.get_or_insert(value);
        } else if is(b"x-forwarded-proto", name) {
            self.proto.get_or_insert(value);
        } else if is(b"forwarded", name) {
            self.has_forwarded = true;
        }
        Some(true)
    }

    /// Writes `X-Forwarded-For`, as [`crate::message::headers::forwarded_for`] makes it.
    pub(super) fn write_for(&self, peer: Option<&[u8]>, naming: NamePeer, out: &mut Vec<u8>) {
        let is_complete = if self.for_lines[0].is_some() { naming == NamePeer::IfFirst } else { peer.is_none() };
        if is_complete {
            return;
        }
        out.extend_from_slice(b"X-Forwarded-For: ");
        for line in self.for_lines() {
            out.extend_from_slice(line.as_bytes());
            out.extend_from_slice(b", ");
        }
        match peer {
            Some(peer) => out.extend_from_slice(peer),
            None => out.truncate(out.len() - b", ".len()),
        }
        out.extend_from_slice(b"\r\n");
    }

    /// Writes `Forwarded`, where [`forwarded::add`] would add it. `own_host` is the `Host` that the app gets.
    pub(super) fn write_forwarded(&self, own_host: &[u8], repeated_host: RepeatedHost, out: &mut Vec<u8>) {
        let Origin { host, proto, .. } = *self;
        if self.has_forwarded || self.for_lines[0].or(host).or(proto).is_none() {
            return;
        }
        let before = out.len();
        out.extend_from_slice(b"Forwarded: ");
        let omits_quoted_host = || repeated_host == RepeatedHost::LeftOut && host.map(str::as_bytes) == Some(own_host);
        let hops = Hops { nodes: forwarded::nodes(self.for_lines()), host, proto };
        match hops.write(Compat::Better, omits_quoted_host, out) {
            true => out.extend_from_slice(b"\r\n"),
            false => out.truncate(before),
        }
    }

    fn for_lines(&self) -> impl Iterator<Item = &'i str> {
        self.for_lines.iter().map_while(|line| *line)
    }
}
