//! The peers that may set internal headers, and those that may set forwarding headers.
//! [`super::headers::receive`] removes them from everyone else's requests.

use super::name::Name;
use super::request::RequestHead;
use model::compat::Compat;
use runtime::config::env::Env;
use std::borrow::Cow;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::str::FromStr;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ranges {
    ranges: Vec<(u128, u8)>,
    covers_everybody: bool,
}

/// All of IPv4 as [`bits`] maps it, and IPv6's global unicast addresses.
const INTERNET: [(u128, u8); 2] = [(0xffff << 32, 96), (0x2000 << 112, 3)];

impl Ranges {
    fn new(ranges: Vec<(u128, u8)>) -> Ranges {
        let covers_everybody = INTERNET.iter().any(|family| cover(&ranges, *family));
        Ranges { ranges, covers_everybody }
    }

    /// True if they cover all clients of one address family, so that they tell no proxy from a stranger.
    #[inline]
    pub fn covers_everybody(&self) -> bool {
        self.covers_everybody
    }

    /// Matches no address, not even loopback.
    pub fn nobody() -> Ranges {
        Ranges::new(Vec::new())
    }

    /// Matches every address.
    pub fn everybody() -> Ranges {
        Ranges::new(vec![(0, 0)])
    }

    /// This machine, by its loopback addresses.
    pub fn loopback() -> Ranges {
        "127.0.0.0/8,::1/128".parse().unwrap_or_else(|_| Ranges::nobody())
    }

    /// True when an address lies in one of the ranges.
    pub fn contains(&self, address: IpAddr) -> bool {
        let bits = bits(address);
        self.ranges.iter().any(|&(range, length)| (bits ^ range) & mask(length) == 0)
    }
}

/// Maps IPv4 addresses into IPv6, so that one comparison covers both families.
fn bits(address: IpAddr) -> u128 {
    match address {
        IpAddr::V4(v4) => v4.to_ipv6_mapped().to_bits(),
        IpAddr::V6(v6) => v6.to_bits(),
    }
}

/// True if the ranges together leave no gap in `whole`.
fn cover(ranges: &[(u128, u8)], whole: (u128, u8)) -> bool {
    let bounds = |(address, length): (u128, u8)| (address & mask(length), address | !mask(length));
    let mut sorted: Vec<_> = ranges.iter().copied().map(bounds).collect();
    sorted.sort_unstable();
    let (mut uncovered, end) = bounds(whole);
    for (first, last) in sorted {
        if first > uncovered {
            return false;
        }
        if last >= end {
            return true;
        }
        uncovered = uncovered.max(last + 1);
    }
    false
}

fn mask(length: u8) -> u128 {
    if length == 0 { 0 } else { u128::MAX << (128 - u32::from(length.min(128))) }
}

impl FromStr for Ranges {
    type Err = String;

    /// Comma-separated addresses or `address/length` ranges; blanks are skipped.
    fn from_str(text: &str) -> Result<Ranges, String> {
        let parts = text.split(',').map(str::trim).filter(|part| !part.is_empty());
        let ranges = parts.map(parse_range).collect::<Result<_, _>>()?;
        Ok(Ranges::new(ranges))
    }
}

fn parse_range(part: &str) -> Result<(u128, u8), String> {
    let fault = || format!("`{part}` is not an address range such as 10.0.0.0/8 or fd00::/8");
    let (address, length) = part.split_once('/').map_or((part, None), |(address, length)| (address, Some(length)));
    let address: IpAddr = address.parse().map_err(|_| fault())?;
    let most = if address.is_ipv4() { 32 } else { 128 };
    let length: u8 = length.map_or(Ok(most), |length| length.parse().map_err(|_| fault()))?;
    if length > most {
        return Err(fault());
    }
    Ok((bits(address), if address.is_ipv4() { 96 + length } else { length }))
}

/// The two lists of trusted peers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Trust {
    /// May set internal headers (`ZEROSCALE_TRUSTED_PEERS`).
    pub peers: Ranges,
    /// May set forwarding headers (`ZEROSCALE_TRUSTED_PROXIES`).
    pub proxies: Ranges,
}

impl Trust {
    /// Reads the two lists. Knative's controller sets neither, so an unset list trusts everybody. Strict mode checks
    /// the lists for errors, but always trusts everybody.
    pub fn read(env: &mut Env, compat: Compat) -> Trust {
        let peers = env.own("ZEROSCALE_TRUSTED_PEERS", str::parse).unwrap_or_else(Ranges::everybody);
        let proxies = env.own("ZEROSCALE_TRUSTED_PROXIES", str::parse).unwrap_or_else(Ranges::everybody);
        if compat == Compat::Strict { Trust::everybody() } else { Trust { peers, proxies } }
    }

    /// Trusts no peer, for the public listener.
    pub fn nobody() -> Trust {
        Trust { peers: Ranges::nobody(), proxies: Ranges::nobody() }
    }

    /// Trusts the peers on this machine.
    pub fn loopback() -> Trust {
        Trust { peers: Ranges::loopback(), proxies: Ranges::loopback() }
    }

    /// Trusts every peer, as Knative does.
    pub fn everybody() -> Trust {
        Trust { peers: Ranges::everybody(), proxies: Ranges::everybody() }
    }

    /// True for a peer that the settings name as a proxy. A list of everybody, as by Knative's default, names none.
    #[inline]
    pub fn is_listed_proxy(&self, peer: IpAddr) -> bool {
        self.proxies.contains(peer) && !self.proxies.covers_everybody()
    }

    /// The client's address: the last in `X-Forwarded-For` that is not a trusted proxy's. If everybody
    /// is trusted, any entry may be forged, and the peer counts.
    pub fn client(&self, peer: IpAddr, head: &RequestHead) -> IpAddr {
        if !self.is_listed_proxy(peer) {
            return peer;
        }
        let mut lines = head.get_all(Name::XForwardedFor);
        let first = lines.next().unwrap_or_default();
        // A service's port leaves the lines as they came, and a proxy may have added its entry as a line of its own.
        let list = lines.fold(Cow::Borrowed(first), |list, line| [&list, line].join(&b',').into());
        last_untrusted(&list, &self.proxies).map_or(peer, |(client, _)| client)
    }

    /// Removes what precedes [`Trust::client`] in `X-Forwarded-For`, because the client has written that itself. The
    /// header must be one line that ends with the peer.
    pub fn drop_claims(&self, peer: IpAddr, head: &mut RequestHead) {
        let Some(list) = head.get(Name::XForwardedFor).filter(|_| self.is_listed_proxy(peer)) else { return };
        let entries = last_untrusted(list, &self.proxies).map_or(1, |(_, entries)| entries);
        if let Some(claims) = list.rsplitn(entries + 1, |byte| *byte == b',').nth(entries) {
            let attested = list[claims.len() + 1..].trim_ascii().to_vec();
            head.set(Name::XForwardedFor, &attested);
        }
    }
}

/// Also returns the number of entries from that one on. Stops at an entry that is no address, because what precedes it
/// cannot be attributed.
fn last_untrusted(list: &[u8], proxies: &Ranges) -> Option<(IpAddr, usize)> {
    let parse = |entry: &[u8]| {
        let entry = str::from_utf8(entry).ok()?.trim();
        let address = entry.parse().or_else(|_| entry.parse().map(|with_port: SocketAddr| with_port.ip())).ok()?;
        Some(IpAddr::to_canonical(&address))
    };
    let entries = list.rsplit(|byte| *byte == b',').map_while(parse).zip(1..);
    entries.reduce(|nearer, farther| if proxies.contains(nearer.0) { farther } else { nearer })
}

/// The unspecified address, used if a peer's address is unavailable.
pub const UNKNOWN_PEER: IpAddr = IpAddr::V6(Ipv6Addr::UNSPECIFIED);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_hold_what_lies_in_them_in_both_families() {
        let ranges: Ranges = "10.0.0.0/8, 192.168.1.7 ,fd00::/8".parse().unwrap();
        let holds = |text: &str| ranges.contains(text.parse().unwrap());
        assert!(holds("10.9.8.7") && holds("192.168.1.7") && holds("fd12::1") && holds("::ffff:10.1.1.1"));
        assert!(!holds("11.0.0.1") && !holds("192.168.1.8") && !holds("fe80::1"));
        assert!(!Ranges::nobody().contains("127.0.0.1".parse().unwrap()));
        assert!(Ranges::everybody().contains("8.8.8.8".parse().unwrap()));
        assert!(Ranges::loopback().contains("127.3.2.1".parse().unwrap()));
    }

    #[test]
    fn ranges_that_cover_everybody_are_recognized_in_any_spelling() {
        let covers = |text: &str| text.parse::<Ranges>().unwrap().covers_everybody();
        for text in [
            "::/0",
            "0.0.0.0/0",
            "10.1.2.3/0",
            "fd00::/8, 0.0.0.0/0",
            "128.0.0.0/1, 10.0.0.0/8, 0.0.0.0/1",
            "0.0.0.0/1, 192.0.0.0/2, 128.0.0.0/2",
            "::ffff:0:0/96",
            "::/1, 8000::/1",
            "2000::/4, 3000::/4",
        ] {
            assert!(covers(text), "{text}");
        }
        for text in ["", "0.0.0.0/32", "0.0.0.0/1, 192.0.0.0/2", "10.0.0.0/8, fc00::/7, 2001:db8::/32"] {
            assert!(!covers(text), "{text}");
        }
    }

    #[test]
    fn a_bad_range_is_named() {
        for bad in ["10.0.0.0/33", "x", "10.0.0/8", "::1/129", "1.2.3.4/"] {
            assert!(bad.parse::<Ranges>().unwrap_err().contains(bad));
        }
    }

    #[test]
    fn the_client_is_the_last_untrusted_address_and_its_own_claims_are_dropped() {
        let proxies: Ranges = "10.0.0.0/8".parse().unwrap();
        for (list, client) in [
            ("192.0.2.1, 10.0.0.1", "192.0.2.1"),
            ("198.51.100.9, 192.0.2.1,10.0.0.2, 10.0.0.1", "192.0.2.1"),
            ("192.0.2.1:4711, 10.0.0.1", "192.0.2.1"),
            ("[2001:db8::1]:80, 10.0.0.1", "2001:db8::1"),
            ("10.0.0.7, 10.0.0.1", "10.0.0.7"),
            ("192.0.2.1, unknown, 10.0.0.1", "10.0.0.1"),
        ] {
            let trust = Trust { peers: Ranges::nobody(), proxies: proxies.clone() };
            let peer = IpAddr::from([10, 0, 0, 1]);
            let request = http::Request::builder().header("x-forwarded-for", list).body(()).unwrap();
            let mut head = RequestHead::from(&request.into_parts().0);
            trust.drop_claims(peer, &mut head);
            assert_eq!(trust.client(peer, &head).to_string(), client, "{list}");
            let kept = str::from_utf8(head.get(Name::XForwardedFor).unwrap()).unwrap();
            assert!(list.ends_with(kept) && kept.trim_start_matches('[').starts_with(client), "{list}: {kept}");
        }
    }
}
