//! The static table (RFC 7541, appendix A).

use super::line::{Line, Name};
use bytes::Bytes;
use http::{HeaderName, HeaderValue};
use std::sync::LazyLock;

/// How many there are; they count from 1.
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

/// A line, the name alone, and the size of the whole.
pub(super) struct Known {
    pub(super) line: Line,
    pub(super) name: Name,
    pub(super) name_bytes: usize,
    pub(super) value_bytes: usize,
}

static LINES: LazyLock<[Known; COUNT]> = LazyLock::new(|| {
    TEXT.map(|(name, value)| {
        let known = match Name::parse(name.as_bytes()) {
            Name::Field(_) => Name::Field(HeaderName::from_static(name)),
            pseudo => pseudo,
        };
        let line = match &known {
            Name::Field(field) => Line::Field(field.clone(), HeaderValue::from_static(value)),
            pseudo => Line::new(pseudo.clone(), Bytes::from_static(value.as_bytes())),
        };
        Known { line, name: known, name_bytes: name.len(), value_bytes: value.len() }
    })
});

/// The line of that number.
pub(super) fn line(number: usize) -> Option<&'static Known> {
    LINES.get(number.checked_sub(1)?)
}

/// Names by what is quickly told of them: no two have the same.
const PLACES: usize = 256;

static NUMBERS: [u8; PLACES] = {
    let mut numbers = [0; PLACES];
    let mut at = COUNT;
    while at > 0 {
        // Of a name that stands several times, the first.
        let name = TEXT[at - 1].0.as_bytes();
        let mut place = place(name);
        while numbers[place] != 0 && !same(TEXT[numbers[place] as usize - 1].0.as_bytes(), name) {
            place = (place + 1) % PLACES;
        }
        numbers[place] = at as u8;
        at -= 1;
    }
    numbers
};

const fn place(name: &[u8]) -> usize {
    let (length, last) = (name.len(), name[name.len() - 1] as usize);
    let (first, middle) = (name[0] as usize, name[name.len() / 2] as usize);
    (length * 29 + first * 7 + middle * 3 + last * 13) % PLACES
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

/// The first line of that name; 0 if there is none.
pub(super) fn number(name: &str) -> usize {
    if name.is_empty() {
        return 0;
    }
    let mut place = place(name.as_bytes());
    loop {
        let number = usize::from(NUMBERS[place]);
        if number == 0 || TEXT[number - 1].0 == name {
            return number;
        }
        place = (place + 1) % PLACES;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_found_at_their_first_line() {
        for (name, _) in TEXT {
            let first = TEXT.iter().position(|(known, _)| *known == name).unwrap() + 1;
            assert_eq!(number(name), first, "{name}");
        }
        for other in ["", "x", "accept-", "x-request-id", "grpc-status", "acceptx", ":protocol"] {
            assert_eq!(number(other), 0, "{other}");
        }
        assert_eq!(line(2).unwrap().line, Line::Method(http::Method::GET));
        assert_eq!(line(54).unwrap().name, Name::Field(http::header::SERVER));
        assert!(line(0).is_none() && line(62).is_none());
    }
}
