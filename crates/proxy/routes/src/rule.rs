//! Routes: which requests match, how they are changed, and where they go.

use crate::guards::users::Users;
use crate::guards::{Guards, UserSource};
use crate::pattern::{Pattern, Subject};
use crate::template::Template;
use http::uri::{Authority, PathAndQuery, Scheme};
use http::{HeaderName, HeaderValue, Method, StatusCode};
use model::revision::RevisionId;
use model::service::Protocol;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

/// Most matches, backends or header changes in one rule.
const LIST_MAX: usize = 64;
/// Headers that describe one connection. Changing them would corrupt the message's framing.
const PROTECTED: [&str; 8] =
    ["connection", "content-length", "expect", "host", "keep-alive", "te", "transfer-encoding", "upgrade"];

/// The rules of one source object.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Route {
    /// Names the source in logs.
    pub name: Arc<str>,
    /// Between equal matches the first wins.
    pub rules: Vec<Rule>,
    /// Knative's probes get this in place of `K-Network-Hash: override`.
    pub probe_hash: Option<HeaderValue>,
}

/// What happens to the requests that match.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Rule {
    /// Any one is enough. None matches every request.
    pub matches: Vec<Match>,
    /// Applied before a backend's own filters.
    pub filters: Filters,
    /// Responds instead of a backend.
    pub redirect: Option<Redirect>,
    /// Share the requests by weight. With no weight at all, requests get 500.
    pub backends: Vec<Backend>,
    /// Limits the whole request, queueing included. Zero lifts a plain upstream's default.
    pub request_timeout: Option<Duration>,
    /// Limits one attempt at a backend. Zero lifts a plain upstream's default.
    pub backend_timeout: Option<Duration>,
    /// Limits a wait for the backend's next bytes.
    pub read_timeout: Option<Duration>,
    /// Limits a wait for the backend to take more of the request body.
    pub send_timeout: Option<Duration>,
    /// Run before all else. A route's rules share the counts of their limits.
    pub guards: Option<Arc<Guards>>,
    /// Applied before the filters.
    pub rewrite: Option<Arc<Rewrite>>,
    /// It takes what the rules that users wrote leave, as a default backend does. It loses to any
    /// other rule for the same path, never serves an auth request, and without backends gives 404.
    pub is_default: bool,
    /// The app gets `X-Scheme` and `X-Forwarded-Scheme`, as from ingress-nginx.
    pub sends_scheme: bool,
    /// The app's `X-Forwarded-For` has only the client's address.
    pub sends_only_client: bool,
    /// The response headers that it adds are for our own responses too, as those of nginx's snippets are.
    pub adds_to_own_responses: bool,
    pub audience: Audience,
    /// Added to the responses with one of the [`SUCCESSES`].
    pub success_headers: Vec<(HeaderName, HeaderValue)>,
    /// Keeps each client at one pod.
    pub sessions: Option<Arc<Sessions>>,
}

/// The statuses for which nginx's `add_header` applies without `always`.
pub const SUCCESSES: [u16; 10] = [200, 201, 204, 206, 301, 302, 303, 304, 307, 308];

/// Where the clients of a rule carry the tag of their pod.
#[derive(Clone, Debug, PartialEq)]
pub enum Sessions {
    /// An attribute has the form `Max-Age=60`.
    Cookie {
        name: String,
        attributes: Vec<String>,
    },
    Header(HeaderName),
}

/// The clients that a rule is for, where a service has several addresses on one machine.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Audience {
    /// The platform makes no difference between its clients.
    #[default]
    Any,
    /// Every client, at an address that the owner has published.
    Public,
    /// Programs of the user who runs Zeroscale. Other clients are routed as if the rule were not there.
    /// `admits_unknown_user`: so are local clients whose user cannot be found out, as from inside a container.
    Owner { admits_unknown_user: bool },
    /// The other services on this machine. `skips_guards`: the service has guards at its other addresses.
    Siblings { skips_guards: bool },
}

/// A new target, made of the request's parts and of the groups of a pattern.
#[derive(Debug, PartialEq)]
pub struct Rewrite {
    /// On the path.
    pub pattern: Option<Pattern>,
    /// The request's query is appended, unless this ends in `?`.
    pub target: Template,
    /// Set if the target is sent to the client, as a redirect.
    pub redirect: Option<StatusCode>,
}

impl Rewrite {
    /// As in nginx, a target with a scheme is a redirect.
    pub fn new(pattern: Option<Pattern>, target: &str) -> Result<Rewrite, String> {
        let redirect = ["http://", "https://", "$scheme"].iter().any(|start| target.starts_with(start));
        Ok(Rewrite { pattern, target: target.parse()?, redirect: redirect.then_some(StatusCode::FOUND) })
    }
}

/// Conditions that must all hold. The best match has the most specific host,
/// then an exact path, the longest prefix, a method, most headers, most parameters.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Match {
    /// On the path, without the query.
    pub path: PathMatch,
    pub method: Option<Method>,
    /// Exact values.
    pub headers: Vec<(HeaderName, HeaderValue)>,
    /// Exact values of query parameters, after percent-decoding.
    pub query: Vec<(Box<str>, Box<str>)>,
    /// One on the path ranks like a prefix of its own length.
    pub patterns: Box<[(Subject, Pattern)]>,
}

impl Match {
    /// Matches the paths that the pattern does.
    pub fn of_pattern(pattern: Pattern) -> Match {
        Match { patterns: [(Subject::Path, pattern)].into(), ..Match::default() }
    }

    pub fn path_pattern(&self) -> Option<&Pattern> {
        self.patterns.iter().find(|(subject, _)| *subject == Subject::Path).map(|(_, pattern)| pattern)
    }

    /// The path or its pattern, as it was written.
    pub fn path_text(&self) -> &str {
        self.path_pattern().map_or(self.path.text(), Pattern::text)
    }

    /// True if its condition on the path holds for a path in normal form.
    pub fn covers(&self, path: &str) -> bool {
        self.path.covers(path) && self.path_pattern().is_none_or(|pattern| pattern.is_match(path.as_bytes()))
    }

    /// The headers that it looks at.
    pub fn header_names(&self) -> impl Iterator<Item = &HeaderName> {
        let patterns = self.patterns.iter().filter_map(|(subject, _)| match subject {
            Subject::Header(name) => Some(name),
            _ => None,
        });
        self.headers.iter().map(|(name, _)| name).chain(patterns)
    }
}

/// A condition on the path.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum PathMatch {
    /// The whole path.
    Exact(Box<str>),
    /// Whole segments: `/a` and `/a/` match `/a` and `/a/b`, but not `/ab`.
    Prefix(Box<str>),
    /// Any path that starts with this text.
    StartsWith(Box<str>),
}

impl Default for PathMatch {
    fn default() -> PathMatch {
        PathMatch::Prefix("/".into())
    }
}

impl PathMatch {
    /// The path as it was written.
    pub fn text(&self) -> &str {
        let (PathMatch::Exact(text) | PathMatch::Prefix(text) | PathMatch::StartsWith(text)) = self;
        text
    }

    fn covers(&self, path: &str) -> bool {
        match self {
            PathMatch::Exact(text) => path == &**text,
            PathMatch::StartsWith(text) => path.starts_with(&**text),
            PathMatch::Prefix(text) => {
                let rest = path.strip_prefix(text.trim_end_matches('/'));
                rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
            }
        }
    }
}

/// Changes to a request and its response.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Filters {
    /// On the way to the backend.
    pub request_headers: HeaderChanges,
    /// On the way to the client.
    pub response_headers: HeaderChanges,
    /// The `Host` that the backend sees.
    pub host: Option<Authority>,
    /// The path that the backend sees. The query is kept.
    pub path: Option<PathRewrite>,
    /// The HTTP version that a revision's sidecar gets, which Knative's passes on to the app.
    pub protocol: Option<Protocol>,
}

/// Header edits, applied in the order of the fields.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct HeaderChanges {
    /// Deletes all values.
    pub remove: Vec<HeaderName>,
    /// Replaces all values.
    pub set: Vec<(HeaderName, HeaderValue)>,
    /// Appends a value.
    pub add: Vec<(HeaderName, HeaderValue)>,
}

/// A new path.
#[derive(Clone, Debug, PartialEq)]
pub enum PathRewrite {
    /// Replaces the whole path.
    Full(Box<str>),
    /// Replaces the part that matched.
    Prefix(Box<str>),
}

/// A redirect. Parts that are not set come from the request.
#[derive(Clone, Debug, PartialEq)]
pub struct Redirect {
    /// 301, 302, 303, 307 or 308.
    pub status: StatusCode,
    /// Without `port`, it also selects the scheme's default port.
    pub scheme: Option<Scheme>,
    /// Without a port.
    pub host: Option<Authority>,
    /// Left out of `Location` if it is the scheme's default.
    pub port: Option<u16>,
    /// The query is kept.
    pub path: Option<PathRewrite>,
}

/// One share of a rule's requests.
#[derive(Clone, Debug, PartialEq)]
pub struct Backend {
    /// Where they go.
    pub target: Target,
    /// Relative to the rule's other backends; zero gets nothing.
    pub weight: u32,
    /// For this share alone.
    pub filters: Filters,
}

/// Where a backend's requests go.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Target {
    /// A revision that we scale: its requests are held, limited and counted.
    Revision(RevisionId),
    /// An entry of [`crate::config::RouteConfig::upstreams`].
    Upstream(Arc<str>),
    /// The routes of another of our ports, without a trip through the network. They may not
    /// lead to a port again.
    Port {
        /// Its key in [`crate::config::RouteConfig::ports`].
        number: u16,
        /// The host to look up there, in place of the request's.
        host: Option<Arc<str>>,
    },
    /// A reference that the platform could not resolve. Its share gets 500.
    Unresolved,
}

impl Route {
    /// The route with the users of its basic auth. Where `load` has none, requests are refused.
    pub fn with_users(self: &Arc<Route>, mut load: impl FnMut(&UserSource) -> Option<Arc<Users>>) -> Arc<Route> {
        let mut route = self.clone();
        let mut loaded = HashMap::new();
        for (index, guards) in self.rules.iter().enumerate().filter_map(|(at, rule)| Some((at, rule.guards.as_ref()?)))
        {
            if guards.basic_auth.is_some() {
                let guards = loaded.entry(Arc::as_ptr(guards)).or_insert_with(|| guards.with_users(&mut load));
                Arc::make_mut(&mut route).rules[index].guards = Some(guards.clone());
            }
        }
        route
    }
}

impl Rule {
    /// Refuses what matches, so that no other rule serves it without its access check.
    pub fn closed(matches: Vec<Match>) -> Rule {
        Rule { matches, guards: Some(Guards::closed()), ..Rule::default() }
    }

    /// True if its guards keep some clients out altogether.
    pub fn controls_access(&self) -> bool {
        self.guards.as_ref().is_some_and(|guards| guards.controls_access())
    }

    /// Checks what the types do not. Platforms publish only rules that pass.
    ///
    /// # Errors
    /// Names the first invalid field.
    pub fn validate(&self) -> Result<(), String> {
        bounded("matches", self.matches.len())?;
        bounded("backends", self.backends.len())?;
        self.matches.iter().try_for_each(|condition| valid_path("path", condition.path.text()))?;
        for filters in self.backends.iter().map(|backend| &backend.filters).chain([&self.filters]) {
            filters.request_headers.validate("request headers")?;
            filters.response_headers.validate("response headers")?;
            filters.path.iter().try_for_each(|path| path.validate("rewrite path"))?;
        }
        bounded("response headers", self.success_headers.len())?;
        self.success_headers.iter().try_for_each(|(name, _)| changeable(name))?;
        if let Some(Sessions::Header(name)) = self.sessions.as_deref() {
            changeable(name)?;
        }
        let Some(redirect) = &self.redirect else { return Ok(()) };
        if ![301, 302, 303, 307, 308].contains(&redirect.status.as_u16()) {
            return Err(format!("redirect status: {} is not 301, 302, 303, 307 or 308", redirect.status.as_u16()));
        }
        redirect.path.iter().try_for_each(|path| path.validate("redirect path"))
    }
}

impl HeaderChanges {
    /// The headers that it touches.
    pub(crate) fn names(&self) -> impl Iterator<Item = &HeaderName> {
        self.remove.iter().chain(self.set.iter().chain(&self.add).map(|(name, _)| name))
    }

    fn validate(&self, field: &str) -> Result<(), String> {
        bounded(field, self.names().count())?;
        self.names().try_for_each(changeable).map_err(|error| format!("{field}: {error}"))
    }
}

pub(crate) fn changeable(name: &HeaderName) -> Result<(), String> {
    match PROTECTED.contains(&name.as_str()) || name.as_str().starts_with("x-zeroscale-") {
        true => Err(format!("{name} is set by the proxy and cannot be changed")),
        false => Ok(()),
    }
}

impl PathRewrite {
    fn validate(&self, field: &str) -> Result<(), String> {
        match self {
            PathRewrite::Prefix(path) if path.is_empty() => Ok(()),
            PathRewrite::Full(path) | PathRewrite::Prefix(path) => valid_path(field, path),
        }
    }
}

pub(crate) fn bounded(field: &str, length: usize) -> Result<(), String> {
    if length > LIST_MAX { Err(format!("{field}: {length} entries; the limit is {LIST_MAX}")) } else { Ok(()) }
}

pub(crate) fn valid_path(field: &str, path: &str) -> Result<(), String> {
    if path.starts_with('/')
        && path.is_ascii()
        && path.parse::<PathAndQuery>().is_ok_and(|parsed| parsed.path() == path)
    {
        return Ok(());
    }
    Err(format!("{field}: {path:?} must start with / and be percent-encoded, without a query"))
}
