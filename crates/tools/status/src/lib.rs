//! The document of `GET /status`, as `zeroscale` writes it, and as `zeroscale status` and the dashboard read it.
//!
//! The autoscaler and the activator declare their own parts, and this crate joins them. [`Service::condition`] says
//! what they add up to.

mod condition;
mod overview;
mod problems;
mod revision;
mod state;

pub use condition::{Condition, Service};
pub use overview::{Overview, ServiceRoute, Share};
pub use problems::Problem;
pub use revision::{LastExit, Revision};
pub use state::{Group, State};

use activator::traffic::{self, Traffic};
use autoscaler::diagnostics::admin;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::net::SocketAddr;

/// The status of any of the programs.
pub enum Document {
    Instance(Instance),
    Autoscaler(Vec<Revision>),
    Activator(Vec<Traffic>),
}

/// The status of `run` or `up`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Instance {
    pub version: String,
    pub pid: u32,
    /// When it started, in seconds since the Unix epoch.
    pub started_unix_seconds: f64,
    /// How long ago that was.
    pub up_seconds: f64,
    /// Where it takes requests.
    pub listen: SocketAddr,
    /// The routes and errors of `up`.
    #[serde(flatten)]
    pub overview: Overview,
    /// The services that a mistake keeps from being served, by name, each with the mistake.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub unserved: BTreeMap<String, String>,
    /// The last output of each service that the query names with `log=NAME`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub last_lines: BTreeMap<String, Vec<String>>,
    pub revisions: Vec<Revision>,
}

/// The keys by which the programs' documents differ.
#[derive(Deserialize)]
struct Marks {
    listen: Option<IgnoredAny>,
    revisions: Option<IgnoredAny>,
    traffic: Option<IgnoredAny>,
}

impl Document {
    pub fn parse(body: &[u8]) -> Result<Document, String> {
        match decode(body)? {
            Marks { listen: Some(_), .. } => decode(body).map(Document::Instance),
            Marks { revisions: Some(_), .. } => {
                let reports = decode::<admin::Status>(body)?.revisions;
                Ok(Document::Autoscaler(reports.into_iter().map(|report| Revision::new(report, None)).collect()))
            }
            Marks { traffic: Some(_), .. } => Ok(Document::Activator(decode::<traffic::Status>(body)?.traffic)),
            _ => Err("invalid status: it has neither `revisions` nor `traffic`".to_owned()),
        }
    }
}

fn decode<T: DeserializeOwned>(body: &[u8]) -> Result<T, String> {
    serde_json::from_slice(body).map_err(|error| format!("invalid status: {error}"))
}
