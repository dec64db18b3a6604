//! Guards in the form that users write on every platform.

use super::cors::{AllowedOrigins, Cors, Wildcard};
use super::{BasicAuth, ExternalAuth, FixedResponse, Guards, HttpsRedirect, Ranges, RateLimit, UserSource};
use crate::rule::bounded;
use crate::text::{List, Size, Text};
use crate::{PathMatch, StaticResponse};
use serde::{Deserialize, Deserializer};
use serde_json::Value;
use std::num::NonZeroU32;
use std::str::FromStr;
use std::time::Duration;

/// Longer periods would need more memory than the limiter has.
const PERIOD_MAX: Duration = Duration::from_secs(3600);

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct GuardsSpec {
    #[serde(default, deserialize_with = "present")]
    allow: Option<List>,
    deny: Option<List>,
    #[serde(alias = "https-redirect")]
    https_redirect: Option<Text<Switch>>,
    #[serde(alias = "rate-limit")]
    rate_limit: Option<RateSpec>,
    #[serde(alias = "max-connections")]
    max_connections: Option<Text<NonZeroU32>>,
    responses: Option<Vec<ResponseSpec>>,
    cors: Option<CorsSpec>,
    #[serde(alias = "max-body-size")]
    max_body_size: Option<Text<Size>>,
    #[serde(default, deserialize_with = "present", alias = "basic-auth")]
    basic_auth: Option<BasicSpec>,
    #[serde(default, deserialize_with = "present", alias = "external-auth")]
    external_auth: Option<ExternalSpec>,
}

/// An access check whose value was left out is an error, and not the same as no check.
fn present<'de, D: Deserializer<'de>, T: Deserialize<'de>>(input: D) -> Result<Option<T>, D::Error> {
    T::deserialize(input).map(Some)
}

struct Switch(bool);

impl FromStr for Switch {
    type Err = String;

    fn from_str(text: &str) -> Result<Switch, String> {
        match text.to_ascii_lowercase().as_str() {
            "true" | "yes" | "on" => Ok(Switch(true)),
            "false" | "no" | "off" => Ok(Switch(false)),
            _ => Err(format!("{text:?} is neither true nor false")),
        }
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RateSpec {
    requests: Text<NonZeroU32>,
    per: Option<Text>,
    burst: Option<Text<u32>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct ResponseSpec {
    #[serde(alias = "path-prefix")]
    path_prefix: String,
    status: Option<Text<u16>>,
    #[serde(alias = "content-type")]
    content_type: Option<String>,
    body: Option<Text>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct CorsSpec {
    #[serde(alias = "allow-origins")]
    allow_origins: List,
    #[serde(default, alias = "allow-methods")]
    allow_methods: List,
    #[serde(default, alias = "allow-headers")]
    allow_headers: List,
    #[serde(default, alias = "expose-headers")]
    expose_headers: List,
    #[serde(alias = "allow-credentials")]
    allow_credentials: Option<Text<Switch>>,
    #[serde(alias = "max-age")]
    max_age: Option<Text<u32>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct BasicSpec {
    file: Option<Text>,
    secret: Option<Text>,
    realm: Option<Text>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct ExternalSpec {
    url: String,
    method: Option<String>,
    #[serde(default, alias = "response-headers")]
    response_headers: List,
    #[serde(alias = "sign-in")]
    sign_in: Option<String>,
}

fn at<T>(field: &str, result: Result<T, String>) -> Result<T, String> {
    result.map_err(|error| format!("{field}: {error}"))
}

impl GuardsSpec {
    /// Reads and resolves a mapping. An error starts with the field inside it.
    pub fn read(value: Value) -> Result<Guards, String> {
        if !value.is_object() {
            return Err("must be a mapping, such as {allow: [10.0.0.0/8]}".into());
        }
        serde_path_to_error::deserialize::<_, GuardsSpec>(value).map_err(|error| error.to_string())?.resolve()
    }

    /// An error starts with its field.
    pub fn resolve(self) -> Result<Guards, String> {
        let responses = self.responses.unwrap_or_default();
        bounded("responses", responses.len())?;
        let response = |(index, spec): (usize, ResponseSpec)| {
            spec.resolve().map_err(|error| format!("responses[{index}].{error}"))
        };
        Ok(Guards {
            allow: at("allow", self.allow.as_ref().map(Ranges::new).transpose())?,
            deny: at("deny", self.deny.filter(|list| !list.0.is_empty()).as_ref().map(Ranges::new).transpose())?,
            https_redirect: match self.https_redirect {
                Some(Text(Switch(true))) => Some(HttpsRedirect::Always),
                Some(Text(Switch(false))) => Some(HttpsRedirect::Never),
                None => None,
            },
            rate_limits: Vec::from_iter(self.rate_limit.map(RateSpec::resolve).transpose()?),
            max_connections: self.max_connections.map(|count| count.0.get()),
            responses: responses.into_iter().enumerate().map(response).collect::<Result<_, _>>()?,
            cors: self.cors.map(CorsSpec::resolve).transpose()?,
            max_body_bytes: self.max_body_size.map(|size| size.0.0).filter(|bytes| *bytes > 0),
            basic_auth: self.basic_auth.map(BasicSpec::resolve).transpose()?,
            external_auth: self.external_auth.map(ExternalSpec::resolve).transpose()?,
            ..Guards::default()
        })
    }
}

impl RateSpec {
    fn resolve(self) -> Result<RateLimit, String> {
        let period = at("rateLimit.per", model::duration::parse_lenient(self.per.as_ref().map_or("1s", |per| &per.0)))?;
        if !(Duration::from_secs(1)..=PERIOD_MAX).contains(&period) {
            return Err("rateLimit.per: must be between 1s and 1h".into());
        }
        let requests = self.requests.0.get();
        match self.burst.map_or(requests, |burst| burst.0) {
            burst if burst < requests => {
                Err(format!("rateLimit.burst: must be at least requests, which is {requests}"))
            }
            burst => Ok(RateLimit { requests, period, burst }),
        }
    }
}

impl ResponseSpec {
    fn resolve(self) -> Result<FixedResponse, String> {
        let path = match self.path_prefix.strip_suffix('*') {
            Some(start) => PathMatch::StartsWith(start.into()),
            None => PathMatch::Prefix(self.path_prefix.into()),
        };
        if path.text().contains('*') {
            return Err("pathPrefix: * may only be the last character".into());
        }
        crate::rule::valid_path("pathPrefix", path.text())?;
        let status = self.status.map(|status| status.0);
        let body = self.body.map(|body| body.0);
        let response = StaticResponse { path: "/".into(), status, content_type: self.content_type, body };
        response.validate().map(|()| FixedResponse { path, response })
    }
}

impl CorsSpec {
    fn resolve(self) -> Result<Cors, String> {
        let methods = List(self.allow_methods.0.iter().map(|method| method.to_ascii_uppercase()).collect());
        let cors = Cors {
            origins: at("cors.allowOrigins", AllowedOrigins::new(&self.allow_origins, Wildcard::AnyLabels))?,
            methods: at("cors.allowMethods", Cors::list(&methods))?,
            headers: at("cors.allowHeaders", Cors::list(&self.allow_headers))?,
            expose_headers: at("cors.exposeHeaders", Cors::list(&self.expose_headers))?,
            credentials: self.allow_credentials.is_some_and(|on| on.0.0),
            max_age: self.max_age.map_or(5, |seconds| seconds.0),
        };
        Ok(cors.with_credentials_from_any_origin())
    }
}

impl BasicSpec {
    fn resolve(self) -> Result<BasicAuth, String> {
        let source = match (self.file, self.secret) {
            (Some(file), None) => UserSource::File(file.0.into()),
            (None, Some(secret)) => UserSource::Secret(secret.0),
            _ => return Err("basicAuth: set either file or secret".into()),
        };
        at("basicAuth.realm", BasicAuth::new(source, self.realm.as_ref().map(|realm| &*realm.0)))
    }
}

impl ExternalSpec {
    fn resolve(self) -> Result<ExternalAuth, String> {
        let mut auth = at("externalAuth.url", ExternalAuth::new(&self.url))?;
        at("externalAuth.method", self.method.iter().try_for_each(|name| auth.set_method(name)))?;
        at("externalAuth.responseHeaders", auth.set_response_headers(&self.response_headers))?;
        at("externalAuth.signIn", self.sign_in.iter().try_for_each(|url| auth.set_sign_in(url, "rd")))?;
        Ok(auth)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn an_error_names_its_field() {
        for (guards, field) in [
            (json!({"alow": []}), "alow"),
            (json!({"allow": null}), "allow"),
            (json!({"allow": []}), "allow"),
            (json!({"deny": "10.0.0.0/33"}), "deny"),
            (json!({"basicAuth": null}), "basicAuth"),
            (json!({"basicAuth": {"file": "a", "realm": "a\nb"}}), "basicAuth.realm"),
            (json!({"externalAuth": null}), "externalAuth"),
            (json!({"externalAuth": {"url": "/a", "responseHeaders": ["Host"]}}), "externalAuth.responseHeaders"),
            (json!({"rateLimit": {"requests": 0}}), "rateLimit.requests"),
            (json!({"rateLimit": {"requests": 5, "per": "1ms"}}), "rateLimit.per"),
            (json!({"rateLimit": {"requests": 5, "burst": 2}}), "rateLimit.burst"),
            (json!({"maxBodySize": "big"}), "maxBodySize"),
            (json!({"responses": [{"pathPrefix": "/*.php"}]}), "responses[0].pathPrefix"),
            (json!({"responses": [{"pathPrefix": "/", "status": 101}]}), "responses[0].status"),
            (json!({"cors": {"allowOrigins": "example.com"}}), "cors.allowOrigins"),
        ] {
            let error = GuardsSpec::read(guards).unwrap_err();
            assert!(error.starts_with(&format!("{field}:")), "{error}");
        }
    }
}
