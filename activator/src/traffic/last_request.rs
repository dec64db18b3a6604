//! A sample of a revision's latest requests, which tells its owner what keeps it awake.

use http::Method;
use model::moment::Moment;
use serde::{Deserialize, Serialize};
use std::net::IpAddr;

/// Longer paths and methods are cut.
const PATH_BYTES_MAX: usize = 200;
const METHOD_CHARS_MAX: usize = 20;

#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
pub struct LastRequest {
    pub since_seconds: f64,
    /// Such as `GET /health from 192.0.2.7`.
    pub request: String,
}

/// It is formatted only when somebody asks.
pub(crate) struct Sample {
    at: Moment,
    method: Method,
    /// Without the query, which often holds credentials.
    path: Box<str>,
    is_cut: bool,
    client: IpAddr,
}

impl Sample {
    pub(crate) fn new(at: Moment, method: &Method, path: &str, client: IpAddr) -> Sample {
        let shown = &path[..path.floor_char_boundary(PATH_BYTES_MAX)];
        Sample { at, method: method.clone(), path: shown.into(), is_cut: shown.len() < path.len(), client }
    }

    pub(crate) fn text(&self) -> String {
        let method = String::from_iter(self.method.as_str().chars().take(METHOD_CHARS_MAX));
        let cut = if self.is_cut { "…" } else { "" };
        format!("{method} {}{cut} from {}", self.path.escape_debug(), self.client)
    }

    pub(super) fn report(&self, now: Moment) -> LastRequest {
        LastRequest { since_seconds: now.since(self.at).as_secs_f64(), request: self.text() }
    }
}
