//! The last status of each source, and the services that they add up to.

use crate::history::History;
use crate::report::Report;
use crate::service::{Details, Row, Service};
use crate::summary::Summary;
use activator::traffic::Traffic;
use serde::Serialize;
use status::Document;
use std::collections::{BTreeMap, HashMap};

/// How long a service that has gone keeps its history, and the autoscalers have to take over from one that has gone.
const LINGER_SECONDS: f64 = 60.0;
/// The sources that have gone and stay on the page. Beyond that, the one that went first is forgotten.
const GONE_MAX: usize = 16;
/// That of every service on one machine.
const LOCAL_NAMESPACE: &str = "default";

#[derive(Default)]
pub(crate) struct Model {
    namespace: Option<String>,
    /// The number and the time of the last update.
    version: u64,
    now: f64,
    sources: BTreeMap<String, Source>,
    /// By `[LISTEN/]NAMESPACE/SERVICE`.
    services: BTreeMap<String, Service>,
    /// By the same key, with the time when the service was last listed.
    histories: HashMap<String, (f64, History)>,
}

#[derive(Default)]
struct Source {
    /// The last good one, which stays while there is an error.
    status: Option<Report>,
    error: Option<String>,
    removed_at: Option<f64>,
}

/// A response of `/api/updates`.
#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
struct Update<'a, T> {
    version: u64,
    now: f64,
    sources: Vec<SourceState<'a>>,
    data: T,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
struct SourceState<'a> {
    name: &'a str,
    /// `None` if the source has never responded.
    #[cfg_attr(test, ts(type = r#""instance" | "autoscaler" | "activator" | null"#))]
    kind: Option<&'static str>,
    error: Option<&'a str>,
    notices: &'a [String],
    /// A notice is about no single service, so it counts as a problem of its own.
    has_problem: bool,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
struct ServiceView<'a> {
    #[serde(flatten)]
    details: Details<'a>,
    history: &'a History,
}

impl Model {
    pub(crate) fn new(namespace: Option<&str>) -> Model {
        Model { namespace: namespace.map(str::to_owned), ..Model::default() }
    }

    pub(crate) fn report(&mut self, name: &str, status: Result<Document, String>) {
        let source = self.sources.entry(name.to_owned()).or_default();
        source.removed_at = None;
        match status {
            Ok(status) => {
                source.status = Some(status.into());
                source.error = None;
            }
            Err(error) => source.error = Some(error),
        }
    }

    pub(crate) fn remove(&mut self, name: &str, now: f64) {
        if let Some(source) = self.sources.get_mut(name) {
            source.error = Some("not running".to_owned());
            source.removed_at.get_or_insert(now);
        }
    }

    /// Rebuilds the services from the sources, and extends their histories.
    pub(crate) fn update(&mut self, now: f64) {
        self.version += 1;
        self.now = now;
        self.services = self.fold(false);
        self.forget_replaced(now);
        let mut lost = self.fold(true);
        lost.retain(|id, _| !self.services.contains_key(id));
        self.services.append(&mut lost);
        for (id, service) in &self.services {
            let (listed, history) = self.histories.entry(id.clone()).or_default();
            *listed = now;
            history.add(now, service.figures());
        }
        self.histories.retain(|_, (listed, history)| {
            if *listed < now {
                history.add(now, None);
            }
            now - *listed < LINGER_SECONDS
        });
    }

    /// A source that has gone stays until another does its work, so that an outage never looks like an idle system.
    /// `services` must be those of the sources that respond.
    fn forget_replaced(&mut self, now: f64) {
        let responding = self.sources.values().filter(|source| source.error.is_none());
        let responding = Vec::from_iter(responding.filter_map(|source| source.status.as_ref()));
        let is_missed = |status: &Report, since: f64| {
            let mut peers = responding.iter().filter(|other| other.kind == status.kind);
            match status.kind {
                "instance" => !peers.any(|other| other.succeeds(status)),
                "autoscaler" if peers.next().is_none() => true,
                // Its services may have been deleted meanwhile.
                _ => now - since < LINGER_SECONDS && ids(status).any(|id| !self.services.contains_key(&id)),
            }
        };
        let missed = self.sources.iter().filter_map(|(name, source)| {
            let (status, since) = source.status.as_ref().zip(source.removed_at)?;
            is_missed(status, since).then(|| (since, name.clone()))
        });
        let mut missed = Vec::from_iter(missed);
        missed.sort_by(|a, b| b.0.total_cmp(&a.0));
        missed.truncate(GONE_MAX);
        self.sources.retain(|name, source| source.removed_at.is_none() || missed.iter().any(|(_, kept)| kept == name));
    }

    /// The services of the sources that are lost, or of those that are not.
    fn fold(&self, is_lost: bool) -> BTreeMap<String, Service> {
        let sources = self.sources.values().filter(|source| source.error.is_some() == is_lost);
        let statuses = sources.filter_map(|source| source.status.as_ref());
        let mut at_activators = HashMap::<&str, Vec<&Traffic>>::new();
        for of in statuses.clone().flat_map(|status| &status.traffic) {
            at_activators.entry(&of.revision).or_default().push(of);
        }
        let mut services = BTreeMap::<String, Service>::new();
        for status in statuses {
            for (name, mistake) in &status.unserved {
                let service = Service::new(status, LOCAL_NAMESPACE, name, is_lost);
                services
                    .insert(id(status, LOCAL_NAMESPACE, name), Service { unserved: Some(mistake.clone()), ..service });
            }
            for (id, revision) in ids(status).zip(&status.revisions) {
                if self.namespace.as_deref().is_some_and(|namespace| namespace != revision.namespace()) {
                    continue;
                }
                let name = &revision.status.revision;
                let new = || Service::new(status, revision.namespace(), revision.service_name(), is_lost);
                let service = services.entry(id).or_insert_with(new);
                // Two autoscalers list a revision while it moves from one to the other.
                let Err(place) = service.revisions.binary_search_by(|of| of.status.revision.cmp(name)) else {
                    continue;
                };
                service.revisions.insert(place, revision.clone());
                if service.is_local || revision.outcomes.is_some() {
                    service.add_requests(revision.held, revision.in_flight, revision.outcomes.as_ref());
                }
                for traffic in at_activators.get(name.as_str()).into_iter().flatten() {
                    service.add_requests(traffic.held, traffic.in_flight, Some(&traffic.outcomes));
                }
            }
        }
        services
    }

    pub(crate) fn summaries(&self) -> Vec<Summary> {
        self.fold(false).values().map(Service::summary).collect()
    }

    pub(crate) fn version(&self) -> u64 {
        self.version
    }

    pub(crate) fn service_count(&self) -> usize {
        self.services.len()
    }

    /// The name by which the status API knows a service.
    pub(crate) fn service_name(&self, id: &str) -> Option<String> {
        Some(self.services.get(id)?.name.clone())
    }

    /// All rows, as JSON.
    pub(crate) fn overview(&self) -> Vec<u8> {
        self.json(self.services.iter().map(|(id, service)| service.row(id)).collect::<Vec<Row>>())
    }

    /// One service's view, as JSON. Its `data` is `null` for an unknown service.
    pub(crate) fn service(&self, id: &str) -> Vec<u8> {
        let found = self.services.get(id).zip(self.histories.get(id));
        self.json(found.map(|(service, (_, history))| ServiceView { details: service.details(id), history }))
    }

    fn json(&self, data: impl Serialize) -> Vec<u8> {
        let sources = self.sources.iter().map(|(name, source)| SourceState {
            name: source.status.as_ref().and_then(|status| status.place.as_deref()).unwrap_or(name),
            kind: source.status.as_ref().map(|status| status.kind),
            error: source.error.as_deref(),
            notices: source.status.as_ref().map_or(&[], |status| &status.overview.errors),
            has_problem: source.error.is_none() && source.status.as_ref().is_some_and(Report::has_own_error),
        });
        let update = Update { version: self.version, now: self.now, sources: sources.collect(), data };
        serde_json::to_vec(&update).expect("all maps have string keys")
    }
}

/// The key of each revision's service.
fn ids(status: &Report) -> impl Iterator<Item = String> {
    status.revisions.iter().map(|revision| id(status, revision.namespace(), revision.service_name()))
}

fn id(status: &Report, namespace: &str, name: &str) -> String {
    match &status.place {
        Some(place) => format!("{place}/{namespace}/{name}"),
        None => format!("{namespace}/{name}"),
    }
}

#[cfg(test)]
mod tests;
#[cfg(test)]
mod typescript;
