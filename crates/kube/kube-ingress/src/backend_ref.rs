//! A route's backend as it was written, before anything is looked up.

use crate::Problem;
use kube_api::name::Name;
use kube_api::resource::spec::PortRef;
use std::sync::Arc;

/// A port of a Service.
#[derive(Debug, PartialEq)]
pub struct BackendRef {
    /// The backend's name as an upstream: `SERVICE:PORT`, with a suffix for any protocol but HTTP.
    pub id: Arc<str>,
    pub service: Name,
    pub(super) port: PortRef,
    pub(super) protocol: BackendProtocol,
}

/// What a route says that its backend speaks.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) enum BackendProtocol {
    /// Clear text, in the HTTP version that the Service's port declares.
    #[default]
    Http,
    Grpc,
    Https,
    Grpcs,
}

impl BackendProtocol {
    pub(super) fn has_tls(self) -> bool {
        matches!(self, BackendProtocol::Https | BackendProtocol::Grpcs)
    }
}

/// A backend as it was written, or why it cannot be a Service's port.
pub(super) type Parsed = Result<Arc<BackendRef>, Problem>;

impl BackendRef {
    pub(super) fn new(service: Name, port: PortRef, protocol: BackendProtocol) -> Arc<BackendRef> {
        let suffix = match protocol {
            BackendProtocol::Http => "",
            BackendProtocol::Grpc => "/grpc",
            BackendProtocol::Https => "/https",
            BackendProtocol::Grpcs => "/grpcs",
        };
        let id = format!("{service}:{port}{suffix}").into();
        Arc::new(BackendRef { id, service, port, protocol })
    }

    pub(super) fn with_protocol(&self, protocol: BackendProtocol) -> Arc<BackendRef> {
        BackendRef::new(self.service.clone(), self.port.clone(), protocol)
    }
}
