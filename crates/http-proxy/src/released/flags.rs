//! The released flags for the headers that matter to a proxy.

use crate::message::headers::{HOP_BY_HOP, INTERNAL, ORIGIN};
use crate::message::name::{Name, Names};
use http::HeaderMap;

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
    pub const HOP: HeaderFlags = HeaderFlags(1 << 4);
    pub const CONNECTION: HeaderFlags = HeaderFlags(1 << 5);
    /// Probe headers, which mark a probe together with the user agent.
    pub const PROBE: HeaderFlags = HeaderFlags(1 << 6);
    /// The route tag headers.
    pub const ROUTE: HeaderFlags = HeaderFlags(1 << 7);
    pub const AGENT: HeaderFlags = HeaderFlags(1 << 8);
    pub const EXPECT: HeaderFlags = HeaderFlags(1 << 9);
    pub const TE: HeaderFlags = HeaderFlags(1 << 10);
    const DISGUISED: HeaderFlags = HeaderFlags(1 << 11);
    pub(super) const SCRAPE: HeaderFlags = HeaderFlags(1 << 12);

    /// Computes the flags in one pass over the headers.
    pub fn of(fields: &HeaderMap) -> HeaderFlags {
        HeaderFlags::of_names(fields.keys().fold(Names::NONE, |all, name| all.with(Name::of(name.as_ref()))))
    }

    pub(super) fn of_names(names: Names) -> HeaderFlags {
        use Name::*;
        let ours =
            Names::of(&[Offer, Lease, Handback, AwaitSlot, Secret, NetworkHash, ServingRevision, ServingNamespace]);
        let flags = [
            (HeaderFlags::INTERNAL, INTERNAL),
            (HeaderFlags::OURS, ours),
            (HeaderFlags::ANSWER, Names::of(&[Lease, Proxy, Free, Reason, Handback])),
            (HeaderFlags::ORIGIN, ORIGIN),
            (HeaderFlags::HOP, HOP_BY_HOP.without(Connection).without(Te)),
            (HeaderFlags::CONNECTION, Connection.into()),
            (HeaderFlags::PROBE, Names::of(&[NetworkProbe, KubeletProbe])),
            (HeaderFlags::ROUTE, Names::of(&[RouteTag, DefaultRoute])),
            (HeaderFlags::AGENT, UserAgent.into()),
            (HeaderFlags::EXPECT, Expect.into()),
            (HeaderFlags::TE, Te.into()),
            (HeaderFlags::DISGUISED, Disguised.into()),
            (HeaderFlags::SCRAPE, ScrapeTimeout.into()),
        ];
        flags.into_iter().filter(|(_, of)| names.has(*of)).fold(HeaderFlags::NONE, |all, (flag, _)| all.or(flag))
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
