//! The header names that mean something to a proxy, and sets of them.

use super::spelling;

macro_rules! names {
    ($($variant:ident = $text:literal,)*) => {
        /// The kind of a header's name, whatever its case.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Name {
            /// A name that is only passed on.
            Other,
            /// A forwarding header that is spelled with an underscore.
            Disguised,
            $(#[doc = $text] $variant,)*
        }

        /// Each name in lower case, by its number.
        const KNOWN: &[(Name, &str)] = &[(Name::Other, ""), (Name::Disguised, ""), $((Name::$variant, $text),)*];
    };
}

names! {
    Accept = "accept",
    Authorization = "authorization",
    AwaitSlot = "x-zeroscale-await-slot",
    CdnLoop = "cdn-loop",
    Connection = "connection",
    ContentEncoding = "content-encoding",
    ContentLength = "content-length",
    ContentType = "content-type",
    Cookie = "cookie",
    Date = "date",
    DefaultRoute = "knative-serving-default-route",
    Expect = "expect",
    Forwarded = "forwarded",
    Free = "x-zeroscale-free",
    GrpcStatus = "grpc-status",
    Handback = "x-zeroscale-handback",
    Host = "host",
    IdempotencyKey = "idempotency-key",
    KeepAlive = "keep-alive",
    KubeletProbe = "k-kubelet-probe",
    Lease = "x-zeroscale-lease",
    NetworkHash = "k-network-hash",
    NetworkProbe = "k-network-probe",
    Offer = "x-zeroscale-offer",
    OriginalHost = "k-original-host",
    Passthrough = "k-passthrough-lb",
    Proxy = "x-zeroscale-proxy",
    ProxyAuthenticate = "proxy-authenticate",
    ProxyAuthorization = "proxy-authorization",
    ProxyConnection = "proxy-connection",
    ProxyRequest = "k-proxy-request",
    Reason = "x-zeroscale-reason",
    RouteTag = "knative-serving-tag",
    ScrapeTimeout = "x-prometheus-scrape-timeout-seconds",
    Secret = "x-zeroscale-secret",
    ServingNamespace = "knative-serving-namespace",
    ServingRevision = "knative-serving-revision",
    SetCookie = "set-cookie",
    Te = "te",
    Traceparent = "traceparent",
    Trailer = "trailer",
    TransferEncoding = "transfer-encoding",
    Upgrade = "upgrade",
    UserAgent = "user-agent",
    XForwardedBy = "x-forwarded-by",
    XForwardedFor = "x-forwarded-for",
    XForwardedHost = "x-forwarded-host",
    XForwardedPort = "x-forwarded-port",
    XForwardedProto = "x-forwarded-proto",
    XIdempotencyKey = "x-idempotency-key",
    XRealIp = "x-real-ip",
    XRequestId = "x-request-id",
}

const _: () = assert!(KNOWN.len() <= u64::BITS as usize);

impl Name {
    /// Classifies a valid name.
    #[inline(always)]
    pub(crate) fn of(name: &[u8]) -> Name {
        if name.len() < 2 {
            return Name::Other;
        }
        let candidate = SLOTS.names[slot(name, SLOTS.factor)];
        if is(candidate.as_str().as_bytes(), name) {
            candidate
        } else if spelling::is_disguised(name) {
            Name::Disguised
        } else {
            Name::Other
        }
    }

    /// The name in lower case. It is empty for the two kinds that stand for many names.
    #[inline]
    pub fn as_str(self) -> &'static str {
        KNOWN[self as usize].1
    }

    /// The start of the header's line, `Like-This: `.
    #[inline]
    pub(super) fn line_start(self) -> &'static [u8] {
        &LINE_STARTS[self as usize][..self.as_str().len() + 2]
    }
}

/// A set of names.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Names(u64);

impl Names {
    pub(crate) const NONE: Names = Names(0);

    pub const fn of(names: &[Name]) -> Names {
        match names {
            [] => Names::NONE,
            [first, rest @ ..] => Names::of(rest).with(*first),
        }
    }

    #[inline]
    pub(crate) const fn with(self, name: Name) -> Names {
        Names(self.0 | 1 << name as u8)
    }

    #[inline]
    pub const fn and(self, others: Names) -> Names {
        Names(self.0 | others.0)
    }

    #[inline]
    pub(crate) fn without(self, others: impl Into<Names>) -> Names {
        Names(self.0 & !others.into().0)
    }

    /// True if the set has any of `these`.
    #[inline]
    pub fn has(self, these: impl Into<Names>) -> bool {
        self.0 & these.into().0 != 0
    }
}

impl From<Name> for Names {
    #[inline]
    fn from(name: Name) -> Names {
        Names::NONE.with(name)
    }
}

/// Compares two tokens case-insensitively. `known` must be in lower case.
///
/// Setting `0x20` lowercases a letter, keeps `-` and digits, and turns no other token byte into one of those.
#[inline]
pub(crate) fn is(known: &[u8], name: &[u8]) -> bool {
    const LOWER: u64 = u64::from_ne_bytes([0x20; 8]);
    if known.len() != name.len() {
        return false;
    }
    let is_same = |known: &[u8; 8], name: &[u8; 8]| u64::from_ne_bytes(*known) == u64::from_ne_bytes(*name) | LOWER;
    let Some((known_end, end)) = known.last_chunk().zip(name.last_chunk()) else {
        return known.iter().zip(name).all(|(known, byte)| *known == byte | 0x20);
    };
    is_same(known_end, end)
        && known.as_chunks().0.iter().zip(name.as_chunks().0).all(|(one, other)| is_same(one, other))
}

/// A perfect hash table of the known names.
struct Slots {
    factor: u64,
    names: [Name; 256],
}

static SLOTS: Slots = {
    let mut factor: u64 = 0x9e37_79b9_7f4a_7c15;
    loop {
        if let Some(names) = place_all(factor) {
            break Slots { factor, names };
        }
        factor = factor.wrapping_mul(0x5851_f42d_4c95_7f2d).wrapping_add(2);
    }
};

/// `None` if two names share a slot.
const fn place_all(factor: u64) -> Option<[Name; 256]> {
    let mut names = [Name::Other; 256];
    let mut number = Name::Disguised as usize + 1;
    while number < KNOWN.len() {
        let (name, text) = KNOWN[number];
        let slot = slot(text.as_bytes(), factor);
        if !matches!(names[slot], Name::Other) {
            return None;
        }
        names[slot] = name;
        number += 1;
    }
    Some(names)
}

/// Hashes the length and three bytes, which tell all known names apart.
#[inline]
const fn slot(name: &[u8], factor: u64) -> usize {
    let length = name.len();
    let bytes = u32::from_le_bytes([name[length / 2], name[length - 2], name[length - 1], length as u8]);
    (((bytes | 0x0020_2020) as u64).wrapping_mul(factor) >> 56) as usize
}

static LINE_STARTS: [[u8; 40]; KNOWN.len()] = {
    let mut starts = [[b' '; 40]; KNOWN.len()];
    let mut number = 0;
    while number < KNOWN.len() {
        let text = KNOWN[number].1.as_bytes();
        let (name, rest) = starts[number].split_at_mut(text.len());
        name.copy_from_slice(text);
        spelling::capitalize(name);
        rest[0] = b':';
        number += 1;
    }
    starts
};

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_known_name_is_found_in_any_case_and_no_other_is() {
        for (name, text) in KNOWN.iter().filter(|(_, text)| !text.is_empty()) {
            let capitalized = name.line_start().strip_suffix(b": ").unwrap();
            for spelled in [text.as_bytes(), text.to_uppercase().as_bytes(), capitalized] {
                assert_eq!(Name::of(spelled), *name);
            }
            for at in 0..text.len() {
                for other in b"!#$%&'*+.^_`|~0" {
                    let mut changed = text.as_bytes().to_vec();
                    changed[at] = *other;
                    let found = Name::of(&changed);
                    assert!(matches!(found, Name::Other | Name::Disguised), "{}", changed.escape_ascii());
                }
            }
            assert_eq!(Name::of(format!("{text}x").as_bytes()), Name::Other);
        }
        assert_eq!(Name::XForwardedFor.line_start(), b"X-Forwarded-For: ");
        assert_eq!([Name::of(b"X_Forwarded-For"), Name::of(b"x_real_ip")], [Name::Disguised; 2]);
    }
}
