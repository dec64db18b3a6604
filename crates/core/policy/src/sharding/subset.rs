//! Chooses the activators that serve a revision, when not all of them are needed.
//!
//! The choice is deterministic. Each activator's address is hashed with the revision's name onto a
//! ring. A walk around the ring then takes one activator at each step. The revision's name also
//! determines the start and the stride of the walk.

use std::collections::{BTreeMap, BTreeSet};

/// The number of positions on the hash ring.
const RING_SIZE: u64 = 2048;

/// Chooses `count` of the activators for a revision, or all if `count` is 0.
///
/// Only the first 2,048 addresses in text order fit on the ring.
pub fn choose<'a>(addresses: impl IntoIterator<Item = &'a str>, revision: &str, count: usize) -> BTreeSet<&'a str> {
    let addresses: BTreeSet<&str> = addresses.into_iter().collect();
    if count == 0 || count >= addresses.len() {
        return addresses;
    }
    let ring = build_ring(&addresses, revision);
    // The salts are arbitrary, but changing them would change every revision's choice.
    let stride = hash(format!("{revision}step-angle-salt").as_bytes()) % RING_SIZE;
    let mut position = hash(format!("{revision}start-angle-salt").as_bytes()) % RING_SIZE;
    let mut chosen = BTreeSet::new();
    while chosen.len() < count.min(ring.len()) {
        let mut clockwise = ring.range(position..).chain(ring.range(..position)).map(|(_, &address)| address);
        if let Some(address) = clockwise.find(|&address| !chosen.contains(address)) {
            chosen.insert(address);
        }
        position = (position + stride) % RING_SIZE;
    }
    chosen
}

/// Places the activators on the ring. If a position is taken, the hash is appended to the text, which is hashed again.
/// The ring therefore depends on the order of the addresses, which is why they are sorted.
fn build_ring<'a>(addresses: &BTreeSet<&'a str>, revision: &str) -> BTreeMap<u64, &'a str> {
    let mut ring = BTreeMap::new();
    for &address in addresses.iter().take(RING_SIZE as usize) {
        let mut text = format!("{address}{revision}");
        let mut hashed = hash(text.as_bytes());
        while ring.contains_key(&(hashed % RING_SIZE)) {
            text += &format!("{hashed:x}");
            hashed = hash(text.as_bytes());
        }
        ring.insert(hashed % RING_SIZE, address);
    }
    ring
}

/// Computes the 64-bit FNV-1a hash.
fn hash(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, |hash, &byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn addresses(count: usize) -> Vec<String> {
        (0..count).map(|n| format!("10.1.{}.{}", n / 250, n % 250)).collect()
    }

    fn chosen(of: &[String], revision: &str, count: usize) -> BTreeSet<String> {
        choose(of.iter().map(String::as_str), revision, count).into_iter().map(str::to_owned).collect()
    }

    #[test]
    fn the_hash_is_that_of_the_standard() {
        assert_eq!(hash(b""), 0xcbf2_9ce4_8422_2325);
        assert_eq!(hash(b"a"), 0xaf63_dc4c_8601_ec8c);
        assert_eq!(hash(b"foobar"), 0x8594_4171_f739_67e8);
    }

    #[test]
    fn as_many_are_chosen_as_are_wanted_whatever_their_order() {
        let all = addresses(40);
        let backwards: Vec<String> = all.iter().rev().chain(&all).cloned().collect();
        for count in 1..=45 {
            let chosen_ones = chosen(&all, "hello-00001", count);
            assert_eq!(chosen_ones.len(), count.min(40));
            assert_eq!(chosen_ones, chosen(&backwards, "hello-00001", count));
        }
        assert_eq!(chosen(&all, "hello-00001", 0).len(), 40);
        assert_ne!(chosen(&all, "hello-00001", 5), chosen(&all, "hello-00002", 5));
    }

    #[test]
    fn revisions_spread_over_all_activators() {
        let all = addresses(10);
        let mut served = BTreeMap::new();
        for n in 0..1000 {
            for address in chosen(&all, &format!("hello-{n:05}"), 2) {
                *served.entry(address).or_insert(0) += 1;
            }
        }
        assert_eq!(served.len(), 10);
        assert!(served.values().all(|&revisions| revisions > 50), "{served:?}");
    }

    #[test]
    fn more_activators_than_places_do_no_harm() {
        let all = addresses(2100);
        assert_eq!(chosen(&all, "hello-00001", 7).len(), 7);
        assert_eq!(chosen(&all, "hello-00001", 2090).len(), 2048);
    }
}
