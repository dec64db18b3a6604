//! The sidecar's intended differences from Knative.
//!
//! Every row that is to be matched passes in the default mode too, but for
//! these. A row that is named and does not differ is reported, so that the
//! table stays as short as it can be.

use super::case::{Case, Kind};
use model::compat::Compat;

/// One difference.
pub struct Difference {
    /// The row.
    pub row: &'static str,
    /// The step at which it shows first; anything before it is a failure.
    pub step: usize,
    /// Why the default mode does otherwise.
    pub reason: &'static str,
}

const fn differs(row: &'static str, step: usize, reason: &'static str) -> Difference {
    Difference { row, step, reason }
}

/// All of them.
pub const DIFFERENT_BY_DEFAULT: &[Difference] = &[
    differs("request-log-aborted", 1, "the head and the part that came are delivered before the cut, and logged so"),
    differs("stat-excludes-probes", 11, "K-Kubelet-Probe from anyone is a request like others, and counted"),
    differs("request-log-probe-off", 10, "K-Kubelet-Probe from anyone is a request like others, and logged"),
    differs("probe-grpc-not-serving", 2, "the reason of a failed probe is a JSON line like all others"),
    differs("probe-empty-object", 2, "the reason of a failed probe is a JSON line like all others"),
    differs("probe-grpc-unimplemented", 2, "the reason of a failed probe is a JSON line like all others"),
    differs("drain-sequence", 5, "a drain announces the close of each connection from its start"),
    differs("drain-extended-by-requests", 3, "a drain announces the close of each connection from its start"),
    differs("drain-probes-do-not-extend", 3, "a drain announces the close of each connection from its start"),
    differs("hop-by-hop-request", 2, "Trailer is no hop-by-hop header, and reaches the app"),
    differs("h2-connection-header", 0, "the stream is reset, as RFC 9113 requires"),
];

/// Details of Knative's Go implementation that neither mode copies.
pub const NOT_COPIED: &[Difference] = &[
    differs("early-response-http1-full-duplex", 3, "the connection stays open, as its response has said"),
    differs("profiling-on", 0, "there is no Go profiling port"),
    differs("request-log-bad-template", 2, "the error names requestLogTemplate instead of Go's template"),
    differs("tls-bad-min-version", 1, "invalid variables are reported together, as plain text"),
];

/// How this row may differ in this mode.
pub fn difference(case: &Case, mode: Compat) -> Option<&'static Difference> {
    let by_default = if case.verdict == Kind::Match && mode == Compat::Better { DIFFERENT_BY_DEFAULT } else { &[] };
    NOT_COPIED.iter().chain(by_default).find(|difference| difference.row == case.name)
}
