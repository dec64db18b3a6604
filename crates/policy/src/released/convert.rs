//! Converts between the released types and the current model.

use super::types::{Frontend, Frontends, Order, Pod, PodPhase, RevisionSpec, RevisionView, Snapshot};
use model::revision::{RevisionId, Timeouts};
use model::service::{self as current, OwnPort, PodState, ServiceSpec, ServiceView};
use std::collections::BTreeMap;
use std::sync::Arc;

impl From<&RevisionSpec> for ServiceSpec {
    fn from(spec: &RevisionSpec) -> ServiceSpec {
        let RevisionSpec { service, configuration, container_concurrency, timeouts, scale, windows, bounds } =
            spec.clone();
        // The released type always states its target.
        let defaults = ServiceSpec { has_target: true, ..ServiceSpec::named("") };
        ServiceSpec { service, configuration, container_concurrency, timeouts, scale, windows, bounds, ..defaults }
    }
}

impl From<&ServiceSpec> for RevisionSpec {
    fn from(spec: &ServiceSpec) -> RevisionSpec {
        let ServiceSpec { service, configuration, container_concurrency, timeouts, scale, windows, bounds, .. } =
            spec.clone();
        // The released type has no progress timeout, and its idle timeout is the closest match.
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
        let phase = if pod.takes_requests() {
            PodPhase::Ready
        } else if pod.is_leaving() {
            PodPhase::Terminating
        } else {
            PodPhase::Starting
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
            silent_pod: None,
        }
    }
}

impl From<current::Order> for Order {
    fn from(current::Order { revision, wanted, path, reason, go_first, .. }: current::Order) -> Order {
        Order { revision, wanted, path, reason, go_first }
    }
}

/// Wraps `new` in an `Arc`, or reuses `old` if their values are equal, because readers compare specs by pointer.
fn reuse_if_equal<T: PartialEq>(new: T, old: Option<&Arc<T>>) -> Arc<T> {
    match old {
        Some(old) if **old == new => old.clone(),
        _ => Arc::new(new),
    }
}

fn import_pod(pod: &Pod, frontend: Option<&Frontend>) -> current::Pod {
    let has_sidecar = frontend.map(|frontend| !frontend.without_sidecar.contains(&pod.name));
    current::Pod { has_sidecar, ..pod.into() }
}

/// Converts a released view to the current model. `old` is the result of the revision's previous conversion.
fn import_view(view: &RevisionView, frontend: Option<&Frontend>, old: Option<&ServiceView>) -> ServiceView {
    let wait_limit = frontend.map(|frontend| frontend.wait_limit);
    let protocol = frontend.and_then(|frontend| frontend.protocol);
    let RevisionView { spec, pods, path, path_since, trouble, without_room, network } = view.clone();
    let spec = ServiceSpec { wait_limit, protocol, ..ServiceSpec::from(&*spec) };
    ServiceView {
        spec: reuse_if_equal(spec, old.map(|old| &old.spec)),
        pods: pods.iter().map(|pod| import_pod(pod, frontend)).collect(),
        path,
        path_since,
        start_failure: trouble,
        over_limit: without_room,
        network,
        port: frontend.map(|frontend| OwnPort { uid: frontend.uid.clone(), number: frontend.port }),
        additional_ports: Vec::new(),
        passes_forwarded_for: false,
        paused: false,
        needs: Arc::default(),
        is_kept_awake: false,
        held_by: None,
        profile: Default::default(),
    }
}

/// Converts a current view to the released type. `old` is the result of the revision's previous conversion.
fn export_view(view: &ServiceView, old: Option<&RevisionView>) -> RevisionView {
    let ServiceView { spec, pods, path, path_since, start_failure: trouble, over_limit, network, .. } = view.clone();
    let spec = reuse_if_equal(RevisionSpec::from(&*spec), old.map(|old| &old.spec));
    let pods = pods.iter().map(Pod::from).collect();
    RevisionView { spec, pods, path, path_since, trouble, without_room: over_limit, network }
}

/// Returns the revisions' own ports in their released form.
pub fn frontends(snapshot: &current::Snapshot) -> Frontends {
    let mut frontends = Frontends::new();
    for (id, view) in &snapshot.revisions {
        if let Some(frontend) = export_frontend(view) {
            frontends.insert(id.clone(), Arc::new(frontend));
        }
    }
    frontends
}

fn export_frontend(view: &ServiceView) -> Option<Frontend> {
    let OwnPort { uid, number: port } = view.port.clone()?;
    let wait_limit = view.spec.wait_limit?;
    let bare_pods = view.pods.iter().filter(|pod| pod.has_sidecar == Some(false) && !pod.is_leaving());
    let without_sidecar = bare_pods.map(|pod| pod.name.clone()).collect();
    Some(Frontend { uid, port, wait_limit, protocol: view.spec.protocol, without_sidecar })
}

/// Converts a series of snapshots. If a view keeps its `Arc` from one input to the next, so does the converted view.
#[derive(Debug, Default)]
pub struct Converter {
    /// The views of the last snapshot, as released types.
    released: Views<RevisionView>,
    /// The same views in the current model.
    current: Views<ServiceView>,
}

type Views<T> = BTreeMap<RevisionId, Arc<T>>;

impl Converter {
    /// Converts a released snapshot to the current model.
    pub fn import(&mut self, snapshot: &Snapshot, frontends: &Frontends) -> current::Snapshot {
        let revisions = convert_changed(&snapshot.revisions, &mut self.released, &mut self.current, |id, view, old| {
            import_view(view, frontends.get(id).map(Arc::as_ref), old)
        });
        current::Snapshot { version: snapshot.version, revisions, routes: snapshot.routes.clone() }
    }

    /// Converts a current snapshot to the released type.
    pub fn export(&mut self, snapshot: &current::Snapshot) -> Snapshot {
        let revisions = convert_changed(&snapshot.revisions, &mut self.current, &mut self.released, |_, view, old| {
            export_view(view, old)
        });
        Snapshot { version: snapshot.version, revisions, routes: snapshot.routes.clone() }
    }
}

/// Converts the views that differ from `last_input`, and takes the others from `last_output`. Updates both maps for
/// the next call. `convert` also gets the revision's last converted view, if there is one.
fn convert_changed<A, B>(
    input: &Views<A>,
    last_input: &mut Views<A>,
    last_output: &mut Views<B>,
    convert: impl Fn(&RevisionId, &A, Option<&B>) -> B,
) -> Views<B> {
    let mut output = Views::new();
    for (id, view) in input {
        let converted = match (last_input.get(id), last_output.get(id)) {
            (Some(last_view), Some(last_converted)) if Arc::ptr_eq(last_view, view) => last_converted.clone(),
            (Some(_), Some(last_converted)) => Arc::new(convert(id, view, Some(last_converted))),
            _ => Arc::new(convert(id, view, None)),
        };
        output.insert(id.clone(), converted);
    }
    *last_output = output.clone();
    *last_input = input.clone();
    output
}
