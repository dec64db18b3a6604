//! Converts between the released types and the current model.

use super::model::{Frontend, Frontends, Order, Pod, PodPhase, RevisionSpec, RevisionView, Snapshot};
use model::revision::{RevisionId, Timeouts};
use model::service::{self as current, OwnPort, PodState, ServiceSpec, ServiceView};
use std::collections::BTreeMap;
use std::sync::Arc;

impl From<&RevisionSpec> for ServiceSpec {
    fn from(spec: &RevisionSpec) -> ServiceSpec {
        let RevisionSpec { service, configuration, container_concurrency, timeouts, scale, windows, bounds } =
            spec.clone();
        // The released type always states its target.
        let rest = ServiceSpec { has_target: true, ..ServiceSpec::named("") };
        ServiceSpec { service, configuration, container_concurrency, timeouts, scale, windows, bounds, ..rest }
    }
}

impl From<&ServiceSpec> for RevisionSpec {
    fn from(spec: &ServiceSpec) -> RevisionSpec {
        let ServiceSpec { service, configuration, container_concurrency, timeouts, scale, windows, bounds, .. } =
            spec.clone();
        let timeouts = Timeouts { idle: timeouts.idle.or(spec.progress_timeout), ..timeouts };
        RevisionSpec { service, configuration, container_concurrency, timeouts, scale, windows, bounds }
    }
}

impl From<&Pod> for current::Pod {
    fn from(pod: &Pod) -> current::Pod {
        let state = match pod.phase {
            PodPhase::Starting => PodState::Starting,
            PodPhase::Ready => PodState::Ready,
            PodPhase::Terminating => PodState::Terminating,
        };
        current::Pod {
            start_took: pod.start_took,
            ..current::Pod::new(pod.name.clone(), pod.address, state, pod.since)
        }
    }
}

impl From<&current::Pod> for Pod {
    fn from(pod: &current::Pod) -> Pod {
        let phase = match pod {
            _ if pod.takes_requests() => PodPhase::Ready,
            _ if pod.is_leaving() => PodPhase::Terminating,
            _ => PodPhase::Starting,
        };
        Pod { name: pod.name.clone(), address: pod.address, phase, since: pod.since, start_took: pod.start_took }
    }
}

impl From<Order> for current::Order {
    fn from(Order { revision, wanted, path, reason, go_first }: Order) -> current::Order {
        current::Order {
            revision,
            wanted,
            for_needs: 0,
            path,
            reason,
            go_first,
            doze: false,
            is_used: false,
            profile: Default::default(),
        }
    }
}

impl From<current::Order> for Order {
    fn from(current::Order { revision, wanted, path, reason, go_first, .. }: current::Order) -> Order {
        Order { revision, wanted, path, reason, go_first }
    }
}

/// Readers compare specs by their `Arc`.
fn shared<T: PartialEq>(new: T, old: Option<&Arc<T>>) -> Arc<T> {
    old.filter(|old| ***old == new).cloned().unwrap_or_else(|| Arc::new(new))
}

fn import(view: &RevisionView, frontend: Option<&Arc<Frontend>>, old: Option<&ServiceView>) -> ServiceView {
    let wait_limit = frontend.map(|it| it.wait_limit);
    let protocol = frontend.and_then(|it| it.protocol);
    let has_sidecar = |pod: &Pod| frontend.map(|it| !it.without_sidecar.contains(&pod.name));
    let RevisionView { spec, pods, path, path_since, trouble, without_room, network } = view.clone();
    ServiceView {
        spec: shared(ServiceSpec { wait_limit, protocol, ..ServiceSpec::from(&*spec) }, old.map(|old| &old.spec)),
        pods: pods.iter().map(|pod| current::Pod { has_sidecar: has_sidecar(pod), ..pod.into() }).collect(),
        path,
        path_since,
        trouble,
        over_limit: without_room,
        network,
        port: frontend.map(|it| OwnPort { uid: it.uid.clone(), number: it.port }),
        additional_ports: Vec::new(),
        paused: false,
        needs: Arc::default(),
        is_kept_awake: false,
        held_by: None,
        profile: Default::default(),
    }
}

fn export(view: &ServiceView, old: Option<&RevisionView>) -> RevisionView {
    let ServiceView { spec, pods, path, path_since, trouble, over_limit, network, .. } = view.clone();
    let spec = shared(RevisionSpec::from(&*spec), old.map(|old| &old.spec));
    let pods = pods.iter().map(Pod::from).collect();
    RevisionView { spec, pods, path, path_since, trouble, without_room: over_limit, network }
}

/// The released form of the revisions' own ports.
pub fn frontends(snapshot: &current::Snapshot) -> Frontends {
    let frontend = |view: &ServiceView| {
        let (OwnPort { uid, number: port }, wait_limit) = view.port.clone().zip(view.spec.wait_limit)?;
        let bare = view.pods.iter().filter(|pod| pod.has_sidecar == Some(false) && !pod.is_leaving());
        let without_sidecar = bare.map(|pod| pod.name.clone()).collect();
        Some(Arc::new(Frontend { uid, port, wait_limit, protocol: view.spec.protocol, without_sidecar }))
    };
    snapshot.revisions.iter().filter_map(|(id, view)| Some((id.clone(), frontend(view)?))).collect()
}

/// Converts a series of snapshots. A view that keeps its `Arc` in the input does so in the output.
#[derive(Debug, Default)]
pub struct Converter {
    released: Views<RevisionView>,
    current: Views<ServiceView>,
}

type Views<T> = BTreeMap<RevisionId, Arc<T>>;

impl Converter {
    pub fn import(&mut self, snapshot: &Snapshot, frontends: &Frontends) -> current::Snapshot {
        let convert =
            |id: &RevisionId, view: &RevisionView, old: Option<&ServiceView>| import(view, frontends.get(id), old);
        let revisions = convert_changed(&snapshot.revisions, &mut self.released, &mut self.current, convert);
        current::Snapshot { version: snapshot.version, revisions, routes: snapshot.routes.clone() }
    }

    pub fn export(&mut self, snapshot: &current::Snapshot) -> Snapshot {
        let revisions =
            convert_changed(&snapshot.revisions, &mut self.current, &mut self.released, |_, it, old| export(it, old));
        Snapshot { version: snapshot.version, revisions, routes: snapshot.routes.clone() }
    }
}

fn convert_changed<A, B>(
    input: &Views<A>,
    last_input: &mut Views<A>,
    last_output: &mut Views<B>,
    convert: impl Fn(&RevisionId, &A, Option<&B>) -> B,
) -> Views<B> {
    let output = input.iter().map(|(id, view)| match last_input.get(id).zip(last_output.get(id)) {
        Some((before, converted)) if Arc::ptr_eq(before, view) => (id.clone(), converted.clone()),
        last => (id.clone(), Arc::new(convert(id, view, last.map(|(_, converted)| &**converted)))),
    });
    *last_output = output.collect();
    *last_input = input.clone();
    last_output.clone()
}
