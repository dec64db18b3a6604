//! One entry of `ingress.routes`. Values are checked while they are deserialized,
//! so that an error carries its field's path.

use super::closed;
use super::guards::Inherited;
use crate::resolve;
use crate::schema::or_default;
use http::uri::{Authority, Scheme};
use http::{HeaderName, HeaderValue, StatusCode};
use routes::pattern::{Pattern, Subject};
use routes::rule::{Match, Rewrite, Route, Rule};
use routes::text::Text;
use routes::{Backend, Filters, HeaderChanges, Host, PathMatch, PathRewrite, Redirect, Target};
use serde::de::Error;
use serde::{Deserialize, Deserializer};
use serde_json::Value;
use std::collections::BTreeMap;
use std::num::NonZeroU16;
use std::sync::Arc;

/// A route and where it applies.
#[derive(PartialEq)]
pub(super) struct Attached {
    pub(super) hosts: Hosts,
    /// Empty for all ports.
    pub(super) ports: Vec<u16>,
    pub(super) route: Arc<Route>,
    /// See [`closed::access`].
    pub(super) access: Value,
}

impl Attached {
    pub(super) fn is_on(&self, port: u16) -> bool {
        self.ports.is_empty() || self.ports.contains(&port)
    }
}

/// One host or a list; none means every host.
#[derive(PartialEq)]
pub(super) struct Hosts(pub(super) Vec<Host>);

impl Default for Hosts {
    fn default() -> Hosts {
        Hosts(vec![Host::Any])
    }
}

impl<'de> Deserialize<'de> for Hosts {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Hosts, D::Error> {
        let hosts: Vec<Text<Host>> = match Value::deserialize(input)? {
            one @ Value::String(_) => Text::deserialize(one).map(|host| vec![host]),
            list => or_default(list),
        }
        .map_err(D::Error::custom)?;
        Ok(if hosts.is_empty() { Hosts::default() } else { Hosts(hosts.into_iter().map(|host| host.0).collect()) })
    }
}

/// `HeaderValue` itself parses only ASCII.
struct Utf8Value(HeaderValue);

impl std::str::FromStr for Utf8Value {
    type Err = http::header::InvalidHeaderValue;

    fn from_str(text: &str) -> Result<Utf8Value, Self::Err> {
        HeaderValue::from_bytes(text.as_bytes()).map(Utf8Value)
    }
}

#[derive(Default, Deserialize)]
#[serde(try_from = "Option<BTreeMap<String, Text<Utf8Value>>>")]
struct HeaderList(Vec<(HeaderName, HeaderValue)>);

impl TryFrom<Option<BTreeMap<String, Text<Utf8Value>>>> for HeaderList {
    type Error = String;

    fn try_from(map: Option<BTreeMap<String, Text<Utf8Value>>>) -> Result<HeaderList, String> {
        let name = |text: String| text.parse().map_err(|_| format!("{text:?} is not a header name"));
        map.into_iter()
            .flatten()
            .map(|(key, value)| Ok((name(key)?, value.0.0)))
            .collect::<Result<_, _>>()
            .map(HeaderList)
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct RouteSpec {
    name: Text,
    #[serde(default)]
    hosts: Hosts,
    ports: Option<Vec<Text<u16>>>,
    #[serde(default, deserialize_with = "present")]
    guards: Option<Value>,
    rules: Vec<RuleSpec>,
}

/// `guards:` without a value is an error, and not the same as no guards.
fn present<'de, D: Deserializer<'de>>(input: D) -> Result<Option<Value>, D::Error> {
    Value::deserialize(input).map(Some)
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct RuleSpec {
    matches: Option<Vec<MatchSpec>>,
    #[serde(default, deserialize_with = "present")]
    guards: Option<Value>,
    request_headers: Option<ChangesSpec>,
    response_headers: Option<ChangesSpec>,
    rewrite: Option<RewriteSpec>,
    redirect: Option<RedirectSpec>,
    timeouts: Option<TimeoutsSpec>,
    backends: Option<Vec<BackendSpec>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct MatchSpec {
    path: Option<Box<str>>,
    path_prefix: Option<Box<str>>,
    path_regex: Option<String>,
    method: Option<String>,
    #[serde(default)]
    headers: HeaderList,
    query: Option<BTreeMap<Box<str>, Text>>,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct ChangesSpec {
    remove: Option<Vec<Text<HeaderName>>>,
    set: HeaderList,
    add: HeaderList,
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct RewriteSpec {
    host: Option<Text<Authority>>,
    path: Option<Box<str>>,
    path_prefix: Option<Box<str>>,
    target: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct RedirectSpec {
    status: Option<Text<StatusCode>>,
    scheme: Option<String>,
    host: Option<Text<Authority>>,
    port: Option<Text<NonZeroU16>>,
    path: Option<Box<str>>,
    path_prefix: Option<Box<str>>,
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct TimeoutsSpec {
    request: Option<Text>,
    backend: Option<Text>,
    read: Option<Text>,
    send: Option<Text>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct BackendSpec {
    revision: Option<String>,
    upstream: Option<String>,
    weight: Option<Text>,
    request_headers: Option<ChangesSpec>,
    response_headers: Option<ChangesSpec>,
}

impl RouteSpec {
    /// `entry` is what it was deserialized from.
    pub(super) fn resolve(self, entry: &Value) -> Result<Attached, String> {
        let guards = Inherited::new(self.guards)?;
        let rules = self.rules.into_iter().enumerate().collect();
        let route = Route {
            name: self.name.0.into(),
            rules: each("rules", Some(rules), |(position, rule)| rule.resolve(&guards, position))?,
            probe_hash: None,
        };
        let ports = self.ports.into_iter().flatten().map(|port| port.0).collect();
        Ok(Attached { hosts: self.hosts, ports, route: Arc::new(route), access: closed::access(entry) })
    }
}

impl RuleSpec {
    fn resolve(self, inherited: &Inherited, position: usize) -> Result<Rule, String> {
        let rewrite = self.rewrite.unwrap_or_default();
        let timeouts = self.timeouts.unwrap_or_default();
        let timeout = |field: &str, text: Option<Text>| {
            text.map(|text| model::duration::parse(&text.0))
                .transpose()
                .map_err(|error| format!("timeouts.{field}: {error}"))
        };
        let matches = each("matches", self.matches, MatchSpec::resolve)?;
        let target = |target: String| match &matches[..] {
            _ if rewrite.path.is_some() || rewrite.path_prefix.is_some() => Err("set only one new path".to_owned()),
            [only] if only.path_pattern().is_some() => {
                Rewrite::new(only.path_pattern().cloned(), &target).map(Arc::new)
            }
            _ => Err("needs exactly one match, with a pathRegex".to_owned()),
        };
        let rule = Rule {
            rewrite: rewrite.target.map(target).transpose().map_err(|error| format!("rewrite.target: {error}"))?,
            guards: inherited.with(self.guards, position)?,
            matches: if matches.is_empty() { vec![Match::default()] } else { matches },
            filters: Filters {
                host: rewrite.host.map(|host| host.0),
                path: one_path(
                    "rewrite.",
                    rewrite.path.map(PathRewrite::Full),
                    rewrite.path_prefix.map(PathRewrite::Prefix),
                )?,
                ..header_filters(self.request_headers, self.response_headers)
            },
            redirect: self.redirect.map(RedirectSpec::resolve).transpose()?,
            backends: each("backends", self.backends, BackendSpec::resolve)?,
            request_timeout: timeout("request", timeouts.request)?,
            backend_timeout: timeout("backend", timeouts.backend)?,
            read_timeout: timeout("read", timeouts.read)?,
            send_timeout: timeout("send", timeouts.send)?,
            ..Rule::default()
        };
        if rule.redirect.is_some() != rule.backends.is_empty() {
            return Err("backends: set either backends or redirect".into());
        }
        rule.validate().map(|()| rule)
    }
}

/// A rule's `matches`; `None` if they are invalid.
pub(super) fn matches(value: &Value) -> Option<Vec<Match>> {
    each("", Deserialize::deserialize(value).ok()?, MatchSpec::resolve).ok()
}

impl MatchSpec {
    fn resolve(self) -> Result<Match, String> {
        let method =
            |name: String| name.to_ascii_uppercase().parse().map_err(|_| format!("method: {name:?} is not a method"));
        let pattern = |text: &String| match self.path.is_some() || self.path_prefix.is_some() {
            true => Err("pathRegex: set only one of path, pathPrefix and pathRegex".to_owned()),
            false => Pattern::whole(text)
                .map(|pattern| (Subject::Path, pattern))
                .map_err(|error| format!("pathRegex: {error}")),
        };
        Ok(Match {
            patterns: self.path_regex.iter().map(pattern).collect::<Result<_, _>>()?,
            path: one_path("", self.path.map(PathMatch::Exact), self.path_prefix.map(PathMatch::Prefix))?
                .unwrap_or_default(),
            method: self.method.map(method).transpose()?,
            headers: self.headers.0,
            query: self.query.into_iter().flatten().map(|(name, value)| (name, value.0.into())).collect(),
        })
    }
}

impl RedirectSpec {
    fn resolve(self) -> Result<Redirect, String> {
        let scheme = |name: String| {
            let known =
                [Scheme::HTTP, Scheme::HTTPS].into_iter().find(|scheme| name.eq_ignore_ascii_case(scheme.as_str()));
            known.ok_or_else(|| format!("redirect.scheme: {name:?} is neither http nor https"))
        };
        let host = self.host.map(|host| host.0);
        Ok(Redirect {
            status: self.status.map_or(StatusCode::FOUND, |status| status.0),
            scheme: self.scheme.map(scheme).transpose()?,
            port: self.port.map(|port| port.0.get()).or_else(|| host.as_ref()?.port_u16()),
            host,
            path: one_path("redirect.", self.path.map(PathRewrite::Full), self.path_prefix.map(PathRewrite::Prefix))?,
        })
    }
}

impl BackendSpec {
    fn resolve(self) -> Result<Backend, String> {
        let target = match (self.revision, self.upstream) {
            (Some(name), None) => {
                Target::Revision(resolve::id(&name).ok_or_else(|| format!("revision: {name:?} is not namespace/name"))?)
            }
            (None, Some(name)) => Target::Upstream(name.into()),
            _ => return Err("revision: set either revision or upstream".into()),
        };
        let weight = self.weight.map_or(Ok(1), |Text(text)| {
            text.trim_end_matches(['%', ' '])
                .parse()
                .map_err(|_| format!("weight: {text:?} is not a whole number from 0 up"))
        })?;
        Ok(Backend { target, weight, filters: header_filters(self.request_headers, self.response_headers) })
    }
}

fn header_filters(request: Option<ChangesSpec>, response: Option<ChangesSpec>) -> Filters {
    let [request_headers, response_headers] = [request, response].map(|spec| {
        let ChangesSpec { remove, set, add } = spec.unwrap_or_default();
        HeaderChanges { remove: remove.into_iter().flatten().map(|name| name.0).collect(), set: set.0, add: add.0 }
    });
    Filters { request_headers, response_headers, ..Filters::default() }
}

fn one_path<T>(parent: &str, path: Option<T>, prefix: Option<T>) -> Result<Option<T>, String> {
    match (path, prefix) {
        (Some(_), Some(_)) => Err(format!("{parent}path: set either path or pathPrefix")),
        (path, prefix) => Ok(path.or(prefix)),
    }
}

fn each<S, T>(field: &str, specs: Option<Vec<S>>, resolve: impl Fn(S) -> Result<T, String>) -> Result<Vec<T>, String> {
    let specs = specs.into_iter().flatten().enumerate();
    specs.map(|(index, spec)| resolve(spec).map_err(|error| format!("{field}[{index}].{error}"))).collect()
}
