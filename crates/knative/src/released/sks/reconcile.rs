//! Reconciles a ServerlessService's private Service, public Service and public Endpoints, in that
//! order, and stops at the first error.

use super::{ServiceSpec, endpoints, ready_addresses, subsets_json};
use crate::object::{Child, ENDPOINTS, Existing, Kind, SERVERLESS_SERVICE, SERVICE};
use crate::sks::{ACTIVATOR_ENDPOINTS_POPULATED, ENDPOINTS_POPULATED, ServerlessService, SksStatus};
use model::moment::Moment;
use model::world::Path;
use policy::endpoints::Subset;
use policy::names::private_service;
use serde_json::Value;
use std::collections::BTreeMap;
use std::fmt;

/// The service of all activators.
const ACTIVATORS: &str = "activator-service";

#[derive(Clone, Copy, Debug)]
pub struct Seen<'a> {
    pub sks: &'a ServerlessService,
    /// The workload's pod selector.
    pub selector: &'a BTreeMap<String, String>,
    /// The Service that selects the pods.
    pub private_service: Option<&'a Existing<ServiceSpec>>,
    /// The Service that clients use.
    pub public_service: Option<&'a Existing<ServiceSpec>>,
    pub private_endpoints: Option<&'a [Subset]>,
    pub public_endpoints: Option<&'a Existing<Vec<Subset>>>,
    pub activator_endpoints: Option<&'a [Subset]>,
}

/// One API write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Write {
    CreateService(String, ServiceSpec),
    UpdateService(String, ServiceSpec),
    CreateEndpoints(String, Vec<Subset>),
    UpdateEndpoints(String, Vec<Subset>),
}

/// An error that ends a reconciliation early.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fault {
    /// A child has another owner.
    NotOwned { sks: String, kind: &'static str, name: String },
    /// A required Endpoints object is missing.
    NoEndpoints {
        /// The role of its Service, for the message.
        whose: &'static str,
        name: String,
    },
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Fault::NotOwned { sks, kind, name } => write!(f, "SKS: {sks} does not own {kind}: {name}"),
            Fault::NoEndpoints { whose, name } => {
                write!(f, "failed to get {whose} endpoints: endpoints {name:?} not found")
            }
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outcome {
    /// The next status, which the caller writes if it changed.
    pub status: SksStatus,
    /// The other writes, in order.
    pub writes: Vec<Write>,
    /// The error that ended the pass early.
    pub fault: Option<Fault>,
}

pub fn reconcile(seen: &Seen<'_>, now: Moment) -> Outcome {
    let before = &seen.sks.status;
    let generation = seen.sks.meta.generation;
    let mut step = Step { seen, now, status: before.clone(), writes: Vec::new() };
    step.status.conditions.begin(before.observed_generation != generation, now);
    let fault = step.run().err();
    let Step { mut status, writes, .. } = step;
    status.conditions.settle(&before.conditions, now);
    status.observed_generation = generation;
    Outcome { status, writes, fault }
}

struct Step<'a> {
    seen: &'a Seen<'a>,
    now: Moment,
    status: SksStatus,
    writes: Vec<Write>,
}

impl Step<'_> {
    fn run(&mut self) -> Result<(), Fault> {
        self.private_service()?;
        self.public_service()?;
        self.public_endpoints()
    }

    fn name(&self) -> &str {
        &self.seen.sks.meta.name
    }

    fn private_service(&mut self) -> Result<(), Fault> {
        let name = private_service(self.name());
        let wanted = ServiceSpec::private(self.seen.selector, self.seen.sks.spec.protocol);
        match self.seen.private_service {
            None => {
                self.not_ready("CreatingPrivateService");
                self.writes.push(Write::CreateService(name.clone(), wanted));
            }
            Some(existing) if !existing.owned => return Err(self.not_owned(SERVICE, &name)),
            Some(existing) if existing.is != wanted => {
                self.not_ready("UpdatingPrivateService");
                self.writes.push(Write::UpdateService(name.clone(), wanted));
            }
            Some(_) => {}
        }
        self.status.private_service_name = name;
        Ok(())
    }

    fn public_service(&mut self) -> Result<(), Fault> {
        let name = self.name().to_owned();
        let wanted = ServiceSpec::public(self.seen.sks.spec.protocol);
        match self.seen.public_service {
            None => {
                self.not_ready("CreatingPublicService");
                self.writes.push(Write::CreateService(name.clone(), wanted));
            }
            Some(existing) if !existing.owned => return Err(self.not_owned(SERVICE, &name)),
            Some(existing) if existing.is != wanted => self.writes.push(Write::UpdateService(name.clone(), wanted)),
            Some(_) => {}
        }
        self.status.service_name = name;
        Ok(())
    }

    fn public_endpoints(&mut self) -> Result<(), Fault> {
        let missing = |whose, name: &str| Fault::NoEndpoints { whose, name: name.to_owned() };
        let activators = self.seen.activator_endpoints.ok_or_else(|| missing("activator service", ACTIVATORS))?;
        let pods = self.seen.private_endpoints;
        let pods = pods.ok_or_else(|| missing("private K8s Service", &self.status.private_service_name))?;

        let name = self.name().to_owned();
        let spec = &self.seen.sks.spec;
        let ready_pods = ready_addresses(pods);
        let source = endpoints::source(spec.path, ready_pods, ready_addresses(activators));
        let wanted = endpoints::public(&name, spec, source, pods, activators);
        match self.seen.public_endpoints {
            None => {
                self.not_ready("CreatingPublicEndpoints");
                self.writes.push(Write::CreateEndpoints(name, wanted));
            }
            Some(existing) if !existing.owned => return Err(self.not_owned(ENDPOINTS, &name)),
            Some(existing) if existing.is != wanted => self.writes.push(Write::UpdateEndpoints(name, wanted)),
            Some(_) => {}
        }
        if ready_pods > 0 {
            self.status.conditions.mark_true(ENDPOINTS_POPULATED, self.now);
        } else {
            self.not_ready("NoHealthyBackends");
        }
        let through_activators = ready_pods == 0 || spec.path == Path::Activator;
        self.mark_activators(through_activators);
        Ok(())
    }

    /// As in Knative, the message is the same whether the condition is true or false.
    fn mark_activators(&mut self, through: bool) {
        let message = "Revision is backed by Activator";
        let kind = ACTIVATOR_ENDPOINTS_POPULATED;
        self.status.conditions.tell(kind, through, ACTIVATOR_ENDPOINTS_POPULATED, message, self.now);
    }

    fn not_ready(&mut self, reason: &str) {
        let message = "K8s Service is not ready";
        self.status.conditions.mark_unknown(ENDPOINTS_POPULATED, reason, message, self.now);
    }

    fn not_owned(&mut self, kind: Kind, name: &str) -> Fault {
        let message = format!("Resource {name} of type {} is not owned by SKS", kind.name);
        self.status.conditions.mark_false(ENDPOINTS_POPULATED, "NotOwned", &message, self.now);
        Fault::NotOwned { sks: self.name().to_owned(), kind: kind.name, name: name.to_owned() }
    }
}

impl Write {
    /// What is to be sent: an object to make, or a merge patch.
    pub fn body(&self, sks: &ServerlessService) -> Value {
        let object = |kind, name: &str, body, value| {
            let private = name != sks.meta.name;
            let labels = [
                ("networking.internal.knative.dev/serverlessservice", sks.meta.name.as_str()),
                ("networking.internal.knative.dev/serviceType", if private { "Private" } else { "Public" }),
            ];
            let owner_kind = SERVERLESS_SERVICE;
            Child { kind, name, owner_kind, owner: &sks.meta, labels: &labels, without: None }.json(body, value)
        };
        match self {
            Write::CreateService(name, spec) => object(SERVICE, name, "spec", spec.json()),
            Write::UpdateService(_, spec) => serde_json::json!({ "spec": spec.json() }),
            Write::CreateEndpoints(name, subsets) => object(ENDPOINTS, name, "subsets", subsets_json(subsets)),
            Write::UpdateEndpoints(_, subsets) => serde_json::json!({ "subsets": subsets_json(subsets) }),
        }
    }
}
