//! A sample of a revision's latest requests, which shows what keeps the revision awake.

use http::Method;
use model::moment::Moment;
use serde::{Deserialize, Serialize};
use std::net::IpAddr;

/// The length at which a path is truncated.
const PATH_BYTES_MAX: usize = 200;
/// The length at which a method is truncated.
const METHOD_CHARS_MAX: usize = 20;

/// A sampled request, as the status API reports it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
pub struct LastRequest {
    /// How long ago the request arrived.
    pub since_seconds: f64,
    /// A description such as `GET /health from 192.0.2.7`.
    pub request: String,
}

/// A sampled request. It is formatted only when it is reported, to keep that work off the request path.
pub(crate) struct Sample {
    at: Moment,
    method: Method,
    /// The path without the query, which often holds credentials.
    path: Box<str>,
    is_path_truncated: bool,
    client: IpAddr,
}

impl Sample {
    pub(crate) fn new(at: Moment, method: &Method, path: &str, client: IpAddr) -> Sample {
        let shown = &path[..path.floor_char_boundary(PATH_BYTES_MAX)];
        Sample { at, method: method.clone(), path: shown.into(), is_path_truncated: shown.len() < path.len(), client }
    }

    /// Describes the request, as in `GET /health from 192.0.2.7`.
    pub(crate) fn text(&self) -> String {
        let method = String::from_iter(self.method.as_str().chars().take(METHOD_CHARS_MAX));
        let ellipsis = if self.is_path_truncated { "…" } else { "" };
        format!("{method} {}{ellipsis} from {}", self.path.escape_debug(), self.client)
    }

    pub(super) fn report(&self, now: Moment) -> LastRequest {
        LastRequest { since_seconds: now.since(self.at).as_secs_f64(), request: self.text() }
    }
}
