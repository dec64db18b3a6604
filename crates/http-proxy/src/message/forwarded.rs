//! Builds the standard `Forwarded` header (RFC 7239) from `X-Forwarded-*`, for apps that read only the former.

use super::host;
use http::header::{self, FORWARDED, HeaderMap, HeaderName, HeaderValue};
use model::compat::Compat;
use std::io::Write;
use std::net::Ipv6Addr;

const FOR: HeaderName = HeaderName::from_static("x-forwarded-for");
const HOST: HeaderName = HeaderName::from_static("x-forwarded-host");
const PROTO: HeaderName = HeaderName::from_static("x-forwarded-proto");
const LINE_BYTES_USUAL: usize = 128;

/// What becomes of a `host` that needs quotes and only repeats `Host`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum RepeatedHost {
    Kept,
    /// Some apps, such as code-server, take the quotes for a part of their name.
    LeftOut,
}

/// Adds the header if it is missing or empty and there is data for it. Call it before our own peer is appended, because
/// the header describes only the earlier hops.
pub fn add(fields: &mut HeaderMap, compat: Compat) {
    add_with(fields, compat, RepeatedHost::Kept);
}

pub(crate) fn add_with(fields: &mut HeaderMap, compat: Compat, repeated_host: RepeatedHost) {
    if fields.get(FORWARDED).is_some_and(|value| !value.is_empty()) {
        return;
    }
    let host = text(fields, &HOST);
    let proto = text(fields, &PROTO);
    let mut line = Vec::with_capacity(LINE_BYTES_USUAL);
    let written = match compat {
        // Only the first line, without a trailing comma.
        Compat::Strict => {
            let first = text(fields, &FOR).map(|line| line.strip_suffix(',').unwrap_or(line));
            let nodes = first.into_iter().flat_map(|line| line.split(',')).map(str::trim);
            Hops { nodes, host, proto }.write(compat, || false, &mut line)
        }
        Compat::Better => {
            let nodes = nodes(fields.get_all(FOR).iter().filter_map(|line| line.to_str().ok()));
            let omits_quoted_host = || repeated_host == RepeatedHost::LeftOut && text(fields, &header::HOST) == host;
            Hops { nodes, host, proto }.write(compat, omits_quoted_host, &mut line)
        }
    };
    if written && let Ok(line) = HeaderValue::from_bytes(&line) {
        fields.insert(FORWARDED, line);
    }
}

fn text<'a>(fields: &'a HeaderMap, name: &HeaderName) -> Option<&'a str> {
    fields.get(name)?.to_str().ok().filter(|text| !text.is_empty())
}

/// The nodes in lines of `X-Forwarded-For`.
pub(crate) fn nodes<'a>(lines: impl Iterator<Item = &'a str>) -> impl Iterator<Item = &'a str> {
    lines.flat_map(|line| line.split(',')).map(str::trim_ascii).filter(|node| !node.is_empty())
}

/// The `X-Forwarded-*` values of the earlier hops.
pub(crate) struct Hops<'a, N> {
    pub(crate) nodes: N,
    pub(crate) host: Option<&'a str>,
    pub(crate) proto: Option<&'a str>,
}

impl<'a, N: Iterator<Item = &'a str>> Hops<'a, N> {
    /// Appends the header's value. Returns false if there is nothing to write.
    pub(crate) fn write(mut self, compat: Compat, omits_quoted_host: impl Fn() -> bool, out: &mut Vec<u8>) -> bool {
        let start = out.len();
        if let Some(first) = self.nodes.next() {
            write_node(first, compat, out);
        }
        for (name, value) in [("host=", self.host), ("proto=", self.proto)] {
            let Some(value) = value else { continue };
            let is_quoted = needs_quotes(value, compat);
            if is_quoted && name == "host=" && omits_quoted_host() {
                continue;
            }
            if out.len() > start {
                out.push(b';');
            }
            out.extend_from_slice(name.as_bytes());
            write_value(value, is_quoted, out);
        }
        for node in self.nodes {
            out.extend_from_slice(b", ");
            write_node(node, compat, out);
        }
        out.len() > start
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
        write_value(given, needs_quotes(given, compat), out);
    }
}

/// Knative quotes no value.
fn needs_quotes(value: &str, compat: Compat) -> bool {
    const TOKEN_BYTES: [bool; 256] = host::table(b".-!#$%&'*+^_`|~");
    compat != Compat::Strict && !value.bytes().all(|byte| TOKEN_BYTES[usize::from(byte)])
}

fn write_value(given: &str, is_quoted: bool, out: &mut Vec<u8>) {
    if !is_quoted {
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

#[cfg(test)]
mod tests {
    use super::*;

    fn made(lines: &[(&HeaderName, &str)], compat: Compat) -> Option<String> {
        let mut fields = HeaderMap::new();
        for (name, value) in lines {
            fields.append(*name, value.parse().unwrap());
        }
        add(&mut fields, compat);
        fields.get(FORWARDED).map(|value| value.to_str().unwrap().to_owned())
    }

    #[test]
    fn strict_mode_writes_what_knative_writes() {
        let made = |lines: &[(&HeaderName, &str)]| made(lines, Compat::Strict).unwrap();
        let all = [(&FOR, "192.0.2.43, 2001:db8::17 ,unknown"), (&PROTO, "https"), (&HOST, "ex.com")];
        assert_eq!(made(&all), "for=192.0.2.43;host=ex.com;proto=https, for=\"[2001:db8::17]\", for=unknown");
        assert_eq!(made(&[(&PROTO, "http")]), "proto=http");
        assert_eq!(made(&[(&HOST, "ex.com:8443")]), "host=ex.com:8443");
        assert_eq!(made(&[(&FOR, "a,,b")]), "for=a, for=, for=b");
        assert_eq!(made(&[(&FOR, "1.2.3.4:99, b,")]), "for=\"[1.2.3.4:99]\", for=b");
    }

    #[test]
    fn by_default_all_lines_count_and_each_node_is_well_formed() {
        let made = |lines: &[(&HeaderName, &str)]| made(lines, Compat::Better).unwrap();
        assert_eq!(made(&[(&FOR, "a,,b"), (&FOR, "c")]), "for=a, for=b, for=c");
        assert_eq!(made(&[(&FOR, "1.2.3.4:99, [::1]:80, ::1")]), "for=\"1.2.3.4:99\", for=\"[::1]:80\", for=\"[::1]\"");
        assert_eq!(made(&[(&HOST, "ex.com:8443")]), "host=\"ex.com:8443\"");
    }

    #[test]
    fn an_existing_header_stays_and_none_is_added_without_data() {
        assert_eq!(made(&[(&FORWARDED, "for=x"), (&FOR, "1.2.3.4")], Compat::Better).unwrap(), "for=x");
        assert_eq!(made(&[(&FORWARDED, ""), (&FOR, "1.2.3.4")], Compat::Better).unwrap(), "for=1.2.3.4");
        assert_eq!(made(&[], Compat::Better), None);
    }
}
