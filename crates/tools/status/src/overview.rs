//! What `up` has made of its files, for `status` and the commands that name a service.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Empty under `run`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Overview {
    /// Why edits have not taken effect: errors in the files, and revisions that did not start.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub errors: Vec<String>,
    /// By name.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub services: BTreeMap<String, ServiceRoute>,
    /// The containers that get no pod, by name, each with the reason.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub left_alone: BTreeMap<String, String>,
}

/// Where a service's requests go.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ServiceRoute {
    /// Empty for a worker.
    pub url: String,
    /// The names and the port under which other machines reach it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub hosts: Vec<String>,
    pub traffic: Vec<Share>,
    /// Revisions that must become ready before the traffic moves.
    pub waiting_for: Vec<String>,
    /// Why its last edit has not taken effect. It is one of the instance's errors too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failed_edit: Option<String>,
}

/// One entry of `traffic`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Share {
    /// Without the namespace.
    pub revision: String,
    pub percent: u32,
    pub tag: Option<String>,
}
