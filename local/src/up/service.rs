//! One service of the manifest, and the checks that apply however it was written.

use super::annotations::{HOSTS, NEEDS, OF_REQUESTS, Own, PORT, REWRITE, WORKER};
use super::defaults::Defaults;
use super::mistakes::Mistake;
use super::name::Name;
use super::named_files::NamedFiles;
use super::revision::Unheeded;
use super::stray_guards::{self, Foreign, Strays};
use super::template::Template;
use super::traffic::Target;
use super::triggers::{self, Sources, Triggers};
use super::yaml::{self, Field};
use super::{guards, needs, origins, revision};
use crate::settings::{how_to_scale_out, not_for_containers, refusal_for_run_command};
use http::uri::Authority;
use knative::annotations::without_cluster;
use model::compat::Compat;
use routes::Host;
use routes::guards::Guards;
use routes::service::ServiceRules;
use runtime::net::listen::parse_address;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::num::NonZeroU16;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use supervisor::config::Form;
use supervisor::container::run_command_hazard;

/// Where a service or a listener is described.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Source {
    File(PathBuf),
    #[default]
    Containers,
}

#[derive(Clone)]
pub(super) struct Service {
    /// Where its name is written, as the start of an error.
    pub(super) place: String,
    pub(super) source: Source,
    /// Of its file, when the service was read from it.
    pub(super) text: Arc<str>,
    /// Its file, and those that it names.
    pub(super) files: Vec<PathBuf>,
    pub(super) form: Form,
    /// See [`origins::written`].
    pub(super) written: BTreeMap<&'static str, String>,
    /// The last is the latest. Those before it have names.
    pub(super) templates: Vec<(Option<Name>, Arc<Template>)>,
    pub(super) traffic: Vec<Target>,
    /// The names that it is published under.
    pub(super) hosts: Vec<Host>,
    /// The `Host` that the app gets in place of one of `hosts`.
    pub(super) rewritten_host: Option<Authority>,
    pub(super) port: Option<(u16, String)>,
    /// The address that `port` is on.
    pub(super) port_ip: IpAddr,
    pub(super) rules: Option<Arc<ServiceRules>>,
    /// They do not apply to its siblings' requests.
    pub(super) guards: Option<Arc<Guards>>,
    pub(super) foreign_checks: Vec<Foreign>,
    /// It has no route and no URL.
    pub(super) worker: bool,
    pub(super) triggers: Option<Arc<Triggers>>,
    pub(super) needs: Vec<needs::Entry>,
    /// Another service needs it.
    pub(super) is_dependency: bool,
}

/// What the readers of all forms share.
pub(super) struct Context<'a> {
    pub(super) defaults: &'a Defaults,
    pub(super) sources: Sources<'a>,
    /// The services that others need.
    pub(super) dependencies: BTreeSet<String>,
    pub(super) notes: Vec<String>,
    pub(super) mistakes: Vec<Mistake>,
    pub(super) files: NamedFiles<'a>,
    /// What is being read.
    pub(super) source: Source,
}

/// A Knative Service, an entry of `apps` or a container, as far as its own reader takes it.
pub(super) struct Draft<'a> {
    /// `None` if it is invalid.
    pub(super) name: Option<Name>,
    /// All that is written for it.
    pub(super) written: Field<'a>,
    pub(super) own: Own<'a>,
    pub(super) template: Template,
    pub(super) memory_request: Field<'a>,
    pub(super) needs: Vec<needs::Entry>,
}

impl Draft<'_> {
    /// Returns the name, and a service whose traffic goes to its one unnamed template. Relative paths start
    /// at `folder`.
    pub(super) fn finish(self, folder: &Path, context: &mut Context<'_>) -> Option<(String, Service)> {
        let Draft { name, written, own, mut template, memory_request, needs } = self;
        let text = name.as_ref().map_or("", |(name, _)| name);
        let is_dependency = context.dependencies.contains(text);
        if template.is_in_container() {
            refuse_for_container(&own, &template);
        }
        let triggers = context.sources.of(text, &own, &memory_request, &template);
        if triggers::imply_bounds(&mut template, triggers.as_ref(), is_dependency) {
            own.get(WORKER).error(
                "nothing would wake it; add triggers with an event source, or a min-scale of 1, \
                 or name it in the needs of another service",
            );
        }
        if !needs.is_empty() && context.defaults.compat == Compat::Strict {
            own.get(NEEDS).error("--compat strict scales on requests only");
        }
        let admission = match own.form() {
            Form::Knative => without_cluster::refusals(&template.annotations, context.defaults.compat),
            _ => Vec::new(),
        };
        for (key, problem) in revision::check(&template, admission, (own.form(), triggers.as_ref()), context.defaults) {
            own.get(&key).error(own.in_own_words(problem));
        }
        let advice = how_to_scale_out(own.form());
        context.mistakes.extend(revision::unheeded(&template, own.form(), triggers.as_ref(), context.defaults).map(
            |it| match it {
                Unheeded::Setting(key) => Mistake::error(&own.get(key), format!("has no effect on one copy; {advice}")),
                Unheeded::UsefulOtherwise => Mistake::doubt(
                    &written,
                    format!("it runs once, whatever its load; {advice}, or else set that to 1"),
                ),
            },
        ));
        let fixed_port = template.fixed_port.map(|port| port.to_string());
        let ports = ["{port}", "$(PORT)", fixed_port.as_deref().unwrap_or("{port}")];
        if let Some(hazard) = run_command_hazard(&Vec::from_iter(template.command.iter().map(Into::into)), &ports) {
            written.error(hazard);
        }
        let address = address(&own.get(PORT), context);
        let worker = template.worker;
        if worker {
            let fields = OF_REQUESTS.iter().map(|key| own.get(key));
            fields.filter(yaml::is_set).for_each(|field| field.error("a worker serves no requests"));
        }
        let (name, place) = name?;
        let hosts = hosts(&own.get(HOSTS));
        let mut service = Service {
            place,
            source: context.source.clone(),
            text: Arc::default(),
            files: Vec::new(),
            form: own.form(),
            written: origins::written(&own, &template),
            templates: vec![(None, Arc::new(template))],
            traffic: Target::all_to_latest(),
            rewritten_host: rewritten_host(&own.get(REWRITE), &hosts),
            hosts,
            port: address.map(|address| (address.port(), own.get(PORT).place())),
            port_ip: address.map_or(Ipv4Addr::LOCALHOST.into(), |address| address.ip()),
            rules: Some(own.rules()).filter(|rules| *rules != ServiceRules::default()).map(Arc::new),
            worker,
            triggers: triggers.map(Arc::new),
            needs,
            is_dependency,
            guards: guards::read(&own, folder, &mut context.files),
            foreign_checks: Vec::new(),
        };
        service.heed(&stray_guards::of_service(&written, &own));
        Some((name, service))
    }
}

impl Service {
    pub(super) fn may_scale_out(&self) -> bool {
        revision::may_scale_out(self.form, self.triggers.as_deref())
    }

    /// Whether its pods would start as those of another description.
    pub(super) fn starts_like(&self, other: &Service) -> bool {
        let latest = |service: &Service| service.templates.last().map(|(_, template)| template.clone());
        let needs = |service: &Service| {
            Vec::from_iter(service.needs.iter().map(|entry| (entry.service.clone(), entry.is_awaited)))
        };
        // A probe names the hosts.
        latest(self) == latest(other) && needs(self) == needs(other) && self.hosts == other.hosts
    }

    /// Takes account of access checks that may be meant for it.
    pub(super) fn heed(&mut self, strays: &Strays) {
        self.foreign_checks.extend_from_slice(&strays.foreign);
        if strays.has_ours {
            self.guards = Some(Guards::closed());
        }
    }

    /// Whether both can be documents of one Service, because their templates have different names.
    pub(super) fn may_follow(&self, earlier: &Service) -> bool {
        let revision = |(name, _): &(Option<Name>, _)| name.as_ref().map(|(name, _)| name.clone());
        let latest = self.templates.last().and_then(revision);
        latest.is_some() && earlier.templates.iter().map(revision).all(|other| other.is_some() && other != latest)
    }
}

fn refuse_for_container(own: &Own<'_>, template: &Template) {
    for setting in not_for_containers() {
        let field = own.get(setting.annotation);
        if !field.exists() || field.has_error() {
            continue;
        }
        match template.container {
            Some(_) => {
                field.error(format_args!("{}; set {} in the Compose file", setting.not_for_containers, setting.compose))
            }
            None => field.error(refusal_for_run_command(setting)),
        }
    }
}

pub(super) fn port(field: &Field<'_>) -> Option<u16> {
    field.parse("a port number").map(NonZeroU16::get)
}

/// A service's own address, which is written like `--listen`.
fn address(field: &Field<'_>, context: &mut Context<'_>) -> Option<SocketAddr> {
    let text = field.text()?.trim();
    if text.contains(':') {
        let address = parse_address(text, Ipv4Addr::LOCALHOST.into()).map_err(|error| field.error(error)).ok()?;
        return if address.port() == 0 { field.invalid("must name a port other than 0") } else { Some(address) };
    }
    let port = port(field)?;
    if !context.defaults.listen.ip().is_loopback() && !context.defaults.passed_ports.contains(&port) {
        let advice = format!("write \":{port}\" for other machines, or 127.0.0.1:{port}");
        context.notes.push(format!("{}: {port} is on loopback, unlike --listen; {advice}", field.place()));
    }
    Some((Ipv4Addr::LOCALHOST, port).into())
}

pub(super) fn hosts(field: &Field<'_>) -> Vec<Host> {
    let parse = |field: &Field<'_>| {
        let hosts = field.words().into_iter().map(|host| host.parse().map_err(|error| field.error(error)));
        Some(hosts.flatten().collect())
    };
    // `*.example` is not valid YAML, so only a JSON array is parsed again.
    let is_array = field.words().first().is_some_and(|first| first.starts_with("[\""));
    if is_array { field.embedded(parse) } else { parse(field) }.unwrap_or_default()
}

/// An app may check its `Host` against DNS rebinding. A rewrite disables that check, so it applies only to names that
/// the owner has listed.
fn rewritten_host(field: &Field<'_>, hosts: &[Host]) -> Option<Authority> {
    let host = field.embedded(|rewrite| {
        if !rewrite.is_mapping() {
            return rewrite.invalid("must be a mapping, such as {host: localhost}");
        }
        let field = rewrite.clone().only("host").get("host").required();
        let text = field.text()?.trim();
        let is_plain = |host: &Authority| {
            let is_whole = host.port_u16().is_some() || host.host() == text;
            is_whole && !text.contains('@') && matches!(host.host().parse(), Ok(Host::Exact(_)))
        };
        let host = text.parse().ok().filter(is_plain);
        host.or_else(|| field.invalid(format_args!("{text:?} is not a host such as localhost or localhost:8000")))
    })?;
    if hosts.is_empty() {
        return field.invalid("applies only to the names in hosts, and there are none");
    }
    if hosts.contains(&Host::Any) {
        return field.invalid("cannot be combined with the host `*`, or any web page could reach the app");
    }
    Some(host)
}
