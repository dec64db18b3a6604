//! Flags for the headers that matter to a proxy. One pass over a head replaces some forty hash lookups.

use super::spelling;
use http::header::HeaderMap;

/// The kinds of significant header in a head.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HeaderFlags(u32);

impl HeaderFlags {
    pub const NONE: HeaderFlags = HeaderFlags(0);
    /// Internal request headers.
    pub const INTERNAL: HeaderFlags = HeaderFlags(1);
    /// Headers that are never forwarded to an app or a pod.
    pub const OURS: HeaderFlags = HeaderFlags(1 << 1);
    /// Internal response headers.
    pub const ANSWER: HeaderFlags = HeaderFlags(1 << 2);
    /// `Forwarded` and `X-Forwarded-*`.
    pub const ORIGIN: HeaderFlags = HeaderFlags(1 << 3);
    /// Hop-by-hop headers other than `Connection` and `TE`.
    pub const HOP: HeaderFlags = HeaderFlags::CODING.or(HeaderFlags::RARE_HOP);
    pub const CONNECTION: HeaderFlags = HeaderFlags(1 << 5);
    /// Probe headers, which mark a probe together with the user agent.
    pub const PROBE: HeaderFlags = HeaderFlags(1 << 6);
    /// The route tag headers.
    pub const ROUTE: HeaderFlags = HeaderFlags(1 << 7);
    pub const AGENT: HeaderFlags = HeaderFlags(1 << 8);
    pub const EXPECT: HeaderFlags = HeaderFlags(1 << 9);
    pub const TE: HeaderFlags = HeaderFlags(1 << 10);
    /// A forwarding header spelled with an underscore.
    pub(crate) const DISGUISED: HeaderFlags = HeaderFlags(1 << 11);
    /// The header that Prometheus and compatible agents send with each scrape.
    pub(crate) const SCRAPE: HeaderFlags = HeaderFlags(1 << 12);
    /// `Transfer-Encoding`, which is often the only one of [`HeaderFlags::HOP`].
    const CODING: HeaderFlags = HeaderFlags(1 << 4);
    /// The others of [`HeaderFlags::HOP`].
    pub(crate) const RARE_HOP: HeaderFlags = HeaderFlags(1 << 13);

    /// Computes the flags in one pass over the headers.
    pub fn of(fields: &HeaderMap) -> HeaderFlags {
        fields.keys().fold(HeaderFlags::NONE, |all, name| all.or(mark(name.as_str().as_bytes())))
    }

    /// True if any of `these` is set.
    pub fn have(self, these: HeaderFlags) -> bool {
        self.0 & these.0 != 0
    }

    /// The union of both sets.
    pub const fn or(self, other: HeaderFlags) -> HeaderFlags {
        HeaderFlags(self.0 | other.0)
    }
}

const INTERNAL: u32 = HeaderFlags::INTERNAL.0;
const OURS: u32 = HeaderFlags::OURS.0;
const ANSWER: u32 = HeaderFlags::ANSWER.0;
const ORIGIN: u32 = HeaderFlags::ORIGIN.0;
const HOP: u32 = HeaderFlags::HOP.0;
const PROBE: u32 = HeaderFlags::PROBE.0;

/// Compares two tokens case-insensitively. `known` must be in lower case.
///
/// It works on eight bytes at a time: setting `0x20` lowercases a letter, keeps `-` and digits, and turns no other
/// token byte into one of those.
#[inline]
pub(crate) fn is(known: &[u8], name: &[u8]) -> bool {
    const SMALL: u64 = u64::from_ne_bytes([0x20; 8]);
    if known.len() != name.len() || name.first().is_none_or(|first| first | 0x20 != known[0]) {
        return false;
    }
    let (known_eights, known_rest) = known.as_chunks::<8>();
    let (eights, rest) = name.as_chunks::<8>();
    let differ = known_eights
        .iter()
        .zip(eights)
        .fold(0, |differ, (one, other)| differ | (u64::from_ne_bytes(*one) ^ (u64::from_ne_bytes(*other) | SMALL)));
    differ == 0 && known_rest.iter().zip(rest).all(|(one, other)| *one == other | 0x20)
}

/// True for `x-zeroscale-*` names.
fn is_ours(name: &[u8]) -> bool {
    const OURS: &[u8] = b"x-zeroscale-";
    name.len() > OURS.len() && name[..OURS.len()].eq_ignore_ascii_case(OURS)
}

/// The flags of a name in any case. Its length rules out most names at once.
pub(crate) fn mark(name: &[u8]) -> HeaderFlags {
    let group: &[(&[u8], u32)] = match name.len() {
        16.. if is_ours(name) => &[
            (b"x-zeroscale-offer", INTERNAL | OURS),
            (b"x-zeroscale-lease", OURS | ANSWER),
            (b"x-zeroscale-proxy", INTERNAL | ANSWER),
            (b"x-zeroscale-free", INTERNAL | ANSWER),
            (b"x-zeroscale-reason", ANSWER),
            (b"x-zeroscale-handback", INTERNAL | OURS | ANSWER),
            (b"x-zeroscale-await-slot", INTERNAL | OURS),
            (b"x-zeroscale-secret", INTERNAL | OURS),
        ],
        2 => &[(b"te", HeaderFlags::TE.0)],
        6 => &[(b"expect", HeaderFlags::EXPECT.0)],
        7 => &[(b"trailer", HOP), (b"upgrade", HOP)],
        9 => &[(b"forwarded", ORIGIN)],
        10 => {
            &[(b"user-agent", HeaderFlags::AGENT.0), (b"connection", HeaderFlags::CONNECTION.0), (b"keep-alive", HOP)]
        }
        14 => &[(b"k-network-hash", INTERNAL | OURS), (b"x-forwarded-by", ORIGIN)],
        15 => &[
            (b"x-forwarded-for", ORIGIN),
            (b"k-proxy-request", INTERNAL),
            (b"k-network-probe", INTERNAL | PROBE),
            (b"k-kubelet-probe", INTERNAL | PROBE),
            (b"k-original-host", INTERNAL),
        ],
        16 => &[(b"proxy-connection", HOP), (b"x-forwarded-host", ORIGIN), (b"k-passthrough-lb", INTERNAL)],
        17 => &[(b"x-forwarded-proto", ORIGIN), (b"transfer-encoding", HeaderFlags::CODING.0)],
        18 => &[(b"proxy-authenticate", HOP)],
        19 => &[(b"proxy-authorization", HOP), (b"knative-serving-tag", HeaderFlags::ROUTE.0)],
        24 => &[(b"knative-serving-revision", INTERNAL | OURS)],
        25 => &[(b"knative-serving-namespace", INTERNAL | OURS)],
        29 => &[(b"knative-serving-default-route", HeaderFlags::ROUTE.0)],
        35 => &[(b"x-prometheus-scrape-timeout-seconds", HeaderFlags::SCRAPE.0)],
        _ => &[],
    };
    match group.iter().find(|(known, _)| is(known, name)) {
        Some((_, mark)) => HeaderFlags(*mark),
        None if spelling::is_disguised(name) => HeaderFlags::DISGUISED,
        None => HeaderFlags::NONE,
    }
}
