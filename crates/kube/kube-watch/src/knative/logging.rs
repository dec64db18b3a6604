//! The log level from `config-logging`.

use super::config_maps::{ConfigMaps, Data};
use runtime::telemetry::{self, Level};

/// Applies the component's level now, and each change while the future runs.
pub(super) fn follow(maps: &ConfigMaps, component: &'static str) -> impl Future<Output = ()> + use<> {
    let name = super::variable("CONFIG_LOGGING_NAME").unwrap_or_else(|| "config-logging".to_owned());
    let mut levels = maps.follow(&name, Level::INFO, move |data| level(data, component));
    telemetry::set_level(*levels.borrow());
    async move {
        while levels.changed().await.is_ok() {
            telemetry::set_level(*levels.borrow_and_update());
        }
    }
}

/// The component's own key wins over the `level` in `zap-logger-config`.
fn level(data: &Data, component: &str) -> Result<Level, String> {
    let value = |key: &str| data.get(key).filter(|value| !value.is_empty());
    let key = format!("loglevel.{component}");
    if let Some(name) = value(&key) {
        return named(name).map_err(|error| format!("{key}: {error}"));
    }
    let Some(json) = value("zap-logger-config") else { return Ok(Level::INFO) };
    serde_json::from_str::<serde_json::Value>(json)
        .map_err(|error| error.to_string())
        .and_then(|config| named(config["level"].as_str().unwrap_or_default()))
        .map_err(|error| format!("zap-logger-config: {error}"))
}

fn named(name: &str) -> Result<Level, String> {
    match name.to_ascii_lowercase().as_str() {
        "debug" => Ok(Level::DEBUG),
        "info" | "" => Ok(Level::INFO),
        "warn" | "warning" => Ok(Level::WARN),
        "error" | "dpanic" | "panic" | "fatal" => Ok(Level::ERROR),
        _ => Err(format!("`{name}` is not a log level")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_components_level_wins_over_the_common_one() {
        let of = |pairs: &[(&str, &str)]| {
            level(&pairs.iter().map(|(key, value)| (key.to_string(), value.to_string())).collect(), "activator")
        };
        let common = ("zap-logger-config", r#"{"level": "warn"}"#);
        assert_eq!(of(&[("loglevel.webhook", "debug")]), Ok(Level::INFO));
        assert_eq!(of(&[common]), Ok(Level::WARN));
        assert_eq!(of(&[common, ("loglevel.activator", "DEBUG")]), Ok(Level::DEBUG));
        assert_eq!(of(&[("loglevel.activator", "loud")]), Err("loglevel.activator: `loud` is not a log level".into()));
    }
}
