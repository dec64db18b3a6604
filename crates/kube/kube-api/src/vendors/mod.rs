//! Who else routes to a Service, and what that means for taking it over. No I/O.
//!
//! All that is known of a vendor is in [`table`]. The Service, its pods, its callers and each object that refers
//! to it get the first row that applies to them.

pub mod facts;
pub mod router;
pub mod row;
pub mod table;
#[cfg(test)]
mod tests;

use crate::cache::{Entry, Key};
use crate::name::Name;
use crate::resource::condition::Reason;
use facts::{Case, Facts};
use kube::api::DynamicObject;
use router::Router;
use row::{Conflict, Row, Setting, Subject};
use std::collections::BTreeSet;
use std::sync::Arc;
use table::TABLE;

/// A row that applies, and to what.
#[derive(Clone)]
pub struct Finding {
    pub row: &'static Row,
    /// Such as `Ingress web`.
    pub subject: String,
    pub is_acknowledged: bool,
}

impl Finding {
    /// Its conflict, unless the user has dealt with that.
    fn open_conflict(&self) -> Option<&'static Conflict> {
        if self.is_acknowledged { None } else { self.row.conflict }
    }

    pub fn needs(&self, setting: Setting) -> bool {
        // A reader that reaches the pods may not reach the activators until the conflict is mended.
        let is_premature = setting == Setting::EndpointsLeadToActivators && self.open_conflict().is_some();
        self.row.settings.contains(&setting) && !is_premature
    }
}

/// The rows that apply and ask for something.
pub fn find(facts: &Facts<'_>, routers: &[Arc<Router>], acknowledged: &[String]) -> Vec<Finding> {
    let first = |kind: Subject, router: Option<&Router>, subject: String| {
        let row = TABLE.iter().find(|row| row.covers(kind, &Case { facts, router }))?;
        let is_acknowledged = acknowledged.iter().any(|vendor| vendor == row.vendor);
        row.has_effect().then_some(Finding { row, subject, is_acknowledged })
    };
    let mut findings = Vec::new();
    for router in routers.iter().filter(|router| router.leads_to(facts.service, &facts.ports)) {
        let subject = router.describe(&facts.service.namespace);
        findings.extend(first(Subject::Router(router.resource), Some(router), subject));
    }
    findings.extend(first(Subject::Service, None, format!("Service {}", facts.service.name)));
    findings.extend(first(Subject::Pods, None, facts.workload.clone()));
    findings.extend(first(Subject::Callers, None, "callers in a service mesh".to_owned()));
    findings
}

/// The reason and message of each vendor's first conflict that is not acknowledged.
pub fn conflicts<'a>(findings: impl IntoIterator<Item = &'a Finding>) -> Vec<(Reason, String)> {
    let mut vendors = BTreeSet::new();
    let mut conflicts = Vec::new();
    for finding @ Finding { row: Row { vendor, .. }, subject, .. } in findings {
        if let Some(Conflict { reason, problem, remedy }) = finding.open_conflict()
            && vendors.insert(vendor)
        {
            let text =
                format!("{subject} {problem}; {remedy}; if this message stays, add {vendor} to spec.acknowledge");
            conflicts.push((reason.clone(), text));
        }
    }
    conflicts
}

/// What `spec.acknowledge` may name.
pub fn names() -> BTreeSet<&'static str> {
    TABLE.iter().filter(|row| row.conflict.is_some()).map(|row| row.vendor).collect()
}

/// The resources that can refer to a Service, each once.
pub fn resources() -> Vec<&'static router::Resource> {
    let mut all = Vec::new();
    for subject in TABLE.iter().flat_map(|row| row.subjects) {
        if let Subject::Router(resource) = subject
            && !all.contains(resource)
        {
            all.push(*resource);
        }
    }
    all
}

/// The mesh whose proxy has this container name.
pub fn mesh_of(container: &str) -> Option<&'static str> {
    TABLE.iter().find(|row| row.proxies.iter().any(|proxy| container.starts_with(proxy))).map(|row| row.vendor)
}

/// Whether a row asks which version of this image runs.
pub fn is_tracked(image: &str) -> bool {
    TABLE.iter().any(|row| row.is_image(image))
}

impl Entry for Router {
    type Object = DynamicObject;
    const OPTIONAL: bool = true;

    fn new(name: Name, object: DynamicObject, _: Option<&Router>) -> Router {
        // Only the items of a list of a built-in kind lack their type.
        let resource = object.types.as_ref().and_then(|types| {
            let group = types.api_version.split('/').next();
            resources().into_iter().find(|resource| Some(resource.group) == group && resource.kind == types.kind)
        });
        Router::read(resource.unwrap_or(table::INGRESS), name, &object)
    }

    fn keys(&self) -> Vec<Key> {
        self.services().map(|service| Key::service(&service.namespace, &service.name)).collect()
    }
}
