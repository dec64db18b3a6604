//! Names an object of any kind that the ingress reads.

use kube::api::{ApiResource, GroupVersionKind};
use kube_api::cache::Key;
use kube_api::name::Name;
use std::fmt;

const GATEWAY_GROUP: &str = "gateway.networking.k8s.io";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Kind {
    GatewayClass,
    Gateway,
    HttpRoute,
    GrpcRoute,
    Ingress,
    KnativeIngress,
    /// All grants of a namespace, under the namespace's name.
    ReferenceGrant,
    Namespace,
    Secret,
    Service,
    /// All slices of a Service, under the Service's name.
    EndpointSlice,
}

impl Kind {
    fn group_version_kind(self) -> (&'static str, &'static str, &'static str) {
        match self {
            Kind::GatewayClass => (GATEWAY_GROUP, "v1", "GatewayClass"),
            Kind::Gateway => (GATEWAY_GROUP, "v1", "Gateway"),
            Kind::HttpRoute => (GATEWAY_GROUP, "v1", "HTTPRoute"),
            Kind::GrpcRoute => (GATEWAY_GROUP, "v1", "GRPCRoute"),
            // Older releases of the Gateway API do not serve it as v1.
            Kind::ReferenceGrant => (GATEWAY_GROUP, "v1beta1", "ReferenceGrant"),
            Kind::Ingress => ("networking.k8s.io", "v1", "Ingress"),
            Kind::KnativeIngress => ("networking.internal.knative.dev", "v1alpha1", "Ingress"),
            Kind::Namespace => ("", "v1", "Namespace"),
            Kind::Secret => ("", "v1", "Secret"),
            Kind::Service => ("", "v1", "Service"),
            Kind::EndpointSlice => ("discovery.k8s.io", "v1", "EndpointSlice"),
        }
    }

    pub fn group(self) -> &'static str {
        self.group_version_kind().0
    }

    pub fn name(self) -> &'static str {
        self.group_version_kind().2
    }

    pub fn resource(self) -> ApiResource {
        let (group, version, kind) = self.group_version_kind();
        ApiResource::from_gvk(&GroupVersionKind::gvk(group, version, kind))
    }

    pub fn id(self, name: &Name) -> Id {
        Id { name: name.clone(), kind: self }
    }

    pub fn key(self, name: &Name) -> Key {
        Key::new((self, name))
    }
}

/// An object. One without a namespace has an empty one.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Id {
    pub name: Name,
    pub kind: Kind,
}

impl fmt::Display for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.kind.name(), self.name)
    }
}
