//! A pod's secret, by which its sidecar recognises the kubelet and the activators.

use super::fields::Fields;
use super::name::Name;
use http::{HeaderName, HeaderValue};
use std::str::FromStr;
use std::sync::Arc;

/// The request header that carries a [`Secret`]. It never reaches an app.
pub const SECRET: HeaderName = HeaderName::from_static("x-zeroscale-secret");

/// The value that a caller must send. `Debug` does not show it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Secret(Arc<HeaderValue>);

impl Secret {
    /// As the value of [`SECRET`].
    pub fn value(&self) -> &HeaderValue {
        &self.0
    }

    /// Whether the request carries it.
    pub fn is_in(&self, fields: &Fields) -> bool {
        fields.get(Name::Secret).is_some_and(|given| self.is(given))
    }

    /// Takes the same time wherever the first difference is.
    fn is(&self, given: &[u8]) -> bool {
        let own = self.0.as_bytes();
        own.len() == given.len() && own.iter().zip(given).fold(0, |differ, (own, given)| differ | (own ^ given)) == 0
    }
}

impl FromStr for Secret {
    type Err = String;

    fn from_str(text: &str) -> Result<Secret, String> {
        let is_valid = (1..=256).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_graphic());
        let mut value = match HeaderValue::from_str(text) {
            Ok(value) if is_valid => value,
            _ => return Err("must be 1 to 256 ASCII characters without spaces".to_owned()),
        };
        value.set_sensitive(true);
        Ok(Secret(Arc::new(value)))
    }
}
