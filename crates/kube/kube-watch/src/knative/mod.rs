//! Our programs in place of Knative Serving's, under its service accounts and settings.
//!
//! | job | module |
//! | --- | --- |
//! | live settings | [`config_maps`] |
//! | the log level | `logging` |
//! | revisions, endpoints and KIngresses | [`activator`] |
//!
//! The autoscaler's part is in `kube-controller`.

pub mod activator;
pub mod config_maps;
mod logging;

use config_maps::ConfigMaps;
use kube_api::client::Clients;
use std::sync::Arc;
use tokio::task::JoinSet;

/// Whether this process runs in one of Knative's Deployments. They name the system namespace and
/// no platform; `ZEROSCALE_PLATFORM=knative` says so explicitly.
pub fn detected() -> bool {
    is_selected(variable)
}

fn is_selected(variable: impl Fn(&str) -> Option<String>) -> bool {
    match variable("ZEROSCALE_PLATFORM") {
        Some(platform) => platform == "knative",
        None => variable("SYSTEM_NAMESPACE").is_some() && variable("KUBERNETES_SERVICE_HOST").is_some(),
    }
}

/// An environment variable; empty counts as unset.
pub fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

/// A Knative installation, as one of its pods sees it.
#[derive(Clone)]
pub struct Installation {
    /// Their `namespace` is the system namespace.
    pub clients: Clients,
    /// The config maps of the system namespace.
    pub config_maps: Arc<ConfigMaps>,
}

impl Installation {
    /// Starts the watch of the config maps in `tasks`, and resolves once they are listed. While the
    /// API server is unreachable it retries and logs. From then on the log level follows
    /// `loglevel.COMPONENT` of `config-logging`, unless `ZEROSCALE_LOG_LEVEL` is set.
    ///
    /// # Errors
    /// When the process does not run in a pod.
    pub async fn connect(component: &'static str, tasks: &mut JoinSet<()>) -> Result<Installation, String> {
        let mut clients = Clients::in_cluster("running in Knative's Deployment")?;
        if let Some(namespace) = variable("SYSTEM_NAMESPACE") {
            clients.namespace = namespace;
        }
        let config_maps = ConfigMaps::start(&clients, tasks).await;
        if variable("ZEROSCALE_LOG_LEVEL").is_none() {
            tasks.spawn(logging::follow(&config_maps, component));
        }
        Ok(Installation { clients, config_maps })
    }
}

#[cfg(test)]
mod tests {
    use super::is_selected;

    #[test]
    fn knatives_environment_selects_it_unless_another_platform_is_named() {
        let selected = |pairs: &[(&str, &str)]| {
            is_selected(|name| pairs.iter().find(|(key, _)| *key == name).map(|(_, value)| (*value).to_owned()))
        };
        let namespace = ("SYSTEM_NAMESPACE", "knative-serving");
        let pod = ("KUBERNETES_SERVICE_HOST", "10.96.0.1");
        assert!(selected(&[namespace, pod]));
        assert!(selected(&[("ZEROSCALE_PLATFORM", "knative")]));
        assert!(!selected(&[namespace]));
        assert!(!selected(&[pod]));
        assert!(!selected(&[namespace, pod, ("ZEROSCALE_PLATFORM", "kubernetes")]));
    }
}
