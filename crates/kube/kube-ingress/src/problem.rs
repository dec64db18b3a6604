//! What is wrong with a route object.

use std::fmt;

/// A variant's name is the reason of the condition or the Event. The Gateway API defines many of the names.
///
/// The manual's tables are generated from the comments here, one for each group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Reason {
    // Routes and backends
    /// The backend's Service or port does not exist, so its share of the requests gets 500.
    BackendNotFound,
    /// The backend is not a Service, or the rule has an `ExtensionRef` filter. Those requests get 500.
    InvalidKind,
    /// No ReferenceGrant allows a reference to another namespace. A backend's share of the requests then gets 500.
    ///
    /// Remedy: Create a ReferenceGrant in the namespace of the Service or the Secret.
    RefNotPermitted,
    /// The backend's `appProtocol` asks for TLS and its route does not, or the route asks for TLS to a scaled Service. The
    /// backend's share of the requests gets 500. On a Gateway, a listener is neither HTTP nor HTTPS.
    UnsupportedProtocol,
    /// A rule with an invalid match is dropped, or closed if it has an access check. A rule with an unsupported filter
    /// or option responds with 500, and one with an unknown field is closed. A route without a valid rule is not
    /// accepted, nor is a listener with client certificates or an unknown field. See
    /// docs/kubernetes/ingress.md#gateway-api.
    UnsupportedValue,
    /// Another rule has the same match for the host, or another Ingress gets the host's unmatched requests. The oldest
    /// object wins, and then the first by namespace and name. A Gateway API route shows this in the condition
    /// `zeroscale.dev/Shadowed`, and a KIngress in `Ready: False`.
    RouteConflict,
    /// The Secret is missing or not of the type `kubernetes.io/tls`, or its certificate or key is invalid, so
    /// handshakes that need it fail. After an invalid edit, running activators keep the last valid pair. See
    /// docs/reference/routes.md#tls.
    InvalidCertificateRef,
    /// A rule's `sessionPersistence` has an unsupported or unknown field, so the rule is served without sessions.
    SessionIgnored,

    // Access checks
    /// An access check cannot be enforced, so the route's requests get 503. That includes one on a backend's Service,
    /// and one of ingress-nginx's on a Gateway API route, unless the route has an access check of its own. See
    /// docs/moving/ingress-nginx.md#what-fails-closed.
    RouteClosed,
    /// `zeroscale check` has found an access check in ingress-nginx's ConfigMap, which Zeroscale does not read.
    GuardsIgnored,
    /// `zeroscale check` has found another controller's policy for the object. Zeroscale does not read it.
    ///
    /// Remedy: If the policy restricts access, put `zeroscale.dev/guards` on the routes.
    PolicyIgnored,
    /// Another route serves a guarded path from the same backend, and its requests are not checked.
    UnguardedPath,
    /// No rule of the host serves the route's auth URL, so the route's requests get 503. See
    /// docs/reference/guards.md#external-auth.
    NoAuthRoute,
    /// A host under `tls` has basic auth with the redirect to HTTPS turned off, so clients are asked for the password
    /// over plain HTTP.
    ClearTextPassword,

    // Ingresses
    /// An annotation is unsupported or invalid, and has no effect. See docs/moving/ingress-nginx.md#annotations.
    AnnotationIgnored,
    /// A canary gets no requests, because it has no main Ingress or adds an access check.
    ///
    /// Remedy: Give it the namespace, host, path and access checks of its main Ingress.
    CanaryNotServed,
    /// The input of `zeroscale check` has the object more than once, and only the last one is checked.
    Duplicate,
    /// Another namespace provides the host's certificate or has reserved the host, so this Ingress's certificate or
    /// rules are not used. See docs/kubernetes/ingress.md#hosts-and-namespaces.
    HostConflict,
    /// A path looks like a pattern, such as `/*`, but is matched literally.
    LiteralPath,
    /// No Ingress names a Secret for a host of an Ingress with a `tls` section, so its handshakes fail.
    ///
    /// Remedy: List the host in an entry with a `secretName`, or add a default certificate. See
    /// docs/kubernetes/ingress.md#serve-a-domain-over-https.
    NoCertificate,
    /// A rule has no host, so it gets the unmatched requests for all hosts. `zeroscale check` also reports a default
    /// backend that does so.
    NoHost,
    /// ingress-nginx would read a path as a regular expression. The message says how Zeroscale matches it.
    ///
    /// Remedy: Add `use-regex` to get ingress-nginx's reading. See docs/moving/ingress-nginx.md#paths.
    PathDiffers,
    /// `zeroscale check` has found a host that only one of ingress-nginx and Zeroscale would redirect to HTTPS.
    RedirectDiffers,

    // Gateways
    /// The Gateway's Service has no address yet, so the Gateway is not programmed.
    AddressNotAssigned,
    /// The Gateway's Service has no ready activator yet.
    Pending,
    /// The Gateway's Service cannot be written, or all activator ports are in use.
    NoResources,
    /// The Gateway or its class has an unsupported or unknown field, or a listener cannot be programmed. `zeroscale check` also reports an
    /// object that it cannot decode, or whose kind is not supported.
    Invalid,
    /// The Gateway or its class has a `parametersRef`, which is not supported.
    InvalidParameters,
    /// The Gateway has `spec.addresses`, which is not supported.
    UnsupportedAddress,
    /// At least one listener is not accepted. The valid listeners are still served.
    ListenersNotValid,
    /// An HTTP listener and an HTTPS listener have the same port, which stays closed.
    ProtocolConflict,
    /// A listener's `allowedRoutes.kinds` has another kind than HTTPRoute and GRPCRoute.
    InvalidRouteKinds,
    /// No listener has the route's `sectionName` and `port`, so that Gateway does not serve the route.
    NoMatchingParent,
    /// No listener's `allowedRoutes` admits the route's kind from its namespace, so that Gateway does not serve the
    /// route.
    NotAllowedByListeners,
    /// No listener serves any of the route's hosts, so that Gateway does not serve the route.
    NoMatchingListenerHostname,

    // KIngresses
    /// A field is invalid, so `Ready` is `False`. The valid rules are still served.
    InvalidSpec,
    /// A backend Service that does not belong to a revision has no ready pod yet. `Ready` is `Unknown`, as it is while
    /// a Service or a Secret is missing or unusable.
    NoEndpoints,
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

/// Something wrong with an object. It becomes a condition or an Event.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Problem {
    pub reason: Reason,
    pub message: String,
}

impl Problem {
    pub fn new(reason: Reason, message: impl Into<String>) -> Problem {
        Problem { reason, message: message.into() }
    }

    /// A problem for which the routes fail closed.
    pub(super) fn closing(field: &str, cause: impl fmt::Display) -> Problem {
        Problem::new(Reason::RouteClosed, format!("{field}: {cause}; requests get 503"))
    }

    /// Puts the field's path before the message.
    pub(super) fn at(self, field: &str) -> Problem {
        Problem { message: format!("{field}: {}", self.message), ..self }
    }
}
