//! Typed access to a trigger's settings, with errors that name the key and never show its value.

use crate::credentials::{FROM_ENV, Resolved};
use crate::trigger::Invalid;
use std::collections::BTreeMap;
use std::time::Duration;

/// KEDA's default for HTTP scalers.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(3);
const TIMEOUT_MAX: Duration = Duration::from_secs(60);

/// A trigger's metadata and the values that it refers to.
#[derive(Clone, Copy)]
pub(crate) struct Fields<'a> {
    pub(crate) metadata: &'a BTreeMap<String, String>,
    pub(crate) resolved: &'a Resolved,
}

pub(crate) fn invalid(key: &str, problem: impl Into<String>) -> Invalid {
    Invalid::new(format!("metadata.{key}"), problem)
}

impl<'a> Fields<'a> {
    /// A value of the metadata. An empty one counts as missing, as in KEDA.
    pub(crate) fn text(&self, key: &str) -> Option<&'a str> {
        self.metadata.get(key).map(|text| text.trim()).filter(|text| !text.is_empty())
    }

    pub(crate) fn required(&self, key: &str) -> Result<&'a str, Invalid> {
        self.text(key).ok_or_else(|| invalid(key, "is required"))
    }

    /// A connection setting: from the metadata, else from `KEYFromEnv`, else from `authenticationRef`.
    pub(crate) fn parameter(&self, key: &str) -> Result<Option<&'a str>, Invalid> {
        let from_env = format!("{key}{FROM_ENV}");
        let value = if self.text(key).is_some() {
            self.metadata.get(key)
        } else if self.text(&from_env).is_some() {
            let unset = || invalid(&from_env, "names a variable that is not set");
            Some(self.resolved.variables.get(&from_env).ok_or_else(unset)?)
        } else {
            self.resolved.parameters.get(key)
        };
        Ok(value.map(String::as_str).filter(|text| !text.is_empty()))
    }

    /// A connection setting that KEDA knows under two names.
    pub(crate) fn either(&self, key: &str, alias: &str) -> Result<Option<&'a str>, Invalid> {
        self.parameter(key)?.map_or_else(|| self.parameter(alias), |value| Ok(Some(value)))
    }

    pub(crate) fn flag(&self, key: &str) -> Result<bool, Invalid> {
        self.text(key).map_or(Ok(false), |text| boolean(key, text))
    }

    pub(crate) fn number(&self, key: &str) -> Result<Option<f64>, Invalid> {
        let parse = |text: &str| text.parse().ok().filter(|number: &f64| number.is_finite());
        let malformed = || invalid(key, "must be a number such as 10 or 0.5");
        self.text(key).map(|text| parse(text).ok_or_else(malformed)).transpose()
    }

    /// A whole number that is not negative.
    pub(crate) fn count(&self, key: &str) -> Result<Option<u32>, Invalid> {
        match self.number(key)? {
            Some(number) if f64::from(number as u32) != number => Err(invalid(key, "must be a whole number from 0")),
            number => Ok(number.map(|number| number as u32)),
        }
    }

    /// The value that one pod handles. Without a default, the key is required.
    pub(crate) fn target(&self, key: &str, default: Option<f64>) -> Result<f64, Invalid> {
        match self.number(key)?.or(default) {
            None => Err(invalid(key, "is required")),
            // The HPA computes in thousandths.
            Some(target) if target < 0.001 => Err(invalid(key, "must be at least 0.001")),
            Some(target) => Ok(target),
        }
    }

    /// `timeout`, in milliseconds or with a unit.
    pub(crate) fn timeout(&self) -> Result<Duration, Invalid> {
        let parse = |text: &str| text.parse().map(Duration::from_millis).or_else(|_| model::duration::parse(text));
        match self.text("timeout").map(parse) {
            None | Some(Ok(Duration::ZERO)) => Ok(TIMEOUT),
            Some(Ok(timeout)) if timeout <= TIMEOUT_MAX => Ok(timeout),
            Some(_) => Err(invalid("timeout", "must be milliseconds or a duration such as 5s, at most 60s")),
        }
    }

    /// A list in the form `a=1,b=2`.
    pub(crate) fn pairs(&self, key: &str) -> Result<Vec<(&'a str, &'a str)>, Invalid> {
        let entries = self.parameter(key)?.unwrap_or_default().split(',').filter(|entry| !entry.trim().is_empty());
        let pair = |entry: &'a str| entry.split_once('=').map(|(name, value)| (name.trim(), value.trim()));
        entries.map(|entry| pair(entry).ok_or_else(|| invalid(key, "must have the form a=1,b=2"))).collect()
    }

    /// Refuses every key but `settings` and `parameters`. The latter may also end in `FromEnv`.
    pub(crate) fn allow(&self, settings: &[&str], parameters: &[&[&str]]) -> Result<(), Invalid> {
        let parameters = parameters.concat();
        let from_env = parameters.iter().map(|key| format!("{key}{FROM_ENV}"));
        let known: Vec<String> =
            settings.iter().chain(&parameters).map(|&key| key.to_owned()).chain(from_env).collect();
        let Some(unknown) = self.metadata.keys().find(|key| !known.contains(key)) else { return Ok(()) };
        // A missing space in `{password:secret}` makes the secret part of the key.
        let word = unknown.split(|c: char| !c.is_alphanumeric() && c != '_' && c != '-').next().unwrap_or_default();
        Err(match input::closest(word, known.iter().map(String::as_str)) {
            Some(_) if word != unknown => invalid(word, "must be followed by a colon and a space"),
            Some(near) => invalid(word, format!("unknown key; did you mean `{near}`?")),
            None => invalid(word, "unknown or unsupported key; docs/reference/triggers.md lists the keys of each type"),
        })
    }
}

/// Go's spellings, YAML 1.1's, and those of KEDA's `tls` parameter.
pub(crate) fn boolean(key: &str, text: &str) -> Result<bool, Invalid> {
    match text.trim().to_ascii_lowercase().as_str() {
        "true" | "t" | "1" | "yes" | "on" | "enable" => Ok(true),
        "false" | "f" | "0" | "no" | "off" | "disable" => Ok(false),
        _ => Err(invalid(key, "must be true or false")),
    }
}
