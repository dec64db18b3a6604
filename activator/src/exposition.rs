//! Per-revision metrics under Knative's names. They are read from live state, so a deleted revision
//! leaves no series.

use crate::Shared;
use crate::metrics::lost_connections;
use crate::revision::Revision;
use request_telemetry::metrics::{Attribute, Family, Instrument, More, Point, Sample, Scope, Unit};
use std::sync::Arc;

static CONCURRENCY: Instrument = request_instrument(
    "kn.revision.request.concurrency",
    "kn_revision_request_concurrency",
    "Average concurrency, as reported last.",
);

static QUEUED: Instrument =
    request_instrument("kn.revision.request.queued", "kn_revision_request_queued", "Requests that wait.");

static ACTIVE: Instrument =
    request_instrument("kn.revision.request.active", "kn_revision_request_active", "Requests that are at pods.");

static REACHABLE: Instrument = Instrument {
    name: "kn.activator.stats.conn.reachable",
    text_name: "kn_activator_stats_conn_reachable",
    help: "1 while the autoscaler is reached.",
    unit: Unit::Of("{reachable}"),
    scope: Scope::Activator,
};

static ERRORS: Instrument = Instrument {
    name: "kn.activator.stats.conn.errors",
    text_name: "kn_activator_stats_conn_errors_total",
    help: "Connections to the autoscaler that were lost.",
    unit: Unit::Of("{error}"),
    scope: Scope::Activator,
};

const fn request_instrument(name: &'static str, text_name: &'static str, help: &'static str) -> Instrument {
    Instrument { name, text_name, help, unit: Unit::Of("{request}"), scope: Scope::Activator }
}

/// Reads the current metrics of every revision, and those of the link to the autoscaler. The observer adds the
/// metrics of requests that had no revision.
pub(crate) fn collect(shared: &Shared) -> More {
    let revisions = shared.table.all();
    let mut families = vec![
        revision_family(&CONCURRENCY, &revisions, |revision| Point {
            attributes: revision.identity().attributes(),
            sample: Sample::Measure(revision.reported()),
        }),
        revision_family(&QUEUED, &revisions, |revision| request_count_point(revision, revision.load().held)),
        revision_family(&ACTIVE, &revisions, |revision| request_count_point(revision, revision.load().in_flight)),
    ];
    if let Some(is_connected) = shared.health.is_connected_to_autoscaler() {
        families.push(link_family(&REACHABLE, Sample::Gauge(u64::from(is_connected))));
        families.push(link_family(&ERRORS, Sample::Count(lost_connections())));
    }
    let request_series = revisions.iter().map(|revision| (revision.identity().attributes(), revision.series.clone()));
    More { revisions: request_series.collect(), families }
}

/// Returns a family with one point for each revision.
fn revision_family(
    instrument: &'static Instrument,
    revisions: &[Arc<Revision>],
    point: impl Fn(&Revision) -> Point,
) -> Family {
    Family { instrument, points: revisions.iter().map(|revision| point(revision)).collect() }
}

/// Returns a point for a number of requests, labelled only with the revision's namespace and name.
fn request_count_point(revision: &Revision, requests: usize) -> Point {
    let attributes = vec![
        ("k8s.namespace.name", Attribute::Text(revision.id.namespace.to_string())),
        ("kn.revision.name", Attribute::Text(revision.id.name.to_string())),
    ];
    Point { attributes, sample: Sample::UpDown(requests as u64) }
}

/// Returns a family with a single point, for the link to the autoscaler.
fn link_family(instrument: &'static Instrument, sample: Sample) -> Family {
    let attributes = vec![("peer", Attribute::Text("autoscaler".to_owned()))];
    Family { instrument, points: vec![Point { attributes, sample }] }
}
