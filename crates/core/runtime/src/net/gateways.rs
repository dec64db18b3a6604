//! The next hops of this network namespace.

use std::net::{IpAddr, Ipv6Addr};

/// A family that the kernel lacks has none.
pub fn all() -> Vec<IpAddr> {
    let ipv4 = procfs::net::route().unwrap_or_default().into_iter().map(|route| IpAddr::from(route.gateway));
    let routes = std::fs::read_to_string("/proc/net/ipv6_route").unwrap_or_default();
    let next_hop = |route: &str| u128::from_str_radix(route.split_whitespace().nth(4)?, 16).ok();
    let ipv6 = routes.lines().filter_map(next_hop).map(|bits| Ipv6Addr::from_bits(bits).into());
    ipv4.chain(ipv6).filter(|address| !address.is_unspecified()).collect()
}
