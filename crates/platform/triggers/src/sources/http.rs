//! The authenticated GET that `prometheus` and `metrics-api` share.

use crate::failure::Failure;
use crate::fields::{Fields, invalid};
use crate::network::{self, Network};
use crate::trigger::Invalid;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::StatusCode;
use http::header::{AUTHORIZATION, HeaderMap, HeaderName, HeaderValue};
use reqwest::{Client, Url, redirect};
use runtime::tls::client::InMemory;
use std::net::IpAddr;

/// The keys that [`Request::new`] reads as connection settings.
pub(super) const PARAMETERS: &[&str] = &[
    "authModes",
    "authMode",
    "bearerToken",
    "token",
    "username",
    "password",
    "customAuthHeader",
    "customAuthValue",
    "apiKey",
    "method",
    "keyParamName",
    "customHeaders",
    "ca",
    "cert",
    "key",
];
const BODY_MAX: usize = 4 << 20;
const REDIRECTS_MAX: usize = 5;

/// What to request, and with which credentials.
pub(crate) struct Request {
    pub(super) url: Url,
    headers: HeaderMap,
    tls: InMemory,
    timeout: std::time::Duration,
    /// Every form in which a credential is sent.
    pub(crate) secrets: Vec<String>,
}

/// A [`Request`] with its connection pool.
pub(crate) struct Endpoint {
    url: Url,
    client: Client,
    network: Network,
}

impl Request {
    /// Reads the URL from `key`, and the authentication and TLS settings.
    pub(super) fn new(fields: Fields<'_>, key: &str) -> Result<Request, Invalid> {
        let text = fields.parameter(key)?.ok_or_else(|| invalid(key, "is required"))?;
        let url = Url::parse(text).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
        let url = url.ok_or_else(|| invalid(key, "must be a URL that starts with http:// or https://"))?;
        let tls = network::tls_settings(fields, ["ca", "cert", "key"])?;
        if url.scheme() == "http" && network::has_certificates(&tls) {
            return Err(invalid(
                key,
                "is in clear text, but the trigger has certificates; use https://, or remove them",
            ));
        }
        let mut request =
            Request { url, headers: HeaderMap::new(), tls, timeout: fields.timeout()?, secrets: Vec::new() };
        request.take_userinfo(key)?;
        for (name, value) in fields.pairs("customHeaders")? {
            request.header("customHeaders", name, value)?;
        }
        for mode in modes(fields)? {
            request.authenticate(fields, mode)?;
        }
        let encoded = request.url.query().unwrap_or_default().split('&').filter_map(|pair| pair.split_once('='));
        request.secrets.extend(encoded.map(|(_, value)| value.to_owned()));
        request.secrets.extend(request.url.query_pairs().map(|(_, value)| value.into_owned()));
        Ok(request)
    }

    /// Moves `user:password@` out of the URL and into a header.
    fn take_userinfo(&mut self, key: &str) -> Result<(), Invalid> {
        let decode = |text: &str| percent_encoding::percent_decode_str(text).decode_utf8_lossy().into_owned();
        let username = decode(self.url.username());
        let password = decode(self.url.password().unwrap_or_default());
        if username.is_empty() && password.is_empty() {
            return Ok(());
        }
        // These only fail for a URL without a host.
        let _ = (self.url.set_username(""), self.url.set_password(None));
        self.basic(key, &username, &password)
    }

    fn authenticate(&mut self, fields: Fields<'_>, mode: &str) -> Result<(), Invalid> {
        let missing = |key: &str| invalid(key, format!("is required for `{mode}` authentication"));
        let required = |key: &str| fields.parameter(key)?.ok_or_else(|| missing(key));
        match mode {
            "bearer" => {
                let token = fields.either("bearerToken", "token")?.ok_or_else(|| missing("bearerToken"))?;
                self.secrets.push(token.trim().to_owned());
                self.header("bearerToken", AUTHORIZATION.as_str(), &format!("Bearer {}", token.trim()))
            }
            "basic" => self.basic("username", required("username")?, fields.parameter("password")?.unwrap_or_default()),
            "custom" => self.header("customAuthValue", required("customAuthHeader")?, required("customAuthValue")?),
            "apiKey" => {
                let key = required("apiKey")?;
                let name = fields.parameter("keyParamName")?;
                match fields.parameter("method")? {
                    None | Some("header") => self.header("apiKey", name.unwrap_or("X-API-KEY"), key),
                    Some("query") => {
                        self.url.query_pairs_mut().append_pair(name.unwrap_or("api_key"), key);
                        Ok(())
                    }
                    Some(_) => Err(invalid("method", "must be header or query")),
                }
            }
            "tls" => required("cert").map(drop),
            _ => Err(invalid("authModes", "must be a list of bearer, basic, custom, apiKey and tls")),
        }
    }

    fn basic(&mut self, key: &str, username: &str, password: &str) -> Result<(), Invalid> {
        self.secrets.extend([username.to_owned(), password.to_owned()]);
        let encoded = STANDARD.encode(format!("{username}:{password}"));
        self.header(key, AUTHORIZATION.as_str(), &format!("Basic {encoded}"))
    }

    fn header(&mut self, key: &str, name: &str, value: &str) -> Result<(), Invalid> {
        self.secrets.push(value.to_owned());
        let (Ok(name), Ok(mut value)) =
            (HeaderName::try_from(name.trim()), HeaderValue::from_bytes(value.trim().as_bytes()))
        else {
            return Err(invalid(key, "does not make a valid HTTP header"));
        };
        value.set_sensitive(true);
        match self.headers.try_insert(name, value) {
            Ok(None) => Ok(()),
            _ => Err(invalid(key, "sets a header that another setting also sets")),
        }
    }

    pub(super) async fn open(mut self, network: Network) -> Result<Endpoint, Failure> {
        if self.url.scheme() == "http" {
            // The client needs a TLS configuration even so. This one needs no system roots.
            self.tls.skip_verification = true;
        }
        // reqwest would forward custom headers and the client certificate to another origin.
        let origin = self.url.origin();
        let redirects = redirect::Policy::custom(move |attempt| {
            let allowed = attempt.url().origin() == origin && attempt.previous().len() <= REDIRECTS_MAX;
            if allowed { attempt.follow() } else { attempt.stop() }
        });
        let client = Client::builder()
            .tls_backend_preconfigured(network::tls_config(self.tls).await?)
            .dns_resolver(network.clone())
            // The client divides this among a name's addresses, so that one that drops packets does not take it all.
            .connect_timeout(self.timeout)
            .no_proxy()
            .redirect(redirects)
            .referer(false)
            .user_agent(concat!("zeroscale/", env!("CARGO_PKG_VERSION")))
            .default_headers(self.headers)
            .build();
        Ok(Endpoint { url: self.url, client: client.map_err(failed)?, network })
    }
}

/// `authModes`, or else the modes whose credentials are given.
fn modes<'a>(fields: Fields<'a>) -> Result<Vec<&'a str>, Invalid> {
    if let Some(modes) = fields.either("authModes", "authMode")? {
        return Ok(modes.split(',').map(str::trim).collect());
    }
    let implied = [
        ("bearer", fields.either("bearerToken", "token")?),
        ("basic", fields.either("username", "password")?),
        ("custom", fields.either("customAuthHeader", "customAuthValue")?),
        ("apiKey", fields.parameter("apiKey")?),
    ];
    Ok(implied.into_iter().filter_map(|(mode, given)| given.and(Some(mode))).collect())
}

impl Endpoint {
    pub(super) async fn get(&self) -> Result<(StatusCode, Vec<u8>), Failure> {
        // reqwest does not pass an IP address to the resolver.
        let host = network::unbracketed(self.url.host_str().unwrap_or_default());
        if host.parse::<IpAddr>().is_ok() {
            self.network.resolve(host, 0).await.map_err(|error| Failure::caused_by("cannot connect", &error))?;
        }
        let mut response = self.client.get(self.url.clone()).send().await.map_err(failed)?;
        let status = response.status();
        if status.is_redirection() {
            return Err(Failure::new(format!(
                "HTTP {status}: redirects to another origin or in a loop are not followed"
            )));
        }
        let mut body = Vec::new();
        while let Some(chunk) = response.chunk().await.map_err(failed)? {
            if body.len() + chunk.len() > BODY_MAX {
                return Err(Failure::new(format!("the response is larger than {} MiB", BODY_MAX >> 20)));
            }
            body.extend_from_slice(&chunk);
        }
        Ok((status, body))
    }
}

fn failed(error: reqwest::Error) -> Failure {
    let summary = if error.is_connect() { "cannot connect" } else { "the request failed" };
    Failure::caused_by(summary, &error.without_url())
}
