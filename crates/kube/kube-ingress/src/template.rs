//! A parsed route whose backends are not resolved yet.

use crate::Translation;
use crate::backend_ref::{BackendProtocol, Parsed};
use crate::id::Id;
use crate::sources::Lookup;
use routes::guards::Guards;
use routes::rule::{Route, Rule};
use routes::{Backend, Filters, Target};
use std::sync::Arc;

/// A backend as a rule names it.
pub(super) struct WrittenBackend {
    /// Its place in the object, for messages.
    pub(super) field: String,
    pub(super) service: Parsed,
    pub(super) weight: u32,
    pub(super) filters: Filters,
}

impl WrittenBackend {
    /// Returns a rule's only backend.
    pub(super) fn only(field: &str, service: Parsed) -> WrittenBackend {
        WrittenBackend { field: field.to_owned(), service, weight: 1, filters: Filters::default() }
    }
}

/// A parsed route whose backends are assumed to be plain upstreams, which Zeroscale does not scale. If they all are,
/// [`Template::resolve`] changes nothing, and the cache and the activator share one copy of the route.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Template {
    route: Arc<Route>,
    /// For each backend of each rule in turn: its field and its reference.
    references: Vec<(String, Parsed)>,
}

impl Template {
    pub(super) fn new(id: &Id) -> Template {
        Template { route: Arc::new(Route { name: id.to_string().into(), ..Route::default() }), references: Vec::new() }
    }

    /// Adds a rule with its backends, if it is valid.
    pub(super) fn push(&mut self, mut rule: Rule, backends: Vec<WrittenBackend>) -> Result<(), String> {
        let mut references = Vec::new();
        // The stored lists are sized exactly, because most have one entry and a growing Vec would reserve four.
        rule.matches.shrink_to_fit();
        rule.backends.reserve_exact(backends.len());
        for WrittenBackend { field, service, weight, filters } in backends {
            let target = service.as_ref().map_or(Target::Unresolved, |backend| Target::Upstream(backend.id.clone()));
            rule.backends.push(Backend { target, weight, filters });
            references.push((field, service));
        }
        rule.validate()?;
        self.references.reserve_exact(references.len());
        self.references.append(&mut references);
        let rules = &mut Arc::make_mut(&mut self.route).rules;
        rules.reserve_exact(1);
        rules.push(rule);
        Ok(())
    }

    pub(super) fn set_protocol(&mut self, protocol: BackendProtocol) {
        for service in self.references.iter_mut().filter_map(|(_, service)| service.as_mut().ok()) {
            *service = service.with_protocol(protocol);
        }
    }

    pub(super) fn rules(&self) -> &[Rule] {
        &self.route.rules
    }

    pub(super) fn controls_access(&self) -> bool {
        self.rules().iter().any(Rule::controls_access)
    }

    /// Returns the route to serve, and adds its upstreams and problems to `into`. `from` is the object with this route.
    pub(super) fn resolve(&self, from: &Id, lookup: &mut Lookup<'_>, into: &mut Translation) -> Arc<Route> {
        let mut route = self.route.clone();
        let mut references = self.references.iter();
        for (rule_index, rule) in self.rules().iter().enumerate() {
            for (backend_index, (field, service)) in references.by_ref().take(rule.backends.len()).enumerate() {
                let target = resolve_backend(field, service, from, lookup, into);
                let usable = service.as_ref().ok().filter(|_| target != Target::Unresolved);
                // A chart may put its Ingress's annotations on all its objects.
                if !rule.controls_access()
                    && let Some(problem) = usable.and_then(|service| service.misplaced_guards(lookup))
                {
                    Arc::make_mut(&mut route).rules[rule_index].guards = Some(Guards::closed());
                    if !into.invalid.contains(&problem) {
                        into.invalid.push(problem);
                    }
                }
                if target != rule.backends[backend_index].target {
                    Arc::make_mut(&mut route).rules[rule_index].backends[backend_index].target = target;
                }
            }
        }
        route
    }
}

fn resolve_backend(
    field: &str,
    service: &Parsed,
    from: &Id,
    lookup: &mut Lookup<'_>,
    into: &mut Translation,
) -> Target {
    let target = service.clone().and_then(|service| service.resolve(from, lookup));
    if let (Ok(service), Ok(Target::Upstream(_))) = (service, &target) {
        into.served.upstreams.push(service.clone());
    }
    if let Err(problem) = &target {
        into.unresolved.push(problem.clone().at(field));
    }
    target.unwrap_or(Target::Unresolved)
}
