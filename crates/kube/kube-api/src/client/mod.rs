//! The clients of the API server.

pub mod appliers;
pub mod calls;
pub mod decode;
pub mod errors;
pub(crate) mod kubeconfig;
mod kubeconfig_files;
mod pages;
mod proxy;
pub mod transport;

use crate::client::decode::UNDECODABLE;
use crate::watch::{WATCH_ERRORS, WATCH_SECONDS};
use kube::{Client, Config};
use std::time::Duration;
use transport::CALL_DEADLINE;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Clients that act as the pod's service account.
#[derive(Clone)]
pub struct Clients {
    pub client: Client,
    /// For lists and watches. It has a longer deadline than `client`.
    pub watch_client: Client,
    /// The pod's namespace.
    pub namespace: String,
}

impl Clients {
    /// `needed_by` names the setting that asked for a cluster, for the error outside a pod.
    pub fn in_cluster(needed_by: &str) -> Result<Clients, String> {
        let mut config =
            Config::incluster().map_err(|error| format!("{needed_by} needs a pod's service account: {error}"))?;
        config.connect_timeout = Some(CONNECT_TIMEOUT);
        config.reset_reader_on_write = true;
        let client = |deadline| {
            let mut config = config.clone();
            config.read_timeout = Some(deadline);
            transport::client(config, deadline).map_err(|error| format!("cannot create the Kubernetes client: {error}"))
        };
        metrics::describe_counter!(WATCH_ERRORS, "Failed lists and watches of the API server.");
        metrics::describe_counter!(UNDECODABLE, "Times that an object was skipped because it does not decode.");
        Ok(Clients {
            client: client(CALL_DEADLINE)?,
            watch_client: client(CALL_DEADLINE + Duration::from_secs(WATCH_SECONDS.into()))?,
            namespace: config.default_namespace,
        })
    }
}
