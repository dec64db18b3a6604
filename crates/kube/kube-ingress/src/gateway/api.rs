//! The fields of the Gateway API that we read.
//!
//! The `gateway-api` crate is built on an older `kube`. Here every field has a
//! default and enumerations are strings, so that an object from a newer
//! release gets a status instead of being skipped.
//!
//! A field that is missing here is refused: see `unknown.rs`. `flatten`, `untagged` and a `Value` hide the fields
//! below them, so a `Value` is only for a field that is refused as a whole or has no effect.

use crate::id::Kind;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use kube::api::{ApiResource, ObjectMeta};
use kube_api::name::Name;
use serde::de::value::MapAccessDeserializer;
use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;

/// An object with the spec `S`. Unlike `kube::core::Object`, it decodes without a spec, which some releases allow.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Object<S> {
    pub(crate) kind: String,
    pub metadata: ObjectMeta,
    pub spec: S,
    pub(crate) status: Value,
}

impl<S> kube::Resource for Object<S> {
    type DynamicType = ApiResource;
    type Scope = kube::core::DynamicResourceScope;

    fn kind(resource: &ApiResource) -> Cow<'_, str> {
        Cow::from(&resource.kind)
    }

    fn group(resource: &ApiResource) -> Cow<'_, str> {
        Cow::from(&resource.group)
    }

    fn version(resource: &ApiResource) -> Cow<'_, str> {
        Cow::from(&resource.version)
    }

    fn plural(resource: &ApiResource) -> Cow<'_, str> {
        Cow::from(&resource.plural)
    }

    fn meta(&self) -> &ObjectMeta {
        &self.metadata
    }

    fn meta_mut(&mut self) -> &mut ObjectMeta {
        &mut self.metadata
    }
}

/// Whether a scope, such as `defaultScope`, asks for anything.
pub(crate) fn is_on(scope: Option<&str>) -> bool {
    !matches!(scope, None | Some("" | "None"))
}

/// A reference to an object or a kind. Absent fields are not serialized, because a route's status must repeat its
/// `parentRefs` as they were written.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Reference {
    pub(crate) name: Box<str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) namespace: Option<Box<str>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) group: Option<Box<str>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) kind: Option<Box<str>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) section_name: Option<Box<str>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) port: Option<u16>,
}

impl Reference {
    /// Whether the reference is to the `expected` kind. A group or kind that is left out counts as matching.
    pub(crate) fn is(&self, expected: Kind) -> bool {
        self.group.as_deref().is_none_or(|group| group == expected.group())
            && self.kind.as_deref().is_none_or(|kind| kind == expected.name())
    }

    /// Returns the name of the object referred to. Its namespace defaults to that of `referrer`.
    pub(crate) fn name_from(&self, referrer: &Name) -> Name {
        Name::new(self.namespace.as_deref().map_or_else(|| referrer.namespace.clone(), Into::into), &*self.name)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ClassSpec {
    pub(crate) controller_name: String,
    description: Value,
    pub(crate) parameters_ref: Option<Reference>,
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct GatewaySpec {
    pub(crate) gateway_class_name: String,
    pub(crate) listeners: Vec<Listener>,
    pub(crate) addresses: Vec<Pair>,
    pub infrastructure: Infrastructure,
    pub(crate) tls: Option<GatewayTls>,
    pub(crate) allowed_listeners: Option<AllowedListeners>,
    pub(crate) default_scope: Option<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct GatewayTls {
    pub(crate) frontend: Value,
    pub(crate) backend: Value,
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct AllowedListeners {
    pub(crate) namespaces: AllowedNamespaces,
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Infrastructure {
    pub labels: BTreeMap<String, String>,
    pub annotations: BTreeMap<String, String>,
    pub(crate) parameters_ref: Option<Reference>,
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Listener {
    pub(crate) name: String,
    pub(crate) hostname: Option<String>,
    pub(crate) port: u16,
    pub(crate) protocol: String,
    pub(crate) tls: ListenerTls,
    pub(crate) allowed_routes: AllowedRoutes,
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct ListenerTls {
    pub(crate) mode: Option<String>,
    pub(crate) certificate_refs: Vec<Reference>,
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct AllowedRoutes {
    pub(crate) namespaces: AllowedNamespaces,
    pub(crate) kinds: Vec<Reference>,
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct AllowedNamespaces {
    pub(crate) from: String,
    pub(crate) selector: Option<LabelSelector>,
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct GrantSpec {
    pub(crate) from: Vec<Reference>,
    pub(crate) to: Vec<Reference>,
}

/// The spec of an HTTPRoute or a GRPCRoute.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct RouteSpec {
    pub(crate) parent_refs: Vec<Reference>,
    pub(crate) hostnames: Vec<String>,
    pub(crate) rules: Vec<Rule>,
    pub(crate) use_default_gateways: Option<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Rule {
    name: Value,
    pub(crate) matches: Vec<Match>,
    pub(crate) filters: Vec<Filter>,
    pub(crate) backend_refs: Vec<Backend>,
    pub(crate) timeouts: Timeouts,
    pub(crate) retry: Option<Retry>,
    pub(crate) session_persistence: Option<SessionPersistence>,
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct SessionPersistence {
    pub(crate) r#type: Option<String>,
    /// Up to Gateway API 1.6. Later releases have the name in `cookie` or `header`.
    pub(crate) session_name: Option<String>,
    pub(crate) absolute_timeout: Option<String>,
    pub(crate) idle_timeout: Option<String>,
    #[serde(alias = "cookieConfig")]
    pub(crate) cookie: CookieConfig,
    pub(crate) header: HeaderConfig,
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct CookieConfig {
    pub(crate) name: Option<String>,
    pub(crate) path: Option<String>,
    pub(crate) lifetime_type: Option<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub(crate) struct HeaderConfig {
    pub(crate) name: Option<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Retry {
    pub(crate) codes: Option<Vec<u16>>,
    pub(crate) attempts: Option<u32>,
    pub(crate) backoff: Option<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Match {
    pub(crate) path: Option<Pair>,
    pub(crate) method: Option<Method>,
    pub(crate) headers: Vec<Pair>,
    pub(crate) query_params: Vec<Pair>,
}

/// A string in an HTTPRoute, and an object in a GRPCRoute.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Method {
    Http(String),
    Grpc(GrpcMethod),
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct GrpcMethod {
    pub(crate) r#type: Option<String>,
    pub(crate) service: Option<String>,
    pub(crate) method: Option<String>,
}

impl<'de> Deserialize<'de> for Method {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Method, D::Error> {
        deserializer.deserialize_any(MethodVisitor)
    }
}

struct MethodVisitor;

impl<'de> Visitor<'de> for MethodVisitor {
    type Value = Method;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an HTTP method, or a gRPC service and method")
    }

    fn visit_str<E>(self, method: &str) -> Result<Method, E> {
        Ok(Method::Http(method.to_owned()))
    }

    fn visit_map<A: MapAccess<'de>>(self, fields: A) -> Result<Method, A::Error> {
        GrpcMethod::deserialize(MapAccessDeserializer::new(fields)).map(Method::Grpc)
    }
}

/// A header, query parameter, path or address. Each uses only some of the fields.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Pair {
    pub(crate) r#type: Option<String>,
    pub(crate) name: String,
    pub(crate) value: String,
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Backend {
    name: Box<str>,
    namespace: Option<Box<str>>,
    group: Option<Box<str>>,
    kind: Option<Box<str>>,
    port: Option<u16>,
    pub(crate) weight: Option<u32>,
    pub(crate) filters: Vec<Filter>,
}

impl Backend {
    pub(crate) fn reference(&self) -> Reference {
        let Backend { name, namespace, group, kind, port, .. } = self.clone();
        Reference { name, namespace, group, kind, port, section_name: None }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Timeouts {
    pub(crate) request: Option<String>,
    pub(crate) backend_request: Option<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Filter {
    pub(crate) r#type: String,
    pub(crate) request_header_modifier: HeaderModifier,
    pub(crate) response_header_modifier: HeaderModifier,
    pub(crate) request_redirect: UrlChange,
    pub(crate) url_rewrite: UrlChange,
    pub(crate) cors: Cors,
    extension_ref: Value,
    external_auth: Value,
    request_mirror: Value,
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Cors {
    pub(crate) allow_origins: Vec<String>,
    pub(crate) allow_methods: Vec<String>,
    pub(crate) allow_headers: Vec<String>,
    pub(crate) expose_headers: Vec<String>,
    pub(crate) allow_credentials: bool,
    pub(crate) max_age: Option<u32>,
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct HeaderModifier {
    pub(crate) set: Vec<Pair>,
    pub(crate) add: Vec<Pair>,
    pub(crate) remove: Vec<String>,
}

/// A redirect or a rewrite.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct UrlChange {
    pub(crate) scheme: Option<String>,
    pub(crate) hostname: Option<String>,
    pub(crate) port: Option<u16>,
    pub(crate) path: PathModifier,
    pub(crate) status_code: Option<u16>,
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct PathModifier {
    r#type: Value,
    pub(crate) replace_full_path: Option<Box<str>>,
    pub(crate) replace_prefix_match: Option<Box<str>>,
}
