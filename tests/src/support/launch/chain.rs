//! Starts a sidecar process, optionally behind an activator.

use super::{IsolatedActivator, SidecarProcess};
use crate::support::{Process, Variables};
use std::net::SocketAddr;

/// The proxies that a request passes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Through {
    /// Only the sidecar.
    Sidecar,
    /// Also an activator whose pod is ready.
    Both,
    /// Also an activator whose pod becomes ready 100 ms after the first request.
    BothFromZero,
}

/// The running proxies.
pub struct Chain {
    /// Where requests go.
    pub main: SocketAddr,
    /// The activator, if there is one.
    pub activator: Option<IsolatedActivator>,
    /// The sidecar.
    pub sidecar: SidecarProcess,
}

impl Chain {
    /// Starts them in front of `app`, with `changes` to the sidecar's environment.
    pub fn start(through: Through, app: SocketAddr, changes: &Variables) -> Chain {
        let sidecar = SidecarProcess::start(app, changes);
        let limit = changes.iter().find(|(name, _)| *name == "CONTAINER_CONCURRENCY").map_or("0", |(_, limit)| limit);
        let start = |more: &str| IsolatedActivator::start(&format!("--limit {limit} {more}")).expect("an activator");
        let activator = match through {
            Through::Sidecar => None,
            Through::Both => Some(start("")).inspect(|it| it.pods(&[sidecar.main]).expect("the pod is published")),
            Through::BothFromZero => Some(start(&format!("--wake {} --after 100", sidecar.main))),
        };
        Chain { main: activator.as_ref().map_or(sidecar.main, |activator| activator.address), activator, sidecar }
    }

    /// The processes, in the order in which a request passes them.
    pub fn processes(&self) -> impl Iterator<Item = &Process> {
        self.activator.as_deref().into_iter().chain([&*self.sidecar])
    }
}
