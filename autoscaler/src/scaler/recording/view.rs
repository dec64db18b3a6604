//! The recorded form of the platform's view of a revision. It has only the fields that decisions read, and after the
//! first view only their changes.

use super::number::{Number, nanos};
use model::doze::Doze;
use model::moment::Moment;
use model::revision::{Aggregation, Bounds, Metric, ScaleSpec, WindowSpec};
use model::service::{Path, Pod, PodState, ServiceSpec, ServiceView};
use serde::{Deserialize, Serialize};
use std::collections::{HashMap, HashSet};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

/// A change to a view. Absent fields are unchanged.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct View {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    spec: Option<Spec>,
    /// Removed pods.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    gone: Vec<Arc<str>>,
    /// Changed pods, and new ones in order of creation.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pods: Vec<RecordedPod>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    path: Option<RecordedPath>,
}

/// The recorded form of [`ServiceSpec`], which explains the fields.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Spec {
    service: Arc<str>,
    configuration: Arc<str>,
    container_concurrency: u32,
    metric: Measure,
    target: Number,
    total: Number,
    target_burst_capacity: Number,
    activator_capacity: Number,
    panic_threshold: Number,
    stable_window: Nanos,
    max_scale_up_rate: Number,
    max_scale_down_rate: Number,
    scale_down_delay: Nanos,
    initial_scale: i32,
    activation_scale: i32,
    reachable: bool,
    /// The `stable` and the `panic` of [`WindowSpec`]. `stable_window` above belongs to [`ScaleSpec`].
    windows: (Nanos, Nanos),
    /// Whether the windows' averages are weighted exponentially.
    weighted: bool,
    min_scale: i32,
    max_scale: i32,
    scale_to_zero: bool,
    grace: Nanos,
    retention: Nanos,
    progress_deadline: Nanos,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    doze: Option<Nanos>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    wait_limit: Option<Nanos>,
    /// In recordings of release 0.4.0, this is set for every service with neither a limit nor a target.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    learns_capacity: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(transparent)]
struct Nanos(u64);

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Measure {
    Concurrency,
    Rps,
}

/// The recorded form of [`Pod`]. Times are Unix nanoseconds.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct RecordedPod {
    name: Arc<str>,
    #[serde(rename = "phase")]
    state: Phase,
    since: i64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    start_took: Option<Nanos>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    dozing_since: Option<i64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Phase {
    Starting,
    Ready,
    Terminating,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct RecordedPath {
    direct: bool,
    since: i64,
}

impl View {
    /// Records a view without reference to an earlier one.
    pub(crate) fn whole(view: &ServiceView) -> View {
        View {
            spec: Some(Spec::of(&view.spec)),
            gone: Vec::new(),
            pods: view.pods.iter().map(RecordedPod::of).collect(),
            path: Some(RecordedPath::of(view)),
        }
    }

    /// Records how `new` differs from `old`.
    pub(crate) fn change(old: &ServiceView, new: &ServiceView) -> View {
        let spec = Spec::of(&new.spec);
        let path = RecordedPath::of(new);
        let (gone, pods) = pods_changed(old, new);
        View {
            spec: (spec != Spec::of(&old.spec)).then_some(spec),
            gone,
            pods,
            path: (path != RecordedPath::of(old)).then_some(path),
        }
    }

    /// Returns `old` with the change applied.
    pub(crate) fn after(self, old: &ServiceView) -> ServiceView {
        let mut view = ServiceView { pods: self.pods_after(&old.pods), ..old.clone() };
        if let Some(spec) = self.spec {
            view.spec = Arc::new(spec.spec());
        }
        if let Some(path) = self.path {
            path.put_into(&mut view);
        }
        view
    }

    /// Builds the view that [`View::whole`] has recorded. Fails if `spec` or `path` is missing.
    pub(crate) fn view(self) -> Result<ServiceView, String> {
        let pods = self.pods_after(&[]);
        let spec = self.spec.ok_or("`spec` is missing in `view`")?;
        let path = self.path.ok_or("`path` is missing in `view`")?;
        let mut view = ServiceView { pods, ..ServiceView::new(Arc::new(spec.spec()), Moment::default()) };
        path.put_into(&mut view);
        Ok(view)
    }

    fn pods_after(&self, old: &[Pod]) -> Vec<Pod> {
        let gone: HashSet<&Arc<str>> = self.gone.iter().collect();
        let mut pods: Vec<Pod> = old.iter().filter(|pod| !gone.contains(&pod.name)).cloned().collect();
        let indexes: HashMap<_, _> = pods.iter().enumerate().map(|(index, pod)| (pod.name.clone(), index)).collect();
        for pod in self.pods.iter().map(RecordedPod::pod) {
            match indexes.get(&pod.name) {
                Some(&index) => pods[index] = pod,
                None => pods.push(pod),
            }
        }
        pods
    }
}

/// Returns the names of the removed pods, and the pods that are new or have changed.
///
/// A replay keeps the remaining pods in their order, and appends the new ones. If that would not give the order of
/// `new`, all pods are recorded as removed and added again.
fn pods_changed(old: &ServiceView, new: &ServiceView) -> (Vec<Arc<str>>, Vec<RecordedPod>) {
    let new_names: HashSet<&Arc<str>> = names(&new.pods).collect();
    let (remaining, removed): (Vec<_>, Vec<_>) = names(&old.pods).partition(|name| new_names.contains(name));
    let keeps_order = names(&new.pods).take(remaining.len()).eq(remaining);
    if !keeps_order {
        return (names(&old.pods).cloned().collect(), new.pods.iter().map(RecordedPod::of).collect());
    }
    let old_pods: HashMap<_, _> = old.pods.iter().map(|pod| (&pod.name, RecordedPod::of(pod))).collect();
    let changed = new.pods.iter().map(RecordedPod::of).filter(|pod| old_pods.get(&pod.name) != Some(pod));
    (removed.into_iter().cloned().collect(), changed.collect())
}

fn names(pods: &[Pod]) -> impl Iterator<Item = &Arc<str>> {
    pods.iter().map(|pod| &pod.name)
}

impl Spec {
    fn of(spec: &ServiceSpec) -> Spec {
        let ServiceSpec { service, configuration, container_concurrency, scale, windows, bounds, .. } = spec;
        Spec {
            service: service.clone(),
            configuration: configuration.clone(),
            container_concurrency: *container_concurrency,
            metric: match scale.metric {
                Metric::Concurrency => Measure::Concurrency,
                Metric::Rps => Measure::Rps,
            },
            target: Number(scale.target),
            total: Number(scale.total),
            target_burst_capacity: Number(scale.target_burst_capacity),
            activator_capacity: Number(scale.activator_capacity),
            panic_threshold: Number(scale.panic_threshold),
            stable_window: scale.stable_window.into(),
            max_scale_up_rate: Number(scale.max_scale_up_rate),
            max_scale_down_rate: Number(scale.max_scale_down_rate),
            scale_down_delay: scale.scale_down_delay.into(),
            initial_scale: scale.initial_scale,
            activation_scale: scale.activation_scale,
            reachable: scale.reachable,
            windows: (windows.stable.into(), windows.panic.into()),
            weighted: windows.aggregation == Aggregation::WeightedExponential,
            min_scale: bounds.min_scale,
            max_scale: bounds.max_scale,
            scale_to_zero: bounds.scale_to_zero,
            grace: bounds.grace.into(),
            retention: bounds.retention.into(),
            progress_deadline: bounds.progress_deadline.into(),
            doze: if spec.doze.is_zero() { None } else { Some(spec.doze.into()) },
            wait_limit: spec.wait_limit.map(Nanos::from),
            learns_capacity: spec.learns_capacity,
        }
    }

    fn spec(self) -> ServiceSpec {
        let (stable_length, panic_length) = self.windows;
        ServiceSpec {
            service: self.service,
            configuration: self.configuration,
            container_concurrency: self.container_concurrency,
            scale: ScaleSpec {
                metric: match self.metric {
                    Measure::Concurrency => Metric::Concurrency,
                    Measure::Rps => Metric::Rps,
                },
                target: self.target.get(),
                total: self.total.get(),
                target_burst_capacity: self.target_burst_capacity.get(),
                activator_capacity: self.activator_capacity.get(),
                panic_threshold: self.panic_threshold.get(),
                stable_window: self.stable_window.into(),
                max_scale_up_rate: self.max_scale_up_rate.get(),
                max_scale_down_rate: self.max_scale_down_rate.get(),
                scale_down_delay: self.scale_down_delay.into(),
                initial_scale: self.initial_scale,
                activation_scale: self.activation_scale,
                reachable: self.reachable,
            },
            windows: WindowSpec {
                stable: stable_length.into(),
                panic: panic_length.into(),
                aggregation: if self.weighted { Aggregation::WeightedExponential } else { Aggregation::Linear },
            },
            bounds: Bounds {
                min_scale: self.min_scale,
                max_scale: self.max_scale,
                scale_to_zero: self.scale_to_zero,
                grace: self.grace.into(),
                retention: self.retention.into(),
                progress_deadline: self.progress_deadline.into(),
            },
            doze: self.doze.map(Duration::from).unwrap_or_default(),
            wait_limit: self.wait_limit.map(Duration::from),
            learns_capacity: self.learns_capacity,
            // No decision reads the other settings.
            ..ServiceSpec::named("")
        }
    }
}

impl From<Duration> for Nanos {
    fn from(span: Duration) -> Nanos {
        Nanos(nanos(span))
    }
}

impl From<Nanos> for Duration {
    fn from(Nanos(nanos): Nanos) -> Duration {
        Duration::from_nanos(nanos)
    }
}

impl RecordedPod {
    fn of(pod: &Pod) -> RecordedPod {
        RecordedPod {
            name: pod.name.clone(),
            state: match pod.state {
                PodState::Starting => Phase::Starting,
                PodState::Ready => Phase::Ready,
                PodState::Terminating => Phase::Terminating,
            },
            since: pod.since.unix_nanos(),
            start_took: pod.start_took.map(Nanos::from),
            dozing_since: pod.doze.as_ref().map(|doze| doze.since.unix_nanos()),
        }
    }

    fn pod(&self) -> Pod {
        let state = match self.state {
            Phase::Starting => PodState::Starting,
            Phase::Ready => PodState::Ready,
            Phase::Terminating => PodState::Terminating,
        };
        // A recording holds no addresses.
        let address = SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0));
        let pod = Pod::new(self.name.clone(), address, state, Moment::from_unix_nanos(self.since));
        let doze = self.dozing_since.map(|since| Doze { since: Moment::from_unix_nanos(since), ..Doze::default() });
        Pod { start_took: self.start_took.map(Duration::from), doze: doze.map(Arc::new), ..pod }
    }
}

impl RecordedPath {
    fn of(view: &ServiceView) -> RecordedPath {
        RecordedPath { direct: view.path == Path::Direct, since: view.path_since.unix_nanos() }
    }

    fn put_into(self, view: &mut ServiceView) {
        view.path = if self.direct { Path::Direct } else { Path::Activator };
        view.path_since = Moment::from_unix_nanos(self.since);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pod(name: &str, phase: PodState) -> Pod {
        RecordedPod { name: name.into(), state: Phase::Ready, since: 5, start_took: None, dozing_since: Some(6) }
            .pod()
            .with(phase)
    }

    trait With {
        fn with(self, phase: PodState) -> Pod;
    }

    impl With for Pod {
        fn with(mut self, phase: PodState) -> Pod {
            self.state = phase;
            self
        }
    }

    fn view(pods: Vec<Pod>) -> ServiceView {
        let second = Nanos(1_000_000_000);
        let spec = Spec {
            service: "shop".into(),
            configuration: "shop".into(),
            container_concurrency: 10,
            metric: Measure::Rps,
            target: Number(7.0),
            total: Number(10.0),
            target_burst_capacity: Number(-1.0),
            activator_capacity: Number(100.0),
            panic_threshold: Number(f64::NAN),
            stable_window: second,
            max_scale_up_rate: Number(f64::INFINITY),
            max_scale_down_rate: Number(2.0),
            scale_down_delay: Nanos(0),
            initial_scale: -1,
            activation_scale: 3,
            reachable: false,
            windows: (second, second),
            weighted: true,
            min_scale: 1,
            max_scale: 2,
            scale_to_zero: false,
            grace: second,
            retention: Nanos(u64::MAX),
            progress_deadline: second,
            doze: Some(second),
            wait_limit: Some(second),
            learns_capacity: false,
        };
        let path = Some(RecordedPath { direct: true, since: 7 });
        let mut view = View { spec: Some(spec), path, ..View::default() }.view().unwrap();
        view.pods = pods;
        view
    }

    fn read(change: &View) -> View {
        serde_json::from_str(&serde_json::to_string(change).unwrap()).unwrap()
    }

    #[test]
    fn every_change_leads_from_the_old_view_to_the_new_one() {
        use PodState::{Ready, Starting, Terminating};
        let lists: [&[(&str, PodState)]; 7] = [
            &[],
            &[("a", Starting)],
            &[("a", Ready), ("b", Starting)],
            &[("b", Ready), ("a", Ready)],
            &[("b", Terminating), ("c", Starting), ("a", Ready)],
            &[("c", Ready)],
            &[("d", Starting), ("c", Ready)],
        ];
        let views = lists.map(|list| view(list.iter().map(|(name, phase)| pod(name, *phase)).collect()));
        for old in &views {
            assert_eq!(View::whole(&read(&View::whole(old)).view().unwrap()), View::whole(old));
            for new in &views {
                let change = View::change(old, new);
                assert_eq!(read(&change).after(old).pods, new.pods);
                assert!(change.spec.is_none() && change.path.is_none());
            }
        }
        let mut other = views[2].clone();
        other.path = Path::Activator;
        assert_eq!(View::change(&views[2], &other).pods, []);
        assert_eq!(View::whole(&View::change(&views[2], &other).after(&views[2])), View::whole(&other));
        assert!(View::change(&views[1], &views[1]).view().unwrap_err().contains("spec"));
    }
}
