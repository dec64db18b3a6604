//! Which activator ports a service may get, so that few port ranges open them. No I/O.
//!
//! EKS's policy agent keeps 24 port entries for each caller. So one range opens `SHARED` to the default callers, and
//! a service that admits fewer gets a port above it, which is closed until its own rule exists.
//!
//! If two rows of one namespace meet, both take the next free ports, and each new service can then add an entry. A
//! service that becomes restricted after its adoption splits the shared range, which can add two.

use super::access::Peers;
use kube_api::names::SERVICE_PORTS;
use kube_watch::cluster::scaled::Scaled;
use serde_json::{Value, json};
use std::collections::{BTreeSet, HashSet};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, RandomState};
use std::ops::RangeInclusive;

pub(crate) const SHARED: RangeInclusive<u16> = *SERVICE_PORTS.start()..=29_999;
const RESTRICTED: RangeInclusive<u16> = *SHARED.end() + 1..=*SERVICE_PORTS.end();

/// How many rows a service tries before it takes any free port.
const ROWS: u64 = 32;
/// The number of restricted ports divided by the golden ratio, which spreads the rows' starts evenly.
const ROW_DISTANCE: u64 = 1711;

/// For a service that the default callers may call, in the order in which to try them.
pub(super) fn for_everybody(scaled: &Scaled) -> Vec<u16> {
    // A random start makes it unlikely that a port is reused while a stale
    // proxy still sends another service's requests to it.
    rotated(SHARED, RandomState::new().hash_one(&scaled.uid)).chain(RESTRICTED).collect()
}

/// For any other. The services of a namespace that have the same callers get ports in a row, which share an entry.
///
/// `foreign` has the ports of the other namespaces. A row ends at the first of them, and the next row starts elsewhere.
/// If it went on behind them, both namespaces would take turns there, and each new service would need an entry.
pub(crate) fn for_callers(scaled: &Scaled, callers: &[Peers], foreign: &HashSet<u16>) -> Vec<u16> {
    let group = (&scaled.name.namespace, json!(callers.first()).to_string());
    let first = BuildHasherDefault::<DefaultHasher>::default().hash_one(group) % RESTRICTED.len() as u64;
    let mut seen = HashSet::new();
    let mut ports = Vec::new();
    for number in 0..ROWS {
        let row = rotated(RESTRICTED, first + number * ROW_DISTANCE);
        // A row that runs into an earlier one would only repeat it.
        ports.extend(row.take_while(|port| !foreign.contains(port) && seen.insert(*port)));
    }
    ports.extend(RESTRICTED.filter(|port| !seen.contains(port)));
    ports
}

fn rotated(ports: RangeInclusive<u16>, hash: u64) -> impl Iterator<Item = u16> {
    let count = ports.len();
    ports.cycle().skip(hash as usize % count).take(count)
}

/// The `ports` of a rule. With `merges`, numbers in a row become one range.
pub(crate) fn entries(ports: &BTreeSet<u16>, merges: bool) -> Value {
    let ports = Vec::from_iter(ports.iter().copied());
    let entry = |run: &[u16]| match run {
        [first, .., last] => json!({"port": first, "endPort": last, "protocol": "TCP"}),
        _ => json!({"port": run.first(), "protocol": "TCP"}),
    };
    ports.chunk_by(|one, next| merges && one + 1 == *next).map(entry).collect()
}
