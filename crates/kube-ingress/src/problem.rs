//! What is wrong with a route object.

use std::fmt;

/// A variant's name is the reason of the condition or the Event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Reason {
    // The Gateway API defines these, and Ingresses use some too.
    AddressNotAssigned,
    BackendNotFound,
    Invalid,
    InvalidCertificateRef,
    InvalidKind,
    InvalidParameters,
    InvalidRouteKinds,
    ListenersNotValid,
    NoMatchingListenerHostname,
    NoMatchingParent,
    NoResources,
    NotAllowedByListeners,
    Pending,
    ProtocolConflict,
    RefNotPermitted,
    UnsupportedAddress,
    UnsupportedProtocol,
    UnsupportedValue,

    // Our own.
    AnnotationIgnored,
    CanaryNotServed,
    ClearTextPassword,
    Duplicate,
    GuardsIgnored,
    HostConflict,
    InvalidSpec,
    LiteralPath,
    NoAuthRoute,
    NoCertificate,
    NoEndpoints,
    NoHost,
    PathDiffers,
    RouteClosed,
    RouteConflict,
    UnguardedPath,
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
