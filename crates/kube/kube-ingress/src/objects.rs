//! What is kept of the objects that routes refer to.

use crate::annotations::own;
use crate::gateway::api::GrantSpec;
use crate::gateway::unknown::Decoded;
use crate::id::{Id, Kind};
use k8s_openapi::api::core::v1::{Namespace, Secret, Service, ServiceSpec};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::ResourceExt;
use kube_api::annotations::short_annotations;
use kube_api::cache::{Entry, Key};
use kube_api::name::Name;
use kube_api::names::{self, MANAGER_LABEL, SERVICE_LABEL};
use kube_api::resource::spec::PortRef;
use routes::Certificate;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, OnceLock};

#[derive(Debug, PartialEq)]
pub struct ServiceInfo {
    pub name: Name,
    /// Only the TCP ports.
    pub ports: Box<[PortInfo]>,
    pub external_name: Option<Arc<str>>,
    pub(super) prefers_ipv6: bool,
    /// The key of an annotation that asks for guards, which have no effect on a Service.
    pub(super) misplaced_guards: Option<Box<str>>,
    /// Set if the Service leads to the activators' ingress ports.
    pub entrance: Option<Box<Entrance>>,
}

#[derive(Debug, PartialEq)]
pub struct PortInfo {
    pub(super) name: String,
    pub(crate) number: i32,
    pub(super) target: Option<PortRef>,
    pub(super) app_protocol: Option<String>,
}

impl PortInfo {
    /// Returns the `targetPort`, if it is given as a number.
    pub fn target_number(&self) -> Option<u16> {
        match self.target.as_ref()? {
            PortRef::Number(number) => (*number).try_into().ok(),
            PortRef::Name(_) => None,
        }
    }
}

/// The details of `zeroscale-ingress` or of a Gateway's Service.
#[derive(Debug, PartialEq)]
pub struct Entrance {
    pub uid: String,
    pub spec: ServiceSpec,
    /// IP addresses or host names. A load balancer has none until it is provisioned.
    pub addresses: Vec<String>,
    pub deleting: bool,
    is_gateway: bool,
}

impl Entrance {
    fn new(service: Service, is_gateway: bool) -> Entrance {
        let spec = service.spec.unwrap_or_default();
        let addresses = if spec.type_.as_deref() == Some("LoadBalancer") {
            let balancers = service.status.and_then(|status| status.load_balancer?.ingress).unwrap_or_default();
            balancers.into_iter().filter_map(|balancer| balancer.ip.or(balancer.hostname)).collect()
        } else {
            spec.cluster_ips.clone().unwrap_or_default()
        };
        let deleting = service.metadata.deletion_timestamp.is_some();
        Entrance { uid: service.metadata.uid.unwrap_or_default(), spec, addresses, deleting, is_gateway }
    }
}

impl Entry for ServiceInfo {
    type Object = Service;

    fn new(name: Name, service: Service, _: Option<&ServiceInfo>) -> ServiceInfo {
        let is_gateway = service.annotations().contains_key(names::GATEWAY_ANNOTATION);
        let misplaced_guards = own::misplaced(service.annotations()).map(Box::from);
        let is_entrance = is_gateway || *name.name == *names::INGRESS;
        let entrance = is_entrance.then(|| Box::new(Entrance::new(service.clone(), is_gateway)));
        let spec = service.spec.unwrap_or_default();
        let ports = spec.ports.iter().flatten().filter(|port| matches!(port.protocol.as_deref(), None | Some("TCP")));
        let ports = ports.map(|port| PortInfo {
            name: port.name.clone().unwrap_or_default(),
            number: port.port,
            target: port.target_port.as_ref().map(PortRef::from),
            app_protocol: port.app_protocol.clone(),
        });
        let is_external = spec.type_.as_deref() == Some("ExternalName");
        ServiceInfo {
            name,
            ports: ports.collect(),
            external_name: if is_external { spec.external_name.as_deref().map(Arc::from) } else { None },
            prefers_ipv6: spec.ip_families.iter().flatten().next().is_some_and(|family| family == "IPv6"),
            misplaced_guards,
            entrance,
        }
    }

    fn keys(&self) -> Vec<Key> {
        let mut keys = Vec::new();
        if self.entrance.as_ref().is_some_and(|entrance| entrance.is_gateway) {
            keys.push(ServiceInfo::gateways_key(&self.name.namespace));
        }
        keys.extend(self.external_name.as_ref().map(Key::new));
        keys
    }
}

impl ServiceInfo {
    /// Finds the Services in that namespace that were created for Gateways.
    pub fn gateways_key(namespace: &str) -> Key {
        Key::new((Kind::Gateway, namespace))
    }

    /// Returns the `targetPort` of the Service's port `port`, if it is given as a number.
    pub fn target_of(&self, port: u16) -> Option<u16> {
        self.ports.iter().find(|own| own.number == i32::from(port))?.target_number()
    }
}

#[derive(Debug, PartialEq)]
pub struct EndpointsInfo {
    service: Name,
    /// Whether our controller wrote the slice for a ScaledService.
    pub(super) is_ours: bool,
    /// The name and number of each port.
    pub(super) ports: Box<[(String, u16)]>,
    pub(super) ready: Vec<IpAddr>,
    /// The endpoints that are terminating, but still pass their probes.
    pub(super) draining: Vec<IpAddr>,
}

impl Entry for EndpointsInfo {
    type Object = EndpointSlice;

    fn new(name: Name, slice: EndpointSlice, _: Option<&EndpointsInfo>) -> EndpointsInfo {
        let label = |key| slice.labels().get(key).map_or("", String::as_str);
        let mut ready = Vec::new();
        let mut draining = Vec::new();
        // An FQDN slice is ignored, because the API server does not check it for loopback or link-local addresses.
        let endpoints = if slice.address_type == "FQDN" { &[] } else { &slice.endpoints[..] };
        for endpoint in endpoints {
            let address = endpoint.addresses.first().and_then(|address| address.parse::<IpAddr>().ok());
            let conditions = endpoint.conditions.clone().unwrap_or_default();
            if conditions.ready != Some(false) {
                ready.extend(address);
            } else if conditions.serving == Some(true) {
                draining.extend(address);
            }
        }
        let ports = slice.ports.iter().flatten();
        EndpointsInfo {
            service: Name::new(name.namespace, label(SERVICE_LABEL)),
            is_ours: label(MANAGER_LABEL) == names::MANAGER,
            ports: ports
                .filter_map(|port| Some((port.name.clone().unwrap_or_default(), port.port?.try_into().ok()?)))
                .collect(),
            ready,
            draining,
        }
    }

    fn part_of(&self) -> Option<&Name> {
        Some(&self.service)
    }
}

pub struct SecretInfo {
    pub(super) pair: Arc<Certificate>,
    /// Why the pair is unusable, if it is. It is checked on first use, because most Secrets are not for us.
    error: OnceLock<Option<String>>,
}

impl Entry for SecretInfo {
    type Object = Secret;
    const FIELDS: Option<&'static str> = Some("type=kubernetes.io/tls");

    fn new(name: Name, secret: Secret, _: Option<&SecretInfo>) -> SecretInfo {
        let mut data = secret.data.unwrap_or_default();
        let [chain, key] = ["tls.crt", "tls.key"].map(|key| data.remove(key).unwrap_or_default().0);
        SecretInfo { pair: Arc::new(Certificate { name: name.to_string().into(), chain, key }), error: OnceLock::new() }
    }
}

impl SecretInfo {
    pub(super) fn error(&self) -> Option<&str> {
        self.error.get_or_init(|| runtime::tls::pem::certified_key(&self.pair.chain, &self.pair.key).err()).as_deref()
    }
}

impl PartialEq for SecretInfo {
    fn eq(&self, other: &SecretInfo) -> bool {
        self.pair == other.pair
    }
}

#[derive(PartialEq)]
pub struct NamespaceInfo {
    pub labels: BTreeMap<String, String>,
    pub annotations: BTreeMap<String, String>,
    pub is_terminating: bool,
}

impl NamespaceInfo {
    /// Finds the namespaces with this label.
    pub fn label_key(key: &str, value: &str) -> Key {
        Key::new((key, value))
    }

    pub fn terminating_key() -> Key {
        Key::new("terminating")
    }
}

impl Entry for NamespaceInfo {
    type Object = Namespace;

    fn new(_: Name, namespace: Namespace, _: Option<&NamespaceInfo>) -> NamespaceInfo {
        let is_terminating = namespace.metadata.deletion_timestamp.is_some();
        let annotations = short_annotations(&namespace.metadata);
        NamespaceInfo { labels: namespace.metadata.labels.unwrap_or_default(), annotations, is_terminating }
    }

    fn keys(&self) -> Vec<Key> {
        let labels = self.labels.iter().map(|(key, value)| NamespaceInfo::label_key(key, value));
        labels.chain(self.is_terminating.then(NamespaceInfo::terminating_key)).collect()
    }
}

/// A ReferenceGrant.
#[derive(PartialEq)]
pub struct GrantInfo {
    namespace: Name,
    spec: GrantSpec,
    /// An unknown field, which may narrow the grant, and so voids it.
    pub(super) unknown: Option<String>,
}

impl Entry for GrantInfo {
    type Object = Decoded<GrantSpec>;
    const OPTIONAL: bool = true;

    fn new(name: Name, grant: Self::Object, _: Option<&GrantInfo>) -> GrantInfo {
        let unknown = grant.unknown.all().next().map(str::to_owned);
        GrantInfo { namespace: Name::new("", name.namespace), spec: grant.object.spec, unknown }
    }

    fn part_of(&self) -> Option<&Name> {
        Some(&self.namespace)
    }
}

impl GrantInfo {
    pub(super) fn allows(&self, from: &Id, to: &Id) -> bool {
        let GrantSpec { from: users, to: targets } = &self.spec;
        users.iter().any(|user| user.is(from.kind) && user.namespace.as_deref() == Some(&from.name.namespace))
            && targets
                .iter()
                .any(|target| target.is(to.kind) && (target.name.is_empty() || *target.name == *to.name.name))
    }
}
