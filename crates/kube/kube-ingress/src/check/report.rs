//! Collects the problems of each object, and prints its verdict.

use super::{class_of, is_ingress, kind_of, name_of, nginx};
use crate::id::Id;
use crate::{Problem, Reason};
use kube_api::name::Name;
use kube_api::names::INGRESS_CLASS;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// The reasons for which some requests are not served.
const REFUSING: [Reason; 14] = [
    Reason::CanaryNotServed,
    Reason::Invalid,
    Reason::InvalidKind,
    Reason::InvalidParameters,
    Reason::InvalidRouteKinds,
    Reason::NoAuthRoute,
    Reason::NoMatchingListenerHostname,
    Reason::NoMatchingParent,
    Reason::NotAllowedByListeners,
    Reason::ProtocolConflict,
    Reason::RouteClosed,
    Reason::UnsupportedAddress,
    Reason::UnsupportedProtocol,
    Reason::UnsupportedValue,
];
/// The reasons that are not reported, because they are about objects that need not be among the manifests.
const NEEDS_CLUSTER: [Reason; 2] = [Reason::BackendNotFound, Reason::InvalidCertificateRef];

pub struct Report {
    pub text: String,
    pub is_any_refused: bool,
}

#[derive(Default)]
pub(super) struct Findings {
    /// The problems of each judged object, by its kind and name.
    judged: BTreeMap<(String, Name), Vec<Problem>>,
    /// The problems of the objects that get no verdict.
    pub(super) of_others: Vec<Problem>,
    /// The lines that change no verdict.
    pub(super) notes: Vec<String>,
}

impl Findings {
    /// Starts the entry of an object, with the result of decoding it.
    pub(super) fn begin(&mut self, object: &Value, decoded: Result<(), String>) {
        let kind = if is_ingress(object) { "Ingress" } else { kind_of(object) };
        let name = name_of(object);
        // Objects without a name are different objects, although they share an entry.
        let has_name = !name.name.is_empty();
        let key = (kind.to_owned(), name);
        let is_duplicate = has_name && self.judged.remove(&key).is_some();
        let problems = self.judged.entry(key).or_default();
        if let Err(error) = decoded {
            problems.push(Problem::new(Reason::Invalid, error));
        }
        if is_duplicate {
            problems.push(Problem::new(
                Reason::Duplicate,
                "it is defined more than once, and only the last one is checked",
            ));
        }
    }

    /// Adds problems to an object. Returns false if the object is not among the manifests.
    pub(super) fn add(&mut self, id: &Id, problems: impl IntoIterator<Item = Problem>) -> bool {
        let Some(known) = self.judged.get_mut(&(id.kind.name().to_owned(), id.name.clone())) else { return false };
        for problem in problems {
            if !NEEDS_CLUSTER.contains(&problem.reason) && !known.contains(&problem) {
                known.push(problem);
            }
        }
        true
    }

    pub(super) fn into_report(self, objects: &[Value]) -> Report {
        // If the input has no grant at all, the cluster may still have the one that is needed.
        let has_grants = objects.iter().any(|object| kind_of(object) == "ReferenceGrant");
        let refuses = |reason| REFUSING.contains(&reason) || (has_grants && reason == Reason::RefNotPermitted);
        let (mut served, mut warned, mut refused) = (0, 0, 0);
        let mut lines = Vec::new();
        for ((kind, name), problems) in &self.judged {
            let verdict = if problems.is_empty() {
                served += 1;
                "served as written"
            } else if problems.iter().any(|problem| refuses(problem.reason)) {
                refused += 1;
                "refused"
            } else {
                warned += 1;
                "served with warnings"
            };
            lines.push(format!("{kind} {name}: {verdict}"));
            lines.extend(problems.iter().map(|problem| format!("  {}: {}", problem.reason, problem.message)));
        }
        lines.extend(self.of_others.iter().map(|problem| format!("{}: {}", problem.reason, problem.message)));
        if lines.iter().any(|line| line.contains("{{") || line.contains("${")) {
            lines.push(
                "The input seems to be a template. Render it first, as with helm template or envsubst.".to_owned(),
            );
        }
        lines.extend(self.notes);
        lines.extend(notes_on_classes(objects));
        if objects.iter().any(nginx::shortens_forwarded_for) {
            let difference = "use-forwarded-headers: apps get only the client's address in X-Forwarded-For, \
                              and would get the trusted proxies after it from Zeroscale";
            lines.push(format!("{difference}. See docs/moving/ingress-nginx.md#defaults-that-differ."));
        }
        lines.push(format!("{served} served as written, {warned} with warnings, {refused} refused"));
        Report { text: lines.iter().map(|line| input::printable(line) + "\n").collect(), is_any_refused: refused > 0 }
    }
}

fn notes_on_classes(objects: &[Value]) -> Vec<String> {
    // `None` stands for the Ingresses without a class.
    let mut classes = BTreeSet::from_iter(objects.iter().filter(|object| is_ingress(object)).map(class_of));
    classes.remove(&Some(INGRESS_CLASS));

    let mut notes = Vec::new();
    if !classes.is_empty() && !objects.iter().any(nginx::is_config_map) {
        notes.push(
            "Not checked: ingress-nginx's ConfigMap, which can restrict every Ingress. Add it to the input.".to_owned(),
        );
    }
    let named = Vec::from_iter(classes.into_iter().flatten());
    if named.len() > 1 {
        let list = named.join(", ");
        notes.push(format!("The classes {list} would share one address. Keep an internal class's Ingresses off it."));
    }
    notes
}
