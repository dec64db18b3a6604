//! Validates and decodes a scrape response.

use http::{HeaderMap, StatusCode};
use model::compat::Compat;
use policy::load::collect::{Dropped, check};
use policy::load::scrape::{Missed, PodStat};
use proto::stats::Stat;

/// The only content type that is requested and accepted.
pub(crate) const CONTENT_TYPE: &str = "application/protobuf";
/// Maximum size of a response body, as in Knative.
pub(crate) const BODY_BYTES_MAX: usize = 336;

/// Why a scrape failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fault {
    /// The connection could not be established.
    Connect,
    /// The request timed out, counting the time to connect.
    Timeout,
    /// The connection broke, or the response is not HTTP.
    Broken,
    /// Status 502 or 503, with which a mesh rejects a direct request to a pod.
    Mesh,
    /// Any other unsuccessful status. Redirects are not followed.
    Status,
    /// The content type is not `CONTENT_TYPE`.
    ContentType,
    /// The body exceeds `BODY_BYTES_MAX`. Strict mode truncates it instead, as Knative does.
    TooLong,
    /// The body cannot be decoded.
    Format,
    /// The stat has an invalid value ([`Compat::Better`] only).
    Value(Dropped),
    /// The stat names another pod than the scraped one ([`Compat::Better`] only).
    WrongPod,
    /// The previous request to the pod is still pending, so none was sent.
    Hung,
    /// The round ended while the request was still queued.
    Late,
}

impl Fault {
    /// Every variant, for registering counters.
    pub(crate) const ALL: [Fault; 14] = [
        Fault::Connect,
        Fault::Timeout,
        Fault::Broken,
        Fault::Mesh,
        Fault::Status,
        Fault::ContentType,
        Fault::TooLong,
        Fault::Format,
        Fault::Value(Dropped::NotFinite),
        Fault::Value(Dropped::Negative),
        Fault::Value(Dropped::Absurd),
        Fault::WrongPod,
        Fault::Hung,
        Fault::Late,
    ];

    /// Returns the fault's label in metrics and logs.
    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Fault::Connect => "connect",
            Fault::Timeout => "timeout",
            Fault::Broken => "broken",
            Fault::Mesh => "mesh",
            Fault::Status => "status",
            Fault::ContentType => "content-type",
            Fault::TooLong => "too-long",
            Fault::Format => "format",
            Fault::Value(dropped) => dropped.as_str(),
            Fault::WrongPod => "wrong-pod",
            Fault::Hung => "hung",
            Fault::Late => "late",
        }
    }

    /// Classifies the fault for the scraping policy, which only asks whether a mesh caused it.
    pub(crate) fn missed(self) -> Missed {
        if self == Fault::Mesh { Missed::Mesh } else { Missed::Other }
    }

    /// Returns whether the failed request may have occupied its slot for a long time, or wasted bandwidth.
    pub(super) fn is_costly(self) -> bool {
        matches!(self, Fault::Connect | Fault::Timeout | Fault::Broken | Fault::TooLong)
    }
}

/// Checks a response's status and content type.
///
/// # Errors
/// [`Fault::Mesh`], [`Fault::Status`] and [`Fault::ContentType`].
pub fn check_head(status: StatusCode, headers: &HeaderMap) -> Result<(), Fault> {
    if matches!(status, StatusCode::BAD_GATEWAY | StatusCode::SERVICE_UNAVAILABLE) {
        return Err(Fault::Mesh);
    }
    if !status.is_success() {
        return Err(Fault::Status);
    }
    // As in Knative, the match is exact and allows no parameters.
    match headers.get(http::header::CONTENT_TYPE) {
        Some(content_type) if content_type == CONTENT_TYPE => Ok(()),
        _ => Err(Fault::ContentType),
    }
}

/// Decodes a response body. Callers need to read at most one byte beyond `BODY_BYTES_MAX`.
///
/// # Errors
/// [`Fault::TooLong`] and [`Fault::Format`].
pub fn read_body(body: &[u8], compat: Compat) -> Result<Stat, Fault> {
    if compat == Compat::Better && body.len() > BODY_BYTES_MAX {
        return Err(Fault::TooLong);
    }
    let truncated = &body[..body.len().min(BODY_BYTES_MAX)];
    proto::decode(truncated, BODY_BYTES_MAX).map_err(|_| Fault::Format)
}

/// Validates and converts a scraped stat. `pod` is the scraped pod's name, if known. Strict mode accepts any stat.
///
/// # Errors
/// [`Fault::Value`] and [`Fault::WrongPod`].
pub(crate) fn judge(stat: &Stat, pod: Option<&str>, compat: Compat) -> Result<PodStat, Fault> {
    let scraped = PodStat { stat: stat.observed(), uptime: stat.process_uptime };
    if compat == Compat::Strict {
        return Ok(scraped);
    }
    check(&scraped.stat).map_err(Fault::Value)?;
    if pod.is_some_and(|pod| *pod != *scraped.stat.pod_name) {
        return Err(Fault::WrongPod);
    }
    Ok(scraped)
}
