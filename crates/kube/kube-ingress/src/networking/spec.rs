//! Parses an Ingress's rules, default backend and TLS entries.

use crate::annotations::Annotations;
use crate::backend_ref::{BackendProtocol, BackendRef, Parsed};
use crate::id::Id;
use crate::template::{Template, WrittenBackend};
use crate::{ListenerId, Problem, Reason};
use k8s_openapi::api::networking::v1::{HTTPIngressPath, IngressBackend, IngressRule, IngressSpec};
use kube_api::name::Name;
use kube_api::resource::spec::PortRef;
use routes::guards::Guards;
use routes::host::covers as covers_host;
use routes::pattern::{Pattern, PatternBudget};
use routes::rule::{Match, Rule};
use routes::{Host, PathMatch};
use std::collections::BTreeSet;
use std::sync::Arc;

#[derive(Default, PartialEq)]
pub(super) struct Spec {
    pub(super) routes: Vec<HostRules>,
    pub(super) tls: Vec<TlsEntry>,
    /// The problems of the spec, including warnings about rules that are still served.
    pub(super) invalid: Vec<Problem>,
}

#[derive(PartialEq)]
pub(super) struct TlsEntry {
    pub(super) hosts: Vec<Host>,
    pub(super) secret: Option<Name>,
}

/// The paths of one entry of `spec.rules`, or the default for the requests that match no path.
#[derive(PartialEq)]
pub(super) struct HostRules {
    pub(super) listener: ListenerId,
    pub(super) hosts: Vec<Host>,
    pub(super) template: Template,
    /// The `pathType` of each of the template's rules, which cannot be told from a match that is a regular expression.
    pub(super) types: Box<[PathType]>,
}

/// Decides whether two paths are the same. For that, ingress-nginx reads `ImplementationSpecific` as `Prefix`.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum PathType {
    Exact,
    Prefix,
}

impl Spec {
    pub(super) fn hosts(&self) -> impl Iterator<Item = &Host> {
        self.routes.iter().flat_map(|rules| &rules.hosts)
    }

    pub(super) fn at<'s>(&'s self, listener: &ListenerId, host: &Host) -> impl Iterator<Item = &'s HostRules> {
        self.routes.iter().filter(move |rules| rules.listener == *listener && rules.hosts.contains(host))
    }

    /// The host's paths, as they were written.
    pub(super) fn paths<'s>(&'s self, host: &Host) -> impl Iterator<Item = (&'s str, PathType)> {
        self.at(&ListenerId::Ingress, host).flat_map(|rules| {
            let texts = rules.template.rules().iter().map(|rule| rule.matches[0].path_text());
            texts.zip(rules.types.iter().copied())
        })
    }

    /// True if the Ingress has a default backend and no rules.
    pub(super) fn is_catch_all(&self) -> bool {
        self.routes.iter().all(|rules| rules.listener == ListenerId::DefaultBackend)
    }

    pub(super) fn lists_under_tls(&self, host: &Host) -> bool {
        self.tls.iter().flat_map(|entry| &entry.hosts).any(|listed| covers_host(listed, host))
    }
}

pub(super) struct Parser<'a> {
    id: &'a Id,
    annotations: &'a Annotations,
    /// The annotations' guards, with the users of basic auth filled in.
    guards: Option<Arc<Guards>>,
    /// The hosts on which some Ingress of the namespace asks for regular expressions. As in ingress-nginx, that applies
    /// to the paths of the host's other ingress-nginx Ingresses too.
    regex_hosts: &'a BTreeSet<Host>,
    patterns: PatternBudget,
    spec: Spec,
}

impl<'a> Parser<'a> {
    pub(super) fn new(
        id: &'a Id,
        annotations: &'a Annotations,
        guards: Option<Arc<Guards>>,
        regex_hosts: &'a BTreeSet<Host>,
    ) -> Self {
        Parser { id, annotations, guards, regex_hosts, patterns: PatternBudget::default(), spec: Spec::default() }
    }

    pub(super) fn parse(mut self, source: &IngressSpec) -> Spec {
        let mut rule_hosts = BTreeSet::new();
        for (index, rule) in source.rules.iter().flatten().enumerate() {
            rule_hosts.extend(self.add_rule(&format!("spec.rules[{index}]"), rule));
        }
        if rule_hosts.is_empty() {
            rule_hosts.insert(Host::Any);
        }
        for (index, tls) in source.tls.iter().flatten().enumerate() {
            let hosts = match tls.hosts.as_deref().unwrap_or_default() {
                // An entry without hosts applies to those of all rules.
                [] => rule_hosts.iter().cloned().collect(),
                hosts => hosts.iter().filter_map(|host| self.host(&format!("spec.tls[{index}].hosts"), host)).collect(),
            };
            let secret = tls.secret_name.as_deref().map(|name| Name::new(self.id.name.namespace.clone(), name));
            self.spec.tls.push(TlsEntry { hosts, secret });
        }
        if let Some(to) = &source.default_backend {
            self.add_default_backend(to, rule_hosts);
        } else if self.annotations.keeps_hosts() {
            // Unmatched requests for these hosts must not fall through to a wildcard host.
            rule_hosts.remove(&Host::Any);
            self.add_default_rule(ListenerId::Unmatched, rule_hosts, Vec::new());
        }
        self.spec.routes.shrink_to_fit();
        self.spec
    }

    fn add_default_backend(&mut self, to: &IngressBackend, mut rule_hosts: BTreeSet<Host>) {
        // By the Ingress API, a default backend also serves the hosts that no rule names. In ingress-nginx it does so
        // only for an Ingress without rules, whose `rule_hosts` has `Host::Any` already.
        if !self.annotations.is_nginx {
            rule_hosts.insert(Host::Any);
        }
        let backend = WrittenBackend::only("spec.defaultBackend", backend(self.id, to, self.annotations.protocol));
        self.add_default_rule(ListenerId::DefaultBackend, rule_hosts, vec![backend]);
    }

    /// Adds the rule for the requests that no path of `rule_hosts` matches.
    fn add_default_rule(&mut self, listener: ListenerId, rule_hosts: BTreeSet<Host>, backends: Vec<WrittenBackend>) {
        let rule = self.annotations.rule("/", None, self.guards.as_ref());
        let rule = Rule { matches: vec![Match::default()], is_default: true, ..rule };
        let mut template = Template::new(self.id);
        if !rule_hosts.is_empty() && template.push(rule, backends).is_ok() {
            let hosts = rule_hosts.into_iter().collect();
            self.spec.routes.push(HostRules { listener, hosts, template, types: [].into() });
        }
    }

    /// Returns the rule's host, if it is valid.
    fn add_rule(&mut self, field: &str, rule: &IngressRule) -> Option<Host> {
        let host =
            self.host(&format!("{field}.host"), rule.host.as_deref().filter(|host| !host.is_empty()).unwrap_or("*"))?;
        if host == Host::Any {
            let text = "has no host, so it gets the requests for any host that match no other rule";
            self.spec.invalid.push(Problem::new(Reason::NoHost, text).at(field));
        }
        let mut template = Template::new(self.id);
        let mut types = Vec::new();
        for (index, path) in rule.http.iter().flat_map(|http| &http.paths).enumerate() {
            let field = format!("{field}.http.paths[{index}]");
            if self.add_path(&mut template, &field, &host, path) {
                types.push(if path.path_type == "Exact" { PathType::Exact } else { PathType::Prefix });
            }
        }
        let hosts = vec![host.clone()];
        self.spec.routes.push(HostRules { listener: ListenerId::Ingress, hosts, template, types: types.into() });
        Some(host)
    }

    /// Returns the match for `path`, whose `text` is `/` if none is written. Fails for an invalid regular expression.
    fn conditions(&mut self, field: &str, host: &Host, path: &HTTPIngressPath, text: &str) -> Result<Match, String> {
        let Annotations { is_nginx, canary, .. } = self.annotations;
        if canary.is_some() {
            // A canary's path is never matched against requests. Only its text is compared with the main Ingress's.
            return Ok(Match::of_pattern(Pattern::covering(text)));
        }
        if self.annotations.asks_for_regex(text) || (*is_nginx && self.regex_hosts.contains(host)) {
            let pattern = self.patterns.compile(|| Pattern::start(text));
            return pattern.map(Match::of_pattern).map_err(|error| format!("path: {error}"));
        }
        if text.contains(['*', '(', '[', '|']) {
            let message = format!(
                "{text:?} is matched literally; a regular expression needs nginx.ingress.kubernetes.io/use-regex"
            );
            self.spec.invalid.push(Problem::new(Reason::LiteralPath, message).at(&format!("{field}.path")));
        }
        let path = match path.path_type.as_str() {
            "Exact" => PathMatch::Exact(text.into()),
            "ImplementationSpecific" if *is_nginx && text != "/" => PathMatch::StartsWith(text.into()),
            _ => PathMatch::Prefix(text.into()),
        };
        Ok(Match { path, ..Match::default() })
    }

    /// Returns whether a rule was added. An invalid path is dropped, unless it has an access check: then a closed rule
    /// keeps its requests from going to an open one.
    fn add_path(&mut self, template: &mut Template, field: &str, host: &Host, path: &HTTPIngressPath) -> bool {
        let text = path.path.as_deref().filter(|text| !text.is_empty()).unwrap_or("/");
        let backend = WrittenBackend::only(field, backend(self.id, &path.backend, self.annotations.protocol));
        let added = self.conditions(field, host, path, text).and_then(|conditions| {
            let rule = self.annotations.rule(text, conditions.path_pattern(), self.guards.as_ref());
            template.push(Rule { matches: vec![conditions], ..rule }, vec![backend])
        });
        let Err(error) = added else { return true };
        if self.annotations.controls_access() {
            let closed = Rule::closed(vec![Match::of_pattern(Pattern::covering(text))]);
            if template.push(closed, Vec::new()).is_ok() {
                self.spec.invalid.push(Problem::closing(field, error));
                return true;
            }
        }
        self.spec.invalid.push(Problem::new(Reason::UnsupportedValue, format!("{field}.{error}")));
        false
    }

    fn host(&mut self, field: &str, text: &str) -> Option<Host> {
        match text.parse() {
            // An Ingress's wildcard stands for one label.
            Ok(Host::Subdomains(domain)) => Some(Host::OneLabel(domain)),
            Ok(host) => Some(host),
            Err(error) => {
                self.spec.invalid.push(Problem::new(Reason::UnsupportedValue, error).at(field));
                None
            }
        }
    }
}

fn backend(id: &Id, backend: &IngressBackend, protocol: BackendProtocol) -> Parsed {
    let service =
        backend.service.as_ref().ok_or_else(|| Problem::new(Reason::InvalidKind, "the backend must be a Service"))?;
    let port = service.port.clone().unwrap_or_default();
    let port = port.name.map_or(PortRef::Number(port.number.unwrap_or_default().into()), PortRef::Name);
    Ok(BackendRef::new(Name::new(id.name.namespace.clone(), service.name.as_str()), port, protocol))
}
