//! The keys of Knative's config maps that the activator reads.

use crate::knative::config_maps::Data;
use knative::config::MeshConfig;
use knative::text::{self, Misread};
use kube_api::names;
use serde_json::json;

/// `config-network`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Network {
    /// How pods are reached.
    pub mesh: MeshConfig,
    /// `system-internal-tls`.
    pub(crate) internal_tls: bool,
}

impl Network {
    /// Reads the map.
    ///
    /// # Errors
    /// Names the invalid key.
    pub fn parse(data: &Data) -> Result<Network, String> {
        const KEY: &str = "system-internal-tls";
        let older = read(data, "internal-encryption", text::boolean)?.unwrap_or_default();
        let internal_tls = match data.get(KEY).map(|value| value.to_ascii_lowercase()).as_deref() {
            None | Some("" | "disabled") => older,
            Some("enabled") => true,
            Some(other) => return Err(format!("{KEY}: `{other}` is neither Enabled nor Disabled")),
        };
        Ok(Network { mesh: MeshConfig::parse(data).map_err(|fault| fault.as_str().to_owned())?, internal_tls })
    }
}

/// `config-observability`, in the JSON form of `OBSERVABILITY_CONFIG`.
///
/// # Errors
/// Names the invalid key.
pub fn observability(data: &Data) -> Result<String, String> {
    let config = json!({
        "metrics": {
            "protocol": data.get("metrics-protocol"),
            "endpoint": data.get("metrics-endpoint"),
            "exportInterval": read(data, "metrics-export-interval", text::duration)?,
        },
        "tracing": {
            "protocol": data.get("tracing-protocol"),
            "endpoint": data.get("tracing-endpoint"),
            "samplingRate": read(data, "tracing-sampling-rate", text::float)?,
        },
        "runtime": { "profiling": data.get("runtime-profiling") },
        "enableRequestLog": read(data, "logging.enable-request-log", text::boolean)?,
        "requestLogTemplate": data.get("logging.request-log-template"),
    });
    Ok(config.to_string())
}

/// Whether `config-deployment` gives sidecars a token for our audience.
pub(super) fn has_our_audience(data: &Data) -> bool {
    let audiences = data.get("queue-sidecar-token-audiences").map_or("", String::as_str);
    audiences.split(',').any(|audience| audience.trim() == names::AUDIENCE)
}

fn read<T>(data: &Data, key: &str, parse: impl Fn(&str) -> Result<T, Misread>) -> Result<Option<T>, String> {
    data.get(key).map(|value| parse(value).map_err(|error| format!("{key}: {}", error.as_str()))).transpose()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn data(pairs: &[(&str, &str)]) -> Data {
        pairs.iter().map(|(key, value)| (key.to_string(), value.to_string())).collect()
    }

    #[test]
    fn either_key_turns_internal_tls_on() {
        let tls = |pairs| Network::parse(&data(pairs)).map(|network| network.internal_tls);
        assert_eq!(tls(&[]), Ok(false));
        assert_eq!(tls(&[("system-internal-tls", "Enabled")]), Ok(true));
        assert_eq!(tls(&[("system-internal-tls", "disabled"), ("internal-encryption", "true")]), Ok(true));
        assert!(tls(&[("system-internal-tls", "on")]).unwrap_err().starts_with("system-internal-tls: "));
    }

    #[test]
    fn observability_values_get_their_json_types() {
        let map = data(&[("metrics-export-interval", "2s"), ("logging.enable-request-log", "true")]);
        let config: serde_json::Value = observability(&map).unwrap().parse().unwrap();
        assert_eq!(config["metrics"]["exportInterval"], 2_000_000_000);
        assert_eq!(config["enableRequestLog"], true);
        let error = observability(&data(&[("tracing-sampling-rate", "half")])).unwrap_err();
        assert!(error.starts_with("tracing-sampling-rate: "), "{error}");
    }

    #[test]
    fn our_audience_may_be_one_of_several() {
        let has = |value| has_our_audience(&data(&[("queue-sidecar-token-audiences", value)]));
        assert!(has("guard, zeroscale.dev") && !has("zeroscale.dev.example") && !has(""));
    }
}
