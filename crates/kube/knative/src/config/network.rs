//! The keys of `config-network` that decide how scrapes and probes reach pods in a mesh. They are
//! read once, at startup.

use super::map::read;
use super::{ConfigFault, Data};
use crate::text::boolean;
use policy::discovery::mesh::MeshMode;

/// The mesh settings that determine how pods are scraped and probed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MeshConfig {
    /// `mesh-compatibility-mode`, case-insensitive.
    pub mode: MeshMode,
    /// `enable-mesh-pod-addressability`: the mesh routes to single pods.
    pub pod_addressability: bool,
}

impl MeshConfig {
    /// Parses the ConfigMap's data. An unknown mode means `auto`.
    ///
    /// # Errors
    /// If `enable-mesh-pod-addressability` is not a boolean.
    pub fn parse(data: &Data) -> Result<MeshConfig, ConfigFault> {
        let mode = data.get("mesh-compatibility-mode").map_or(MeshMode::Auto, |mode| MeshMode::from_setting(mode));
        let pod_addressability = read(data, "enable-mesh-pod-addressability", false, boolean)?;
        Ok(MeshConfig { mode, pod_addressability })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_mode_is_read_in_any_case() {
        let parse = |pairs: &[(&str, &str)]| {
            MeshConfig::parse(&pairs.iter().map(|(key, value)| (key.to_string(), value.to_string())).collect())
        };
        assert_eq!(parse(&[]), Ok(MeshConfig::default()));
        let config = parse(&[("mesh-compatibility-mode", "Disabled"), ("enable-mesh-pod-addressability", "true")]);
        assert_eq!(config, Ok(MeshConfig { mode: MeshMode::Disabled, pod_addressability: true }));
        assert!(parse(&[("enable-mesh-pod-addressability", "maybe")]).is_err());
    }
}
