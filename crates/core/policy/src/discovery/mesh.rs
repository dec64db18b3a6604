//! Whether pods are behind a service mesh (`mesh-compatibility-mode` in config-network).

/// How pods are reached.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum MeshMode {
    /// Probe pods directly, and fall back to the cluster IP if none is reachable.
    #[default]
    Auto,
    /// A mesh is present: always use the service.
    Enabled,
    /// No mesh is present: always address pods directly.
    Disabled,
}

impl MeshMode {
    /// Parses the setting. Unknown values mean `auto`.
    pub fn from_setting(text: &str) -> MeshMode {
        text.parse().unwrap_or_default()
    }
}

impl std::str::FromStr for MeshMode {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<MeshMode, &'static str> {
        match text.to_ascii_lowercase().as_str() {
            "auto" => Ok(MeshMode::Auto),
            "enabled" => Ok(MeshMode::Enabled),
            "disabled" => Ok(MeshMode::Disabled),
            _ => Err("auto, enabled or disabled"),
        }
    }
}
