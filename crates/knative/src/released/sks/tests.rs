//! Reconcile cases that the recordings from Knative do not cover.

use super::*;
use crate::conditions::{READY, Truth};
use crate::object::{Existing, Meta, ObjectRef};
use crate::sks::{ACTIVATOR_ENDPOINTS_POPULATED, Protocol, ServerlessService, SksSpec, SksStatus};
use model::moment::Moment;
use model::world::Path;
use policy::endpoints::{Port, Subset};
use std::collections::BTreeMap;

fn second(seconds: i64) -> Moment {
    Moment::from_unix_millis(seconds * 1000)
}

fn subset(ready: &[&str]) -> Vec<Subset> {
    let port = Port { name: "http".into(), number: 8012 };
    vec![Subset { ports: vec![port], ready: ready.iter().map(|&ip| ip.into()).collect(), not_ready: vec![] }]
}

/// The reconciler's inputs.
struct Fixture {
    sks: ServerlessService,
    selector: BTreeMap<String, String>,
    private_service: Option<Existing<ServiceSpec>>,
    public_service: Option<Existing<ServiceSpec>>,
    private_endpoints: Option<Vec<Subset>>,
    public_endpoints: Option<Existing<Vec<Subset>>>,
    activators: Option<Vec<Subset>>,
}

impl Fixture {
    /// A converged state, which needs no write.
    fn at_rest(path: Path) -> Fixture {
        let selector = BTreeMap::from([("app".to_owned(), "rev".to_owned())]);
        let spec = SksSpec { path, num_activators: 2, target: ObjectRef::default(), protocol: Protocol::Http1 };
        let meta = Meta { name: "rev".into(), generation: 1, ..Meta::default() };
        let pods = subset(&["10.0.0.1"]);
        let activators = subset(&["10.1.0.1"]);
        let behind = if path == Path::Direct { pods.clone() } else { activators.clone() };
        let owned = |is| Existing { is, owned: true };
        Fixture {
            private_service: Some(owned(ServiceSpec::private(&selector, Protocol::Http1))),
            public_service: Some(owned(ServiceSpec::public(Protocol::Http1))),
            sks: ServerlessService { meta, spec, status: SksStatus::default() },
            private_endpoints: Some(pods),
            public_endpoints: Some(Existing { is: behind, owned: true }),
            activators: Some(activators),
            selector,
        }
    }

    fn run(&self, now: i64) -> Outcome {
        let seen = Seen {
            sks: &self.sks,
            selector: &self.selector,
            private_service: self.private_service.as_ref(),
            public_service: self.public_service.as_ref(),
            private_endpoints: self.private_endpoints.as_deref(),
            public_endpoints: self.public_endpoints.as_ref(),
            activator_endpoints: self.activators.as_deref(),
        };
        reconcile(&seen, second(now))
    }

    fn apply(&mut self, now: i64) -> Outcome {
        let outcome = self.run(now);
        self.sks.status = outcome.status.clone();
        outcome
    }
}

fn state<'a>(outcome: &'a Outcome, kind: &str) -> (Truth, &'a str) {
    let condition = outcome.status.conditions.get(kind).unwrap();
    (condition.truth, &condition.reason)
}

#[test]
fn a_converged_object_needs_no_write_and_keeps_its_times() {
    for path in [Path::Direct, Path::Activator] {
        let mut fixture = Fixture::at_rest(path);
        let first = fixture.apply(10);
        assert_eq!((&first.writes[..], &first.fault), (&[][..], &None));
        assert!(fixture.sks.is_ready());
        let through = fixture.sks.status.through_activators_since();
        assert_eq!(through, (path == Path::Activator).then_some(second(10)));
        assert_eq!(fixture.apply(20), first);
    }
}

#[test]
fn a_service_that_differs_is_updated() {
    let mut fixture = Fixture::at_rest(Path::Direct);
    fixture.selector.insert("more".into(), "labels".into());
    fixture.public_service.as_mut().unwrap().is.ports.clear();
    // The ready pods override the interim condition.
    let outcome = fixture.run(10);
    assert!(
        matches!(&outcome.writes[..], [Write::UpdateService(private, _), Write::UpdateService(public, _)]
            if private == "rev-private" && public == "rev"),
        "{:?}",
        outcome.writes
    );
    assert_eq!(state(&outcome, READY), (Truth::True, ""));
    // If the pass ends early, the interim condition remains.
    fixture.private_endpoints = None;
    assert_eq!(state(&fixture.run(10), READY), (Truth::Unknown, "UpdatingPrivateService"));
}

#[test]
fn a_public_service_with_another_owner_is_an_error() {
    let mut fixture = Fixture::at_rest(Path::Direct);
    fixture.public_service.as_mut().unwrap().owned = false;
    let outcome = fixture.run(10);
    assert_eq!(outcome.fault.unwrap().to_string(), "SKS: rev does not own Service: rev");
    assert_eq!(outcome.status.private_service_name, "rev-private");
    assert_eq!(outcome.status.service_name, "");
}

#[test]
fn the_requested_path_is_reported_even_when_pods_substitute_for_activators() {
    let mut fixture = Fixture::at_rest(Path::Activator);
    fixture.activators = Some(vec![]);
    let outcome = fixture.run(10);
    let [Write::UpdateEndpoints(_, behind)] = &outcome.writes[..] else { panic!("{:?}", outcome.writes) };
    assert_eq!(*behind, subset(&["10.0.0.1"]));
    assert_eq!(state(&outcome, ACTIVATOR_ENDPOINTS_POPULATED).0, Truth::True);
}

#[test]
fn the_private_service_of_a_long_name_has_a_short_one() {
    let mut fixture = Fixture::at_rest(Path::Direct);
    fixture.sks.meta.name = "r".repeat(60);
    fixture.private_service = None;
    let outcome = fixture.run(10);
    let Write::CreateService(name, _) = &outcome.writes[0] else { panic!() };
    assert!(name.len() <= 63 && name.ends_with("-private"), "{name}");
    assert_eq!(outcome.status.private_service_name, *name);
}
