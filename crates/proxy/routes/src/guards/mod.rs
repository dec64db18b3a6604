//! Guards: what a request must pass before it can wake a service or count as load.

mod combine;
pub mod cors;
pub mod names;
pub mod spec;
pub mod users;

use crate::rule::{bounded, changeable};
use crate::template::Template;
use crate::text::List;
use crate::{PathMatch, StaticResponse};
use cors::Cors;
use http::{HeaderName, HeaderValue, Method, StatusCode, Uri};
use ipnet::IpNet;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use users::Users;

/// A country's address ranges fit.
const RANGES_MAX: usize = 100_000;

/// The guards of a rule, in the order in which they run.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Guards {
    /// An access check cannot be carried out, so every request is refused.
    pub closed: bool,
    pub deny: Option<Ranges>,
    pub allow: Option<Ranges>,
    pub https_redirect: Option<HttpsRedirect>,
    pub rate_limits: Vec<RateLimit>,
    /// Requests of one client that are in progress.
    pub max_connections: Option<u32>,
    /// The position of the rule that has set its own rate limit, which then counts apart from the route's.
    pub rate_owner: Option<usize>,
    /// The same for `max_connections`.
    pub connections_owner: Option<usize>,
    /// Clients that neither limit applies to.
    pub unlimited: Option<Ranges>,
    /// For requests beyond either limit. Default: 429.
    pub limit_status: Option<StatusCode>,
    /// The first that matches responds.
    pub responses: Vec<FixedResponse>,
    pub cors: Option<Cors>,
    pub max_body_bytes: Option<u64>,
    pub basic_auth: Option<BasicAuth>,
    pub external_auth: Option<ExternalAuth>,
}

impl Guards {
    pub fn closed() -> Arc<Guards> {
        Arc::new(Guards { closed: true, ..Guards::default() })
    }

    /// True if they keep some clients out altogether.
    pub fn controls_access(&self) -> bool {
        let has_auth = self.basic_auth.is_some() || self.external_auth.is_some();
        self.closed || has_auth || self.allow.is_some() || self.deny.is_some() || !self.responses.is_empty()
    }

    /// True if an access check cannot be carried out.
    pub fn refuses_all(&self) -> bool {
        self.closed || self.basic_auth.as_ref().is_some_and(|auth| auth.users.is_none())
    }

    /// With the users of its basic auth. If `load` has none, requests are refused.
    pub fn with_users(self: &Arc<Guards>, load: impl FnOnce(&UserSource) -> Option<Arc<Users>>) -> Arc<Guards> {
        let Some(auth) = &self.basic_auth else { return self.clone() };
        let basic_auth = Some(BasicAuth { users: load(&auth.source), ..auth.clone() });
        Arc::new(Guards { basic_auth, ..Guards::clone(self) })
    }
}

/// Address ranges, merged and sorted for a binary search.
#[derive(Clone, Debug, PartialEq)]
pub struct Ranges(Arc<[IpNet]>);

impl Ranges {
    /// An empty list is an error, because it could mean everybody or nobody.
    pub fn new(List(entries): &List) -> Result<Ranges, String> {
        if entries.is_empty() || entries.len() > RANGES_MAX {
            return Err(format!("{} ranges; list between 1 and {RANGES_MAX}", entries.len()));
        }
        let parse = |text: &String| {
            let range = text.parse().or_else(|_| text.parse::<IpAddr>().map(IpNet::from));
            let range = range.map_err(|_| format!("{text:?} is not an address or a range such as 10.0.0.0/8"))?;
            // Clients with a mapped address are looked up as IPv4.
            let mapped =
                if range.addr() == range.addr().to_canonical() { None } else { range.prefix_len().checked_sub(96) };
            Ok(mapped.and_then(|length| IpNet::new(range.addr().to_canonical(), length).ok()).unwrap_or(range))
        };
        entries.iter().map(parse).collect::<Result<_, String>>().map(Ranges::merged)
    }

    fn merged(ranges: Vec<IpNet>) -> Ranges {
        let mut ranges = IpNet::aggregate(&ranges);
        ranges.sort_unstable_by_key(IpNet::network);
        Ranges(ranges.into())
    }

    pub fn contains(&self, address: IpAddr) -> bool {
        self.around(address).is_some()
    }

    /// The range that has this address.
    fn around(&self, address: IpAddr) -> Option<&IpNet> {
        let after = self.0.partition_point(|range| range.network() <= address);
        self.0[..after].last().filter(|range| range.contains(&address))
    }
}

/// Which unencrypted requests are redirected to HTTPS.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum HttpsRedirect {
    Always,
    /// All but those for an ACME challenge, which must work before the host has a certificate.
    ExceptChallenges,
    /// Those whose host has a certificate here.
    WithCertificate,
    /// None, not even those that would be asked for a password which they could send over TLS.
    Never,
}

/// A limit for each client.
#[derive(Clone, Copy, Debug, PartialEq, Hash)]
pub struct RateLimit {
    pub requests: u32,
    pub period: Duration,
    /// What a client that has been idle may send at once.
    pub burst: u32,
}

#[derive(Clone, Debug, PartialEq)]
pub struct FixedResponse {
    pub path: PathMatch,
    /// Its own path is not used.
    pub response: StaticResponse,
}

#[derive(Clone, Debug, PartialEq)]
pub struct BasicAuth {
    pub source: UserSource,
    /// The value of `WWW-Authenticate`.
    pub challenge: HeaderValue,
    /// `None` until the platform has read the source, and while that is invalid.
    pub users: Option<Arc<Users>>,
}

#[derive(Clone, Debug, PartialEq)]
pub enum UserSource {
    /// An htpasswd file.
    File(PathBuf),
    /// A Secret whose key `auth` has such a file.
    Secret(String),
    /// A Secret with a key for each user.
    SecretMap(String),
}

impl BasicAuth {
    /// The error is about the realm.
    pub fn new(source: UserSource, realm: Option<&str>) -> Result<BasicAuth, String> {
        let realm = realm.unwrap_or("Restricted");
        let challenge =
            format!("Basic realm=\"{}\", charset=\"UTF-8\"", realm.replace('\\', "\\\\").replace('"', "\\\""));
        match HeaderValue::try_from(challenge.into_bytes()) {
            Ok(challenge) if realm.len() <= 256 => Ok(BasicAuth { source, challenge, users: None }),
            _ => Err("must be one line of at most 256 bytes".to_owned()),
        }
    }
}

/// Another server decides, from a request with the client's headers and no body.
#[derive(Clone, Debug, PartialEq)]
pub struct ExternalAuth {
    pub server: AuthServer,
    /// On Kubernetes, the route's namespace. It decides which addresses the server may have.
    pub namespace: Arc<str>,
    /// Path and query.
    pub target: Template,
    pub method: Method,
    /// Headers of its response that replace the request's.
    pub response_headers: Vec<HeaderName>,
    /// Where a client is sent after a 401.
    pub sign_in: Option<Template>,
}

#[derive(Clone, Debug, PartialEq)]
pub enum AuthServer {
    /// The routes for the request's own host. A client chooses that name, so it is never looked up in DNS.
    SameHost,
    /// `SCHEME://HOST[:PORT]`.
    Remote(Box<str>),
}

impl ExternalAuth {
    pub fn new(url: &str) -> Result<ExternalAuth, String> {
        let (server, target) = match url.split_once("://") {
            _ if url.starts_with('/') => (AuthServer::SameHost, url),
            // The URL is not quoted, because it may hold a password.
            None => return Err("must start with http://, https:// or /".to_owned()),
            Some((scheme, rest)) => {
                let (authority, target) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
                (AuthServer::new(scheme, authority)?, target)
            }
        };
        let target = format!("{}{target}", if target.starts_with('/') { "" } else { "/" }).parse()?;
        let namespace = Arc::default();
        let response_headers = Vec::new();
        Ok(ExternalAuth { server, namespace, target, method: Method::GET, response_headers, sign_in: None })
    }

    pub fn set_method(&mut self, name: &str) -> Result<(), String> {
        let method = name.to_ascii_uppercase().parse().ok().filter(|method| *method != Method::CONNECT);
        self.method = method.ok_or_else(|| format!("{name:?} is not a method such as GET"))?;
        Ok(())
    }

    pub fn set_response_headers(&mut self, List(names): &List) -> Result<(), String> {
        bounded("the list", names.len())?;
        let parse = |name: &String| name.parse().map_err(|_| format!("{name:?} is not a header name"));
        self.response_headers = names.iter().map(parse).collect::<Result<_, _>>()?;
        self.response_headers.iter().try_for_each(changeable)
    }

    /// Adds the request's URL as `parameter`, unless `url` has that already.
    pub fn set_sign_in(&mut self, url: &str, parameter: &str) -> Result<(), String> {
        let query = url.split_once('?').map(|(_, query)| query);
        let url =
            match query.is_some_and(|query| query.split('&').any(|pair| pair.split('=').next() == Some(parameter))) {
                true => url.to_owned(),
                false => {
                    let separator = if query.is_some() { '&' } else { '?' };
                    format!("{url}{separator}{parameter}=$scheme://$http_host$escaped_request_uri")
                }
            };
        self.sign_in = Some(url.parse()?);
        Ok(())
    }
}

impl AuthServer {
    fn new(scheme: &str, authority: &str) -> Result<AuthServer, String> {
        if ["$host", "$http_host", "$best_http_host"].contains(&&*authority.replace(['{', '}'], "")) {
            return Ok(AuthServer::SameHost);
        }
        let origin = format!("{}://{authority}", scheme.to_ascii_lowercase());
        let is_valid = |uri: Uri| {
            let has_port = authority.len() > uri.host().unwrap_or_default().len();
            matches!(uri.scheme_str(), Some("http" | "https")) && has_port == uri.port().is_some()
        };
        match !authority.contains(['$', '@']) && origin.parse().is_ok_and(is_valid) {
            true => Ok(AuthServer::Remote(origin.into())),
            false => {
                Err("must have http or https, and a fixed host and port or $host alone, without credentials".into())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_search_of_the_ranges_agrees_with_trying_each() {
        let mut random = fastrand::Rng::with_seed(1);
        let mut inside = 0;
        let address = |random: &mut fastrand::Rng| match random.bool() {
            true => IpAddr::from([random.u8(..) & 0xc3, random.u8(..2), 0, random.u8(..4)]),
            false => IpAddr::from([random.u16(1..) & 0xc003 | 4, 0, 0, 0, 0, 0, 0, random.u16(..4)]),
        };
        for _ in 0..500 {
            let ranges: Vec<_> = (0..6).map(|_| IpNet::new(address(&mut random), random.u8(..=32)).unwrap()).collect();
            let merged = Ranges::new(&List(ranges.iter().map(IpNet::to_string).collect())).unwrap();
            for client in (0..20).map(|_| address(&mut random)) {
                assert_eq!(
                    merged.contains(client),
                    ranges.iter().any(|range| range.contains(&client)),
                    "{client} {ranges:?}"
                );
                inside += usize::from(merged.contains(client));
            }
        }
        assert!((1000..9000).contains(&inside), "{inside}");
        assert!(Ranges::new(&List::of("::ffff:10.0.0.0/104")).unwrap().contains([10, 1, 2, 3].into()));
    }

    #[test]
    fn a_client_never_chooses_the_auth_server() {
        let server = |url| ExternalAuth::new(url).map(|auth| auth.server);
        for url in ["https://$host/oauth2/auth", "$scheme://${http_host}/auth", "/auth?next=http://a"] {
            assert_eq!(server(url), Ok(AuthServer::SameHost), "{url}");
        }
        assert_eq!(server("HTTP://a.b:81?x=$host"), Ok(AuthServer::Remote("http://a.b:81".into())));
        for bad in ["a/b", "http://auth.$host/", "http://a$uri", "http://u:p@a/", "ftp://a", "http://a:x", "http://"] {
            assert!(server(bad).is_err(), "{bad}");
        }
    }
}
