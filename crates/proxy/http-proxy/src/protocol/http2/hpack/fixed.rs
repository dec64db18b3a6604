//! The static table (RFC 7541, appendix A).

use super::decode::Entry;
use super::line::{Line, Role};
use crate::message::name;
use crate::message::spelling::capitalize;
use std::sync::LazyLock;

/// The number of entries. Indices start at 1.
pub(super) const COUNT: usize = 61;

const TEXT: [(&str, &str); COUNT] = [
    (":authority", ""),
    (":method", "GET"),
    (":method", "POST"),
    (":path", "/"),
    (":path", "/index.html"),
    (":scheme", "http"),
    (":scheme", "https"),
    (":status", "200"),
    (":status", "204"),
    (":status", "206"),
    (":status", "304"),
    (":status", "400"),
    (":status", "404"),
    (":status", "500"),
    ("accept-charset", ""),
    ("accept-encoding", "gzip, deflate"),
    ("accept-language", ""),
    ("accept-ranges", ""),
    ("accept", ""),
    ("access-control-allow-origin", ""),
    ("age", ""),
    ("allow", ""),
    ("authorization", ""),
    ("cache-control", ""),
    ("content-disposition", ""),
    ("content-encoding", ""),
    ("content-language", ""),
    ("content-length", ""),
    ("content-location", ""),
    ("content-range", ""),
    ("content-type", ""),
    ("cookie", ""),
    ("date", ""),
    ("etag", ""),
    ("expect", ""),
    ("expires", ""),
    ("from", ""),
    ("host", ""),
    ("if-match", ""),
    ("if-modified-since", ""),
    ("if-none-match", ""),
    ("if-range", ""),
    ("if-unmodified-since", ""),
    ("last-modified", ""),
    ("link", ""),
    ("location", ""),
    ("max-forwards", ""),
    ("proxy-authenticate", ""),
    ("proxy-authorization", ""),
    ("range", ""),
    ("referer", ""),
    ("refresh", ""),
    ("retry-after", ""),
    ("server", ""),
    ("set-cookie", ""),
    ("strict-transport-security", ""),
    ("transfer-encoding", ""),
    ("user-agent", ""),
    ("vary", ""),
    ("via", ""),
    ("www-authenticate", ""),
];

static LINES: LazyLock<[Entry; COUNT]> = LazyLock::new(|| {
    TEXT.map(|(name, value)| {
        let mut text = [name, ": ", value, "\r\n"].concat().into_bytes();
        capitalize(&mut text[..name.len()]);
        let role = Role::of(name.as_bytes());
        Line { text: text.into(), name_bytes: name.len() as u32, role, has_valid_value: true, is_sensitive: false }
    })
});

/// The entry at that index.
pub(super) fn line(number: usize) -> Option<&'static Entry> {
    LINES.get(number.checked_sub(1)?)
}

/// The size of a perfect hash table over the names.
const SLOTS: usize = 256;

static NUMBERS: [u8; SLOTS] = {
    let mut numbers = [0; SLOTS];
    let mut at = COUNT;
    while at > 0 {
        // A repeated name maps to its first entry.
        let name = TEXT[at - 1].0.as_bytes();
        let mut slot = slot(name);
        while numbers[slot] != 0 && !same(TEXT[numbers[slot] as usize - 1].0.as_bytes(), name) {
            slot = (slot + 1) % SLOTS;
        }
        numbers[slot] = at as u8;
        at -= 1;
    }
    numbers
};

const fn slot(name: &[u8]) -> usize {
    let length = name.len();
    let last = (name[name.len() - 1] | 0x20) as usize;
    let first = (name[0] | 0x20) as usize;
    let middle = (name[name.len() / 2] | 0x20) as usize;
    (length * 29 + first * 7 + middle * 3 + last * 13) % SLOTS
}

const fn same(one: &[u8], other: &[u8]) -> bool {
    if one.len() != other.len() {
        return false;
    }
    let mut at = 0;
    while at < one.len() {
        if one[at] != other[at] {
            return false;
        }
        at += 1;
    }
    true
}

/// The index of the first entry with that name, in any case; 0 if there is none.
pub(super) fn number(name: &[u8]) -> usize {
    if name.is_empty() {
        return 0;
    }
    let mut slot = slot(name);
    loop {
        let number = usize::from(NUMBERS[slot]);
        if number == 0 || name::is(TEXT[number - 1].0.as_bytes(), name) {
            return number;
        }
        slot = (slot + 1) % SLOTS;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_found_at_their_first_line() {
        for (name, _) in TEXT {
            let first = TEXT.iter().position(|(known, _)| *known == name).unwrap() + 1;
            assert_eq!(number(name.as_bytes()), first, "{name}");
        }
        for other in ["", "x", "accept-", "x-request-id", "grpc-status", "acceptx", ":protocol"] {
            assert_eq!(number(other.as_bytes()), 0, "{other}");
        }
        assert_eq!((line(2).unwrap().role, line(2).unwrap().value()), (Role::Method, &b"GET"[..]));
        assert_eq!(line(54).unwrap().name(), b"Server");
        assert!(line(0).is_none() && line(62).is_none());
    }
}
