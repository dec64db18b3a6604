//! From a Revision and its Endpoints to a revision's view. No I/O.

use super::objects::{Announced, PrivateService, RevisionEndpoints, RevisionInfo};
use model::moment::Moment;
use model::revision::ScaleSpec;
use model::service::{Network, Pod, PodName, PodState, ServiceSpec, ServiceView};
use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

/// The activator does not read how long a state has lasted, and a constant keeps equal views equal.
const SINCE: Moment = Moment::from_unix_nanos(0);

/// What a view is made from.
pub(super) struct Inputs<'a> {
    pub(super) revision: &'a RevisionInfo,
    pub(super) private: Option<&'a RevisionEndpoints>,
    pub(super) public: Option<&'a RevisionEndpoints>,
    pub(super) service: Option<&'a PrivateService>,
    pub(super) announced: Option<&'a Announced>,
    pub(super) internal_tls: bool,
    /// This activator's address.
    pub(super) own: IpAddr,
    /// The replicas of our ingress, if it is installed.
    pub(super) ingress: Option<&'a BTreeSet<IpAddr>>,
}

impl Inputs<'_> {
    pub(super) fn view(&self) -> ServiceView {
        let port = if self.internal_tls { "https" } else { self.revision.port };
        let private_service = self.service.and_then(|service| service.address.zip(service.ports.get(port)));
        let network = Network {
            private_service: private_service.map(SocketAddr::from),
            activators: self.activators().iter().map(|address| address.to_string().into()).collect(),
            trust_probe: self.revision.sidecar_knows_readiness,
            barred: None,
        };
        ServiceView { pods: self.pods(port), network, ..ServiceView::new(Arc::new(spec(self.revision)), SINCE) }
    }

    fn pods(&self, port: &str) -> Vec<Pod> {
        let pod = |name: &PodName, address: (IpAddr, u16), ready| {
            let state = if ready { PodState::Ready } else { PodState::Starting };
            Pod::new(name.clone(), address.into(), state, SINCE)
        };
        let mut pods = Vec::new();
        for subset in self.private.iter().flat_map(|endpoints| &endpoints.subsets) {
            let Some(port) = subset.ports.get(port) else { continue };
            pods.extend(subset.pods.iter().map(|(name, ip, ready)| pod(name, (*ip, port), *ready)));
        }
        let sidecar_port = match port {
            "https" => 8112,
            "http2" => 8013,
            _ => 8012,
        };
        // An announced pod counts as starting, so it gets requests only after it has passed a probe.
        for (name, (ip, _)) in self.announced.into_iter().flatten() {
            if !pods.iter().any(|listed| listed.name == *name || listed.address.ip() == *ip) {
                pods.push(pod(name, (*ip, sidecar_port), false));
            }
        }
        pods
    }

    /// Those who divide the pods among themselves. Our ingress sends requests through every
    /// replica, also through those that the public Endpoints leave out.
    fn activators(&self) -> BTreeSet<IpAddr> {
        let subsets = self.public.iter().flat_map(|endpoints| &endpoints.subsets);
        let pods =
            subsets.filter(|subset| subset.ports.get(self.revision.port).is_some()).flat_map(|subset| &subset.pods);
        let listed: BTreeSet<IpAddr> = pods.filter(|(.., ready)| *ready).map(|(_, ip, _)| *ip).collect();
        match self.ingress {
            Some(replicas) if !listed.contains(&self.own) => replicas.clone(),
            _ => listed,
        }
    }
}

/// Scaling is the autoscaler's matter. Only the target is read, to tell when a burst is worth an early report.
fn spec(revision: &RevisionInfo) -> ServiceSpec {
    let limit = Some(f64::from(revision.container_concurrency)).filter(|limit| *limit > 0.0);
    ServiceSpec {
        configuration: revision.configuration.clone(),
        container_concurrency: revision.container_concurrency,
        timeouts: revision.timeouts,
        scale: ScaleSpec { target: limit.unwrap_or(ScaleSpec::KNATIVE.target), ..ScaleSpec::KNATIVE },
        ..ServiceSpec::named(&revision.service)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kube_api::cache::Entry;
    use kube_api::name::Name;
    use serde_json::{Value, json};

    /// The objects of a revision that Knative's own programs ran.
    struct Recorded(RevisionInfo, RevisionEndpoints, RevisionEndpoints, PrivateService);

    fn entry<T: Entry>(object: &Value) -> T {
        T::new(Name::new("rec", ""), serde_json::from_value(object.clone()).unwrap(), None)
    }

    impl Recorded {
        fn read(step: &str) -> Recorded {
            let path =
                format!("{}/../../../tests/vectors/knative-cluster/objects/{step}.json", env!("CARGO_MANIFEST_DIR"));
            let all: Vec<Value> = serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap();
            let find = |kind: &str, role: Value| {
                let label = |object: &Value| {
                    object["metadata"]["labels"]["networking.internal.knative.dev/serviceType"] == role
                };
                all.iter().find(|object| object["kind"] == kind && label(object)).unwrap()
            };
            let [private, public] = ["Private", "Public"].map(|role| entry(find("Endpoints", json!(role))));
            Recorded(entry(find("Revision", Value::Null)), private, public, entry(find("Service", json!("Private"))))
        }

        fn inputs(&self) -> Inputs<'_> {
            let Recorded(revision, private, public, service) = self;
            let private = Some(private);
            let public = Some(public);
            let service = Some(service);
            let own = [10, 244, 0, 35].into();
            Inputs { revision, private, public, service, announced: None, internal_tls: false, own, ingress: None }
        }
    }

    fn addresses(view: &ServiceView) -> Vec<String> {
        view.pods.iter().map(|pod| pod.address).chain(view.network.private_service).map(|at| at.to_string()).collect()
    }

    #[test]
    fn the_port_follows_the_protocol_and_internal_tls() {
        let plain = Recorded::read("plain.1-ready");
        assert_eq!(addresses(&plain.inputs().view()), ["10.244.0.36:8012", "10.96.147.102:80"]);
        let encrypted = Inputs { internal_tls: true, ..plain.inputs() }.view();
        assert_eq!(addresses(&encrypted), ["10.244.0.36:8112", "10.96.147.102:443"]);
        assert_eq!(Recorded::read("h2c.1-ready").inputs().view().pods[0].address.port(), 8013);
        assert_eq!(Recorded::read("hard.1-ready").inputs().view().spec.container_concurrency, 1);
    }

    #[test]
    fn an_announced_pod_is_added_unless_it_is_listed() {
        let at = |last: u8| (IpAddr::from([10, 244, 0, last]), std::time::Instant::now());
        let announced = Announced::from([("new".into(), at(99)), ("same-address".into(), at(36))]);
        let pods = Inputs { announced: Some(&announced), ..Recorded::read("plain.1-ready").inputs() }.view().pods;
        assert_eq!(Vec::from_iter(pods.iter().map(|pod| pod.state)), [PodState::Ready, PodState::Starting]);
        assert_eq!(pods[1].address.to_string(), "10.244.0.99:8012");
    }

    #[test]
    fn ingress_replicas_divide_the_pods_when_knative_has_left_this_one_out() {
        let replicas = BTreeSet::from([[10, 244, 0, 35].into(), [10, 244, 0, 2].into()]);
        let count = |step| Inputs { ingress: Some(&replicas), ..Recorded::read(step).inputs() }.activators().len();
        assert_eq!([count("plain.1-ready"), count("serve.1-serve")], [1, 2]);
    }

    #[test]
    fn probes_that_only_the_kubelet_runs_make_ours_insufficient() {
        let knows =
            |containers| entry::<RevisionInfo>(&json!({"spec": {"containers": containers}})).sidecar_knows_readiness;
        assert!(knows(json!([{"readinessProbe": {"tcpSocket": {}}}])));
        assert!(!knows(json!([{"readinessProbe": {"exec": {}}}])));
        assert!(!knows(json!([{"ports": [{}]}, {"startupProbe": {}}])));
    }
}
