//! Builds the standard `Forwarded` header (RFC 7239) from `X-Forwarded-*`, as Knative's sidecar does.

use super::fields::{Fields, text};
use super::host;
use super::name::Name;
use model::compat::Compat;
use std::io::Write;
use std::net::Ipv6Addr;

const LINE_BYTES_USUAL: usize = 128;

/// Adds the header if it is missing or empty and there is data for it. Call it before our own peer is appended, because
/// the header describes only the earlier hops.
pub fn add(fields: &mut Fields, compat: Compat) {
    if fields.get(Name::Forwarded).is_some_and(|value| !value.is_empty()) {
        return;
    }
    let first = |name| fields.get(name).and_then(text).filter(|text| !text.is_empty());
    let host = first(Name::XForwardedHost);
    let proto = first(Name::XForwardedProto);
    let mut line = Vec::with_capacity(LINE_BYTES_USUAL);
    match compat {
        // Only the first line, without a trailing comma.
        Compat::Strict => {
            let first = first(Name::XForwardedFor).map(|line| line.strip_suffix(',').unwrap_or(line));
            let nodes = first.into_iter().flat_map(|line| line.split(',')).map(str::trim);
            Hops { nodes, host, proto }.write(compat, &mut line);
        }
        Compat::Better => {
            let nodes = nodes(fields.get_all(Name::XForwardedFor).filter_map(text));
            Hops { nodes, host, proto }.write(compat, &mut line);
        }
    }
    if !line.is_empty() {
        fields.set(Name::Forwarded, &line);
    }
}

/// The nodes in lines of `X-Forwarded-For`.
fn nodes<'a>(lines: impl Iterator<Item = &'a str>) -> impl Iterator<Item = &'a str> {
    lines.flat_map(|line| line.split(',')).map(str::trim_ascii).filter(|node| !node.is_empty())
}

/// The `X-Forwarded-*` values of the earlier hops.
struct Hops<'a, N> {
    nodes: N,
    host: Option<&'a str>,
    proto: Option<&'a str>,
}

impl<'a, N: Iterator<Item = &'a str>> Hops<'a, N> {
    /// Writes the header's value, if there is one, to an empty buffer.
    fn write(mut self, compat: Compat, out: &mut Vec<u8>) {
        if let Some(first) = self.nodes.next() {
            write_node(first, compat, out);
        }
        for (name, value) in [("host=", self.host), ("proto=", self.proto)] {
            let Some(value) = value else { continue };
            if !out.is_empty() {
                out.push(b';');
            }
            out.extend_from_slice(name.as_bytes());
            write_value(value, compat, out);
        }
        for node in self.nodes {
            out.extend_from_slice(b", ");
            write_node(node, compat, out);
        }
    }
}

/// Writes a node as in RFC 7239, with IPv6 in brackets. Knative treats anything with a colon as IPv6.
fn write_node(given: &str, compat: Compat, out: &mut Vec<u8>) {
    out.extend_from_slice(b"for=");
    let has_colon = given.contains(':');
    if has_colon && compat == Compat::Strict {
        let _ = write!(out, "\"[{given}]\"");
    } else if has_colon && let Ok(address) = given.parse::<Ipv6Addr>() {
        let _ = write!(out, "\"[{address}]\"");
    } else {
        write_value(given, compat, out);
    }
}

/// Knative quotes no value.
fn needs_quotes(value: &str, compat: Compat) -> bool {
    const TOKEN_BYTES: [bool; 256] = host::table(b".-!#$%&'*+^_`|~");
    compat != Compat::Strict && !value.bytes().all(|byte| TOKEN_BYTES[usize::from(byte)])
}

fn write_value(given: &str, compat: Compat, out: &mut Vec<u8>) {
    if !needs_quotes(given, compat) {
        return out.extend_from_slice(given.as_bytes());
    }
    out.push(b'"');
    for byte in given.bytes() {
        if matches!(byte, b'\\' | b'"') {
            out.push(b'\\');
        }
        out.push(byte);
    }
    out.push(b'"');
}
