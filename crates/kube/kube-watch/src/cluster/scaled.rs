//! A ScaledService, parsed once per change.

use super::pod::PodInfo;
use super::pod_filter::PodFilter;
use super::reserved;
use crate::view::{self, Stall};
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use kube_api::cache::{Entry, Key};
use kube_api::name::Name;
use kube_api::names::{AWAKE_UNTIL_ANNOTATION, PROFILE_ANNOTATION};
use kube_api::resource::condition::{Condition, ConditionType, Failure, Reason};
use kube_api::resource::record::{Meant, Record};
use kube_api::resource::spec::{AppAddress, SHARED_CLAIM, ScaledService, ServiceRef, Spec, TargetRef};
use kube_api::resource::status::{CURRENT_DEFAULTS, Route, Status};
use kube_api::resource::{Invalid, Labels, Pause, Settings};
use model::profile::Profile;
use model::service::ServiceSpec;
use std::sync::Arc;

#[derive(Clone, Debug, PartialEq)]
pub struct Scaled {
    pub name: Name,
    pub uid: Arc<str>,
    pub deleting: bool,
    /// By which others select it in their needs.
    pub(crate) labels: Labels,
    /// As its owner means it: see [`Meant`].
    pub spec: Spec,
    pub record: Record,
    pub awaits_migration: bool,
    /// `spec.service`, and then `spec.additionalPorts`.
    pub wanted_ports: Vec<ServiceRef>,
    pub settings: Settings,
    pub pause: Option<Pause>,
    pub(crate) awake_until: Option<Timestamp>,
    pub generation: i64,
    /// Without the conditions, the counts and the last decision, whose changes concern no reader of this cache.
    pub status: Status,
    /// The `Active` condition, if it names a failure that the pods themselves do not show.
    pub(crate) failure: Option<Condition>,
    /// The message of [`Reason::LastStartFailed`].
    pub(crate) failed_start: Option<String>,
    /// Why it stays awake, and how to let it sleep.
    pub(crate) why_awake: Option<String>,
    /// It may doze, and its workload has replicas. A pod that is missing is then about to be replaced.
    pub(crate) keeps_a_pod: bool,
    pub profile: Profile,
    pub ignored_annotations: Vec<String>,
    /// Finds the pods of the bound workload.
    pub(super) pods: Option<PodFilter>,
}

impl Entry for Scaled {
    type Object = ScaledService;

    fn new(name: Name, object: ScaledService, _: Option<&Scaled>) -> Scaled {
        let deleting = object.metadata.deletion_timestamp.is_some();
        let profile = object.annotations().get(PROFILE_ANNOTATION).map(|text| Profile::parse(text));
        let ignored_annotations = Spec::ignored_annotations(object.annotations());
        let pause = object.spec.pause(object.annotations());
        let awake_until = awake_until(object.annotations());
        let Meant { spec, record, awaits_migration } = Meant::of(&object);
        let mut status = object.status.unwrap_or_default().for_object(object.metadata.uid.clone());
        status.app_address = Some(AppAddress::Pod);
        if !awaits_migration && status.defaults.replace(CURRENT_DEFAULTS) < Some(CURRENT_DEFAULTS) {
            // The migration has found further members.
            status.members = status.members.map(|members| members.max(record.replicas_of(&spec.scale_target_ref)));
        }
        let compatible = status.awake_for.as_ref().and(status.condition(&ConditionType::Compatible));
        let given_up = status.conditions.iter().find(|condition| condition.reason == Reason::LastStartFailed);
        let mut settings = Settings::new(&spec);
        settings.invalid.extend(pause.clone().err());
        settings.invalid.extend(awake_until.clone().err());
        if status.client_affinity {
            settings.keep_clients_on_their_pods();
        }
        let wants_pods = status.last_decision.as_ref().is_some_and(|decision| decision.desired_replicas > 0);
        let main = object.spec.service.iter();
        let further =
            main.clone().flat_map(|main| object.spec.additional_ports.iter().map(|port| port.service_ref(main)));
        let is_failure = |condition: &Condition| match condition.reason.failure() {
            Some(Failure::HiddenByPods) => true,
            Some(Failure::PodStart) => status.template.as_ref().is_some_and(|template| template.failure.is_some()),
            Some(Failure::Other) | None => false,
        };
        let pods = status.binding.as_ref().map(|binding| PodFilter::new(&name, &binding.target, &binding.selector));
        let mut scaled = Scaled {
            profile: profile.unwrap_or_default(),
            failed_start: given_up.map(|condition| condition.message.clone()),
            why_awake: compatible.map(|condition| condition.message.clone()),
            ignored_annotations,
            keeps_a_pod: wants_pods && !settings.revision.doze.is_zero(),
            name,
            uid: object.metadata.uid.unwrap_or_default().into(),
            deleting,
            labels: object.metadata.labels.unwrap_or_default(),
            generation: object.metadata.generation.unwrap_or_default(),
            // Whoever mistyped an annotation still meant to pause.
            pause: if deleting { None } else { pause.unwrap_or(Some(Pause::Current)) },
            awake_until: awake_until.unwrap_or_default(),
            settings,
            wanted_ports: main.cloned().chain(further).collect(),
            spec,
            record,
            awaits_migration,
            pods,
            failure: status.conditions.into_iter().find(is_failure),
            status: Status {
                conditions: Vec::new(),
                state: String::new(),
                observed_generation: 0,
                ready_replicas: 0,
                last_decision: None,
                ..status
            },
        };
        if scaled.other_ports().next().is_some() {
            // Only the activators see the requests of all ports.
            scaled.settings.revision.scale.target_burst_capacity = -1.0;
        }
        scaled.bound_pods();
        scaled
    }

    fn keys(&self) -> Vec<Key> {
        (self.wanted_ports.iter().map(|wanted| self.service_key(&wanted.name)))
            .chain([self.target_key(&self.spec.scale_target_ref)])
            .chain(self.status.unbound.iter().flat_map(|unbound| &unbound.services).map(|name| self.service_key(name)))
            .chain(self.held_keys())
            .chain(self.pods.as_ref().map(PodFilter::key))
            .chain([Key::namespace(&self.name.namespace)])
            .chain((!self.status.restricted_addresses.is_empty()).then(reserved::restricted_key))
            .chain((!self.spec.needs.is_empty()).then(|| Key::dependants(&self.name.namespace)))
            .collect()
    }
}

fn awake_until(annotations: &Labels) -> Result<Option<Timestamp>, Invalid> {
    let time = annotations.get(AWAKE_UNTIL_ANNOTATION).map(|text| text.trim().parse()).transpose();
    let field = format!("metadata.annotations[{AWAKE_UNTIL_ANNOTATION}]");
    time.map_err(|_| Invalid::new(Reason::InvalidSpec, field, "must be a time such as 2030-01-31T18:00:00Z"))
}

impl Scaled {
    /// Gives the autoscaler the bounds that follow from the workload and from a pause.
    fn bound_pods(&mut self) {
        let members = self.status.members.map(|members| self.spec.scaling.allows_of(members));
        let members = members.and_then(|members| i32::try_from(members).ok());
        let has_fixed_members = self.has_fixed_members();
        let has_one_pod =
            self.status.binding.as_ref().is_some_and(|binding| {
                !binding.target.is_stateful() && self.spec.has_one_pod(binding.original_replicas)
            });
        let ServiceSpec { scale, bounds, .. } = &mut self.settings.revision;
        if let Some(members @ 2..) = members {
            scale.activation_scale = members;
            // The members go all at once. Any lower rate would keep them for ever.
            scale.max_scale_down_rate = f64::from(i32::MAX);
            if bounds.max_scale > 0 {
                bounds.max_scale = bounds.max_scale.max(members);
            }
        }
        if has_fixed_members && let Some(members) = members {
            bounds.max_scale = members.max(bounds.min_scale);
        }
        if has_one_pod {
            bounds.max_scale = 1;
        }
        if let Some(Pause::At(replicas @ 1..)) = self.pause {
            bounds.min_scale = replicas as _;
            bounds.max_scale = replicas as _;
        }
        if self.status.shared_claim.is_some() {
            scale.activation_scale = 1;
            bounds.min_scale = bounds.min_scale.min(1);
            bounds.max_scale = 1;
        }
    }

    /// Whether it is a StatefulSet to which load adds no pods.
    pub fn has_fixed_members(&self) -> bool {
        self.status.binding.as_ref().is_some_and(|binding| self.spec.has_fixed_members(&binding.target))
    }

    /// Such a workload's manifest is likely to say `replicas: 0`.
    pub fn was_adopted_at_zero(&self) -> bool {
        self.status.binding.as_ref().is_some_and(|binding| binding.original_replicas == 0)
    }

    /// See [`Spec::how_to_add_pods`].
    pub fn how_to_add_pods(&self) -> Option<String> {
        let binding = self.status.binding.as_ref()?;
        let replicas = self.status.members.unwrap_or(binding.original_replicas);
        let line = self.spec.how_to_add_pods(&binding.target, replicas)?;
        let claim = self.status.shared_claim.as_ref().map(|claim| {
            format!(", and {} if they can share the claim {claim}", self.spec.acknowledging(SHARED_CLAIM))
        });
        Some(line + &claim.unwrap_or_default())
    }

    /// Why none of these pods is ready, or `None` while one may still become so.
    pub fn stall(&self, pods: &[Arc<PodInfo>], now: Timestamp) -> Option<Stall> {
        let is_sidecar_proven = self.status.sidecar_proven.is_some();
        view::stall(pods, self.settings.revision.bounds.progress_deadline, is_sidecar_proven, now)
    }

    pub fn service_key(&self, service: &str) -> Key {
        Key::service(&self.name.namespace, service)
    }

    pub fn target_key(&self, target: &TargetRef) -> Key {
        Key::workload(&self.name.namespace, &target.kind, &target.name)
    }

    /// The Services, workload and activator ports that it has taken over.
    pub(crate) fn held_keys(&self) -> impl Iterator<Item = Key> {
        let routed = self.routes().flat_map(|route| [self.service_key(&route.service), Key::new(route.activator_port)]);
        self.status.binding.iter().map(|binding| self.target_key(&binding.target)).chain(routed)
    }

    /// Whether it has taken over what the key stands for.
    pub fn holds(&self, key: Key) -> bool {
        self.held_keys().any(|held| held == key)
    }

    /// `None` for a worker, and before the first binding.
    pub fn route(&self) -> Option<&Route> {
        self.status.binding.as_ref()?.route.as_ref()
    }

    /// The main route, and then the additional ones.
    pub fn routes(&self) -> impl Iterator<Item = &Route> {
        self.route().into_iter().flat_map(|main| [main].into_iter().chain(&self.status.additional_routes))
    }

    /// The routes that lead to another port of the app than the main one.
    pub fn other_ports(&self) -> impl Iterator<Item = &Route> {
        self.routes().filter(|route| self.route().is_some_and(|main| main.activator_port != route.activator_port))
    }

    /// Whether the activators connect to the app's own port, also in a pod that has a sidecar.
    pub fn bypasses_sidecar(&self) -> bool {
        self.limits_several_ports() || self.status.sidecar_blocked
    }

    /// Whether the spec asks for a sidecar, and leaves it something to do.
    pub fn wants_sidecar(&self) -> bool {
        self.spec.sidecar && !self.limits_several_ports()
    }

    /// A sidecar serves one port, so the activators must enforce a limit that covers several.
    pub fn limits_several_ports(&self) -> bool {
        self.settings.revision.container_concurrency > 0 && self.other_ports().next().is_some()
    }

    /// Whether it gets only one pod. A new one must then not start beside one that is stopping.
    pub fn runs_once(&self) -> bool {
        self.settings.revision.bounds.max_scale == 1 && !self.spec.is_scaled_by_keda()
    }

    pub fn sleep_announced(&self) -> Option<Timestamp> {
        self.status.sleep_announced.as_ref()?.parse().ok()
    }

    /// Whether the pod is about to be stopped without a drain, and so must get no further request.
    pub(crate) fn stops_undrained(&self, pod: &PodInfo) -> bool {
        // A handover leaves the announcement in place, while it starts further pods.
        let is_announced = self.sleep_announced().is_some_and(|announced| pod.created <= Some(announced));
        is_announced && pod.sidecar.is_none() && !self.deleting
    }

    /// Whether requests are refused because no pod will be started.
    pub fn is_paused_at_zero(&self, pods: &[Arc<PodInfo>]) -> bool {
        match self.pause {
            _ if self.status.stopped => pods.iter().all(|pod| pod.terminating),
            Some(Pause::At(replicas)) if !self.spec.is_scaled_by_keda() => replicas == 0,
            Some(_) => pods.iter().all(|pod| pod.terminating),
            None => false,
        }
    }

    /// Whether the Service's selector picks this pod of the workload.
    pub fn routes_to(&self, pod: &PodInfo) -> bool {
        pod.is_routed_by(self.status.service_selector.as_ref())
    }

    /// The labels that the bound workload's selector fixes.
    pub fn match_labels(&self) -> Labels {
        self.pods.as_ref().map(PodFilter::match_labels).unwrap_or_default()
    }

    /// Whether the pod is one of the bound workload's.
    pub fn owns(&self, pod: &PodInfo) -> bool {
        self.pods.as_ref().is_some_and(|filter| filter.matches(pod))
    }
}
