//! Per-service rules, in the form that users write on every platform.

use crate::rule::{bounded, valid_path};
use http::{HeaderName, HeaderValue};
use serde::{Deserialize, Serialize};

/// Largest static response or waiting page text, in bytes.
const TEXT_MAX: usize = 16 * 1024;

/// What the activator does with a service's requests before it queues them.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ServiceRules {
    /// The first that matches responds.
    pub static_responses: Vec<StaticResponse>,
    /// Shown to browsers while the service has no ready pod.
    pub waiting_page: Option<WaitingPage>,
    /// Which requests prefer the same pod.
    pub affinity: Option<Affinity>,
}

/// A response to GET and HEAD that neither wakes the service nor keeps it awake.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct StaticResponse {
    /// The exact path, without a query.
    pub path: String,
    /// Default: 200.
    pub status: Option<u16>,
    /// Default: plain text.
    #[serde(alias = "content-type")]
    pub content_type: Option<String>,
    /// At most 16 KiB.
    pub body: Option<String>,
}

/// A page that browsers get while the service starts. It reloads until the app responds.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct WaitingPage {
    /// The heading, as plain text.
    pub title: Option<String>,
    /// A paragraph, as plain text.
    pub message: Option<String>,
}

/// Which requests go to the same pod.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Affinity {
    /// The name of a request header.
    pub header: Option<String>,
    /// The name of a cookie.
    pub cookie: Option<String>,
    /// Gives the client a tag of its pod, so that a session which the app issues stays there. Needs neither header nor
    /// cookie.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub sticky: bool,
}

impl Affinity {
    /// Requests from the same address. Only a platform sets it, after it has validated the user's rules.
    pub const CLIENT_ADDRESS: Affinity = Affinity { header: None, cookie: None, sticky: false };
}

impl ServiceRules {
    pub fn is_sticky(&self) -> bool {
        self.affinity.as_ref().is_some_and(|affinity| affinity.sticky)
    }

    /// Platforms publish a user's rules only if they pass.
    ///
    /// # Errors
    /// Names the first invalid field.
    pub fn validate(&self) -> Result<(), String> {
        self.validate_static_responses()?;
        self.validate_waiting_page()?;
        self.validate_affinity()
    }

    pub fn validate_static_responses(&self) -> Result<(), String> {
        bounded("staticResponses", self.static_responses.len())?;
        for (index, response) in self.static_responses.iter().enumerate() {
            response.validate().map_err(|error| format!("staticResponses[{index}].{error}"))?;
        }
        Ok(())
    }

    pub fn validate_waiting_page(&self) -> Result<(), String> {
        let Some(page) = &self.waiting_page else { return Ok(()) };
        short("waitingPage.title", &page.title)?;
        short("waitingPage.message", &page.message)
    }

    pub fn validate_affinity(&self) -> Result<(), String> {
        let (field, name) = match &self.affinity {
            None | Some(Affinity { header: None, cookie: None, sticky: true }) => return Ok(()),
            Some(Affinity { header: Some(name), cookie: None, sticky: true }) if !can_carry_tag(name) => {
                return Err(format!(
                    "affinity.header: with sticky, name the header in which the app issues an id, not {name}"
                ));
            }
            Some(Affinity { header: Some(name), cookie: None, .. }) => ("header", name),
            Some(Affinity { header: None, cookie: Some(name), .. }) => ("cookie", name),
            Some(_) => return Err("affinity: set either header or cookie".into()),
        };
        // Cookie names are tokens, like header names.
        name.parse::<HeaderName>().map(drop).map_err(|_| format!("affinity.{field}: {name:?} is not a {field} name"))
    }
}

impl StaticResponse {
    pub(crate) fn validate(&self) -> Result<(), String> {
        valid_path("path", &self.path)?;
        match self.status {
            Some(status @ (204 | 205 | 304)) if self.body.as_ref().is_some_and(|body| !body.is_empty()) => {
                return Err(format!("body: a {status} response has none"));
            }
            None | Some(200..=599) => {}
            Some(status) => return Err(format!("status: {status} is not between 200 and 599")),
        }
        if let Some(value) =
            self.content_type.as_ref().filter(|value| HeaderValue::from_bytes(value.as_bytes()).is_err())
        {
            return Err(format!("contentType: {value:?} is not a header value"));
        }
        short("body", &self.body)
    }
}

/// A tag would corrupt the headers that frame a message or hold cookies.
fn can_carry_tag(header: &str) -> bool {
    let reserved = "host connection upgrade content-length content-type transfer-encoding te trailer cookie set-cookie";
    !reserved.split(' ').any(|name| name.eq_ignore_ascii_case(header))
}

fn short(field: &str, text: &Option<String>) -> Result<(), String> {
    match text {
        Some(text) if text.len() > TEXT_MAX => Err(format!("{field}: {} bytes; the limit is {TEXT_MAX}", text.len())),
        _ => Ok(()),
    }
}
