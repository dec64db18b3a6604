//! The config maps that the autoscaler reads.

use knative::annotations::{Resolved, resolve};
use knative::config::{AutoscalerConfig, ConfigFault, ElectionConfig, MeshConfig, progress_deadline};
use knative::pa::PodAutoscaler;
use kube_watch::knative::config_maps::{ConfigMaps, Data};
use model::compat::Compat;
use std::time::Duration;
use tokio::sync::watch;

#[derive(Clone)]
pub(super) struct Settings {
    pub(super) autoscaler: watch::Receiver<AutoscalerConfig>,
    pub(super) progress_deadline: watch::Receiver<Duration>,
    /// Read once, as in Knative: replicas must agree on the number of buckets.
    pub(super) election: ElectionConfig,
    /// Read once, as in Knative.
    pub(super) mesh: MeshConfig,
}

impl Settings {
    /// Fails on an invalid map, because falling back to the defaults could remove pods that the map is meant to keep.
    pub(super) fn load(maps: &ConfigMaps, compat: Compat) -> Result<Settings, String> {
        let election = kube_watch::knative::variable("CONFIG_LEADERELECTION_NAME");
        let election = election.as_deref().unwrap_or("config-leader-election");
        Ok(Settings {
            autoscaler: live(maps, "config-autoscaler", move |data| AutoscalerConfig::parse(data, compat))?,
            progress_deadline: live(maps, "config-deployment", progress_deadline)?,
            election: maps.read(election, with_text_error(|data| ElectionConfig::parse(data)?.checked()))?,
            mesh: maps.read("config-network", with_text_error(MeshConfig::parse))?,
        })
    }

    pub(super) fn resolve(&self, pa: &PodAutoscaler, compat: Compat) -> Resolved {
        resolve(&pa.requested_scaling(), &self.autoscaler.borrow(), *self.progress_deadline.borrow(), compat)
    }

    /// Resolves when a live setting has changed.
    pub(super) async fn changed(&mut self) {
        tokio::select! {
            Ok(()) = self.autoscaler.changed() => {}
            Ok(()) = self.progress_deadline.changed() => {}
            else => std::future::pending().await,
        }
    }
}

/// Reads the config map `name` now, and follows its changes.
fn live<T: PartialEq + Send + Sync + 'static>(
    maps: &ConfigMaps,
    name: &str,
    parse: impl Fn(&Data) -> Result<T, ConfigFault> + Send + 'static,
) -> Result<watch::Receiver<T>, String> {
    let parse = with_text_error(parse);
    let first = maps.read(name, &parse)?;
    Ok(maps.follow(name, first, parse))
}

fn with_text_error<T>(parse: impl Fn(&Data) -> Result<T, ConfigFault>) -> impl Fn(&Data) -> Result<T, String> {
    move |data| parse(data).map_err(|fault| fault.as_str().to_owned())
}
