//! The sidecar's ports in one pod.

use crate::names;
use serde_json::Value;
use std::collections::HashSet;

const DRAIN_PORT: u16 = 8022;
/// Not the sidecar's usual 9090, which many apps use for their own metrics.
const STAT_PORT: u16 = 8023;
/// A port that is taken moves up by this much, so that its last digits stay.
const STEP: usize = 10_000;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Ports {
    pub(super) serving: u16,
    pub(super) drain: u16,
    pub(super) stats: u16,
}

impl Ports {
    /// Avoids `targets`, and every number in the app's containers: apps need not declare their
    /// ports, but an argument, a variable or a probe often names them.
    pub(super) fn avoiding<'a>(containers: impl Iterator<Item = &'a Value>, targets: &[i64]) -> Result<Ports, String> {
        let text: String = containers.map(Value::to_string).collect();
        let numbers = text.split(|char: char| !char.is_ascii_alphanumeric()).filter_map(|word| word.parse().ok());
        let taken: HashSet<i64> = numbers.chain(targets.iter().copied()).collect();
        let free = |usual: u16| {
            let port = first_free(usual, |port| taken.contains(&port));
            port.ok_or_else(|| format!("spec.containers: the sidecar needs port {usual} or a replacement"))
        };
        Ok(Ports { serving: free(names::SIDECAR_PORT)?, drain: free(DRAIN_PORT)?, stats: free(STAT_PORT)? })
    }
}

/// The usual port, or the first of its replacements that is not taken.
pub fn first_free(usual: u16, is_taken: impl Fn(i64) -> bool) -> Option<u16> {
    (usual..=u16::MAX).step_by(STEP).find(|port| !is_taken((*port).into()))
}
