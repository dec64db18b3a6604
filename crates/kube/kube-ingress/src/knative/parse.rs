//! Checks a KIngress's spec, and converts what does not depend on other objects.

use super::api;
use crate::backend_ref::{BackendProtocol, BackendRef};
use crate::{Problem, Reason};
use http::uri::Authority;
use http::{HeaderName, HeaderValue};
use http_proxy::message::headers::{ORIGINAL_HOST, SERVING_NAMESPACE, SERVING_REVISION};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kube_api::name::Name;
use kube_api::resource::spec::PortRef;
use routes::rule::{Match, Rule};
use routes::{Backend, Filters, HeaderChanges, Host, PathMatch, Target};
use serde_json::Value;
use std::sync::Arc;

/// The valid parts of a spec, and what is wrong with the others.
#[derive(Default, PartialEq)]
pub struct Parsed {
    /// The hash of the spec, or `None` if the spec cannot be decoded.
    pub hash: Option<HeaderValue>,
    /// Public requests in clear text are redirected to HTTPS.
    pub(super) redirected: bool,
    pub(super) rules: Vec<HostRule>,
    /// Each entry's field, hosts and Secret.
    pub(super) tls: Vec<(String, Vec<Host>, Name)>,
    pub(super) invalid: Vec<Problem>,
}

#[derive(PartialEq)]
pub(super) struct HostRule {
    pub(super) hosts: Vec<Host>,
    pub(super) public: bool,
    pub(super) paths: Vec<PathRule>,
}

#[derive(PartialEq)]
pub(crate) struct PathRule {
    pub(super) field: String,
    /// Its backends have `Target::Unresolved`, and `splits` names their Services.
    pub(super) rule: Rule,
    /// One for each backend.
    pub(super) splits: Vec<Split>,
}

#[derive(PartialEq)]
pub(crate) struct Split {
    pub(super) service: Arc<BackendRef>,
    /// The host that a sidecar would restore, as a DomainMapping asks.
    pub(super) original_host: Option<Authority>,
}

impl Parsed {
    pub fn new(name: &Name, spec: Value) -> Parsed {
        let mut parsed = Parsed::default();
        let decoded = serde_path_to_error::deserialize::<_, api::Spec>(spec);
        let Some(spec) = parsed.or_report(decoded.map_err(|error| format!("spec.{error}"))) else { return parsed };
        parsed.hash = spec.hash(name).try_into().ok();
        let http_option = choice("spec.httpOption", &spec.http_option, ["Enabled", "Redirected"]);
        // An invalid value must not serve the hosts in clear text.
        parsed.redirected = parsed.or_report(http_option) != Some("Enabled");
        for (index, rule) in spec.rules.iter().enumerate() {
            let rule = parsed.rule(name, &format!("spec.rules[{index}]"), rule);
            parsed.rules.extend(rule);
        }
        for (index, tls) in spec.tls.iter().enumerate() {
            let field = format!("spec.tls[{index}]");
            let namespace = if tls.secret_namespace.is_empty() { &*name.namespace } else { &tls.secret_namespace };
            let hosts = parsed.hosts(&field, &tls.hosts);
            parsed.tls.push((field, hosts, Name::new(namespace, tls.secret_name.as_str())));
        }
        parsed
    }

    /// Returns the value, or records the error as a problem.
    fn or_report<T>(&mut self, result: Result<T, String>) -> Option<T> {
        if let Err(error) = &result {
            self.invalid.push(Problem::new(Reason::InvalidSpec, error));
        }
        result.ok()
    }

    fn rule(&mut self, name: &Name, field: &str, rule: &api::Rule) -> Option<HostRule> {
        let visibility = choice(&format!("{field}.visibility"), &rule.visibility, ["ExternalIP", "ClusterLocal"]);
        let public = self.or_report(visibility)? == "ExternalIP";
        let hosts = self.hosts(field, &rule.hosts);
        let http = self.or_report(rule.http.as_ref().ok_or_else(|| format!("{field}.http: is missing")))?;
        let mut paths = Vec::new();
        for (index, source) in http.paths.iter().enumerate() {
            let field = format!("{field}.http.paths[{index}]");
            let parsed = path(name, source).map_err(|error| format!("{field}.{error}"));
            if let Some((rule, splits)) = self.or_report(parsed) {
                paths.push(PathRule { field, rule, splits });
            }
        }
        Some(HostRule { paths, hosts, public })
    }

    fn hosts(&mut self, field: &str, hosts: &[String]) -> Vec<Host> {
        let host = |text: &String| match text.parse().map_err(|error| format!("{field}.hosts: {error}"))? {
            // A KIngress's wildcard stands for one label.
            Host::Subdomains(domain) => Ok(Host::OneLabel(domain)),
            host => Ok(host),
        };
        hosts.iter().filter_map(|text| self.or_report(host(text))).collect()
    }
}

/// Checks that `value` is one of two words. An empty value stands for the default.
fn choice<'v>(field: &str, value: &'v str, [default, other]: [&'v str; 2]) -> Result<&'v str, String> {
    let value = if value.is_empty() { default } else { value };
    if value != default && value != other {
        return Err(format!("{field}: {value:?} is neither {default} nor {other}"));
    }
    Ok(value)
}

fn path(name: &Name, source: &api::Path) -> Result<(Rule, Vec<Split>), String> {
    let prefix = if source.path.is_empty() { "/" } else { &source.path };
    let conditions = headers("headers", source.headers.iter().map(|(name, value)| (name, &value.exact)))?;
    let (mut filters, host_of_path) = appended("appendHeaders", source.append_headers.iter())?;
    if !source.rewrite_host.is_empty() {
        filters.host = Some(authority("rewriteHost", source.rewrite_host.as_bytes())?);
    }
    let matches = vec![Match { path: PathMatch::StartsWith(prefix.into()), headers: conditions, ..Match::default() }];
    let mut rule = Rule { matches, filters, ..Rule::default() };
    let mut splits = Vec::new();
    for (index, split) in source.splits.iter().enumerate() {
        if !split.service_namespace.is_empty() && *split.service_namespace != *name.namespace {
            return Err(format!("splits[{index}].serviceNamespace: must be the Ingress's own, {}", name.namespace));
        }
        let (filters, host_of_split) =
            appended(&format!("splits[{index}].appendHeaders"), split.append_headers.iter())?;
        let weight = if source.splits.len() == 1 { 100 } else { split.percent };
        rule.backends.push(Backend { target: Target::Unresolved, weight, filters });
        let port = match &split.service_port {
            IntOrString::Int(number) => PortRef::Number((*number).into()),
            IntOrString::String(name) => PortRef::Name(name.clone()),
        };
        let service = BackendRef::new(
            Name::new(name.namespace.clone(), split.service_name.as_str()),
            port,
            BackendProtocol::Http,
        );
        splits.push(Split { service, original_host: host_of_split.or(host_of_path.clone()) });
    }
    match rule.backends.iter().map(|backend| u64::from(backend.weight)).sum() {
        100 => rule.validate().map(|()| (rule, splits)),
        sum => Err(format!("splits: the percentages add up to {sum}, not to 100")),
    }
}

/// Returns the filters that set these headers, and apart from them the value of [`ORIGINAL_HOST`]. The revision headers
/// are left out, because they are meant for an activator behind the ingress.
fn appended<'a>(
    field: &str,
    source: impl Iterator<Item = (&'a String, &'a String)>,
) -> Result<(Filters, Option<Authority>), String> {
    let mut set = headers(field, source)?;
    let original = set.iter().find(|(name, _)| *name == ORIGINAL_HOST);
    let original = original.map(|(_, host)| authority(field, host.as_bytes())).transpose()?;
    set.retain(|(name, _)| ![ORIGINAL_HOST, SERVING_NAMESPACE, SERVING_REVISION].contains(name));
    Ok((Filters { request_headers: HeaderChanges { set, ..HeaderChanges::default() }, ..Filters::default() }, original))
}

fn headers<'a>(
    field: &str,
    source: impl Iterator<Item = (&'a String, &'a String)>,
) -> Result<Vec<(HeaderName, HeaderValue)>, String> {
    let header = |(name, value): (&String, &String)| {
        name.parse()
            .ok()
            .zip(value.as_bytes().try_into().ok())
            .ok_or_else(|| format!("{field}: {name:?}: {value:?} is not a header"))
    };
    source.map(header).collect()
}

fn authority(field: &str, text: &[u8]) -> Result<Authority, String> {
    Authority::try_from(text).map_err(|_| format!("{field}: \"{}\" is not a host", text.escape_ascii()))
}
