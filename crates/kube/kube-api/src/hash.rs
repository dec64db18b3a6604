//! Digests that are stored in objects.

use serde::Serialize;

/// A short digest that is the same in every process, so that it can be stored.
pub fn hash(value: &impl Serialize) -> String {
    let digest = ring::digest::digest(&ring::digest::SHA256, &serde_json::to_vec(value).unwrap_or_default());
    digest.as_ref()[..8]
        .iter()
        .flat_map(|byte| [byte >> 4, byte & 15])
        .filter_map(|digit| char::from_digit(digit.into(), 16))
        .collect()
}
