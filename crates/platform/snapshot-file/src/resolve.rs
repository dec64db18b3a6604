//! Validates the snapshot file and applies defaults. Errors are collected, each with its revision.

use crate::{ingress, schema};
use model::duration;
use model::revision::{NO_LIMIT, RevisionId};
use model::service::{Network, Path, PodState, Routes, ServiceSpec, StartFailureKind};
use model::settings::{self, CONCURRENCY, Given, Kind, Platform, Setting};
use routes::service::ServiceRules;
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

/// The most errors reported for one file.
const FAULTS_MAX: usize = 5;

/// The validated contents of the file, without the times of state changes.
#[derive(Debug, Default, PartialEq)]
pub(super) struct Content {
    pub(super) revisions: BTreeMap<RevisionId, View>,
    pub(super) routes: Routes,
    pub(super) rules: BTreeMap<RevisionId, ServiceRules>,
    pub(super) ingress: ingress::Section,
    /// Values that were adjusted, because earlier releases accepted them.
    pub(super) warnings: Vec<String>,
}

#[derive(Debug, PartialEq)]
pub(super) struct View {
    pub(super) spec: ServiceSpec,
    pub(super) pods: Vec<Pod>,
    pub(super) path: Path,
    pub(super) start_failure: Option<(StartFailureKind, Arc<str>)>,
    pub(super) without_room: u32,
    pub(super) network: Network,
}

#[derive(Debug, PartialEq)]
pub(super) struct Pod {
    pub(super) name: Arc<str>,
    pub(super) address: SocketAddr,
    pub(super) state: PodState,
    pub(super) start_took: Option<Duration>,
}

/// Resolves a whole file.
pub(super) fn content(file: schema::File) -> Result<Content, String> {
    let mut faults = Faults::default();
    let mut content = Content::default();
    let mut pods = BTreeSet::new();
    let mut defaults = Given::default();
    if file.ingress.is_some() {
        // Knative's request timeout would cut uploads and streams that the ingress's other backends keep.
        defaults.set(&settings::TIMEOUT, NO_LIMIT);
    }
    let revisions = file.revisions.or(file.ingress.map(|_| Vec::new())).ok_or("missing field `revisions`")?;
    for mut revision in revisions {
        faults.at(&revision.name);
        let Some(id) = id(&revision.name) else {
            faults.add("the name is not `namespace/name`".to_owned());
            continue;
        };
        route(&revision, &id, &mut content.routes, &mut faults);
        for pod in &revision.pods {
            if pod.name.is_empty() || !pods.insert(pod.name.clone()) {
                faults.add(format!("pod `{}` is listed twice, or has no name", pod.name));
            }
        }
        let rules = ServiceRules {
            static_responses: std::mem::take(&mut revision.static_responses),
            waiting_page: revision.waiting_page.take(),
            affinity: revision.affinity.take(),
        };
        rules.validate().unwrap_or_else(|error| faults.add(error));
        content.rules.insert(id.clone(), rules);
        let view = view(revision, &id, &defaults, &mut faults);
        if content.revisions.insert(id, view).is_some() {
            faults.add("it is listed twice".to_owned());
        }
    }
    content.warnings = faults.warnings.drain(..).take(FAULTS_MAX).collect();
    faults.unless(content)
}

pub(super) fn id(name: &str) -> Option<RevisionId> {
    let (namespace, name) = name.split_once('/')?;
    let fits = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'/');
    (fits(namespace) && fits(name)).then(|| RevisionId::new(namespace, name))
}

fn route(revision: &schema::Revision, id: &RevisionId, routes: &mut Routes, faults: &mut Faults) {
    for host in &revision.hosts {
        if host.is_empty() || host.contains(char::is_whitespace) {
            faults.add(format!("`{host}` is not a host"));
        } else if routes.hosts.insert(host.to_ascii_lowercase().into(), id.clone()).is_some() {
            faults.add(format!("host `{host}` is listed twice"));
        }
    }
    if revision.fallback && routes.fallback.replace(id.clone()).is_some() {
        faults.add("there is another `fallback`".to_owned());
    }
}

fn view(revision: schema::Revision, id: &RevisionId, defaults: &Given, faults: &mut Faults) -> View {
    let spec = spec(&revision, id, defaults, faults);
    let network = network(&revision, faults);
    let pods = revision.pods.into_iter().map(|pod| Pod {
        start_took: faults.span("startTook", pod.start_took.as_deref()),
        name: pod.name.into(),
        address: pod.address.0,
        state: match pod.phase {
            schema::Phase::Starting => PodState::Starting,
            schema::Phase::Ready => PodState::Ready,
            schema::Phase::Terminating => PodState::Terminating,
        },
    });
    let pods: Vec<Pod> = pods.collect();
    for pod in pods.iter().filter(|pod| pod.state == PodState::Ready && pod.address.port() == 0) {
        faults.add(format!("pod `{}` is ready, at port 0", pod.name));
    }
    View {
        spec,
        pods,
        path: match revision.path {
            schema::Path::Activator => Path::Activator,
            schema::Path::Direct => Path::Direct,
        },
        start_failure: revision.trouble.map(|failure| {
            let kind = match failure.reason {
                schema::TroubleReason::StartFailed => StartFailureKind::StartFailed,
                schema::TroubleReason::StartTimeout => StartFailureKind::StartTimeout,
            };
            (kind, failure.text.into())
        }),
        without_room: revision.without_room,
        network,
    }
}

fn network(revision: &schema::Revision, faults: &mut Faults) -> Network {
    let mut activators = BTreeSet::new();
    for address in &revision.activators {
        // Activators are compared and sorted by their address as text.
        if !activators.insert(Arc::from(address.to_string())) {
            faults.add(format!("activators: {address} is listed twice"));
        }
    }
    let private_service = revision.private_service.map(|address| address.0);
    if private_service.is_some_and(|address| address.port() == 0) {
        faults.add("privateService: its port is 0".to_owned());
    }
    let trust_probe = revision.trust_probe.unwrap_or(true);
    Network { private_service, activators, trust_probe, barred: None }
}

fn spec(revision: &schema::Revision, id: &RevisionId, defaults: &Given, faults: &mut Faults) -> ServiceSpec {
    let mut given = defaults.clone();
    revision.container_concurrency.iter().for_each(|text| given.read(&CONCURRENCY, &yaml_scalar(&CONCURRENCY, text)));
    for (section, values) in [("scale", &revision.scale), ("timeouts", &revision.timeouts)] {
        let key_of = |setting: &Setting| setting.file.strip_prefix(section)?.strip_prefix('.');
        for (key, text) in values {
            match settings::ALL.iter().find(|setting| key_of(setting) == Some(key)) {
                Some(setting) => text.iter().for_each(|text| given.read(setting, &yaml_scalar(setting, text))),
                None => {
                    let known = Vec::from_iter(settings::ALL.iter().filter_map(|setting| key_of(setting)));
                    faults.add(format!("{section}: unknown field `{key}`, expected one of {}", known.join(", ")));
                }
            }
        }
    }
    let (mut spec, problems) = given.resolve(revision.service.as_deref().unwrap_or(&id.name), Platform::File);
    for problem in problems {
        let text = format!("{}: {}", problem.setting.file, problem.message(|bound| bound.file.to_owned()));
        if problem.is_tolerated { faults.warnings.push(format!("{id}: {text}")) } else { faults.add(text) }
    }
    if let Some(configuration) = &revision.configuration {
        spec.configuration = configuration.as_str().into();
    }
    spec
}

/// Rewrites YAML's other spellings of a number or a boolean, such as `1_000`, `0x10` and `yes`.
fn yaml_scalar<'a>(setting: &Setting, text: &'a str) -> Cow<'a, str> {
    let rewritten = match setting.kind {
        _ if setting.parse(text).is_ok() => None,
        Kind::Choice(_) => serde_saphyr::from_str::<bool>(text).ok().map(|value| value.to_string()),
        _ => serde_saphyr::from_str::<u32>(text).ok().map(|value| value.to_string()),
    };
    rewritten.map_or(text.into(), Cow::Owned)
}

/// Validation errors, each with its location.
#[derive(Default)]
struct Faults {
    revision: String,
    lines: Vec<String>,
    warnings: Vec<String>,
}

impl Faults {
    fn at(&mut self, revision: &str) {
        self.revision = revision.to_owned();
    }

    fn add(&mut self, what: String) {
        self.lines.push(format!("{}: {what}", self.revision));
    }

    fn span(&mut self, name: &str, given: Option<&str>) -> Option<Duration> {
        duration::parse(given?).map_err(|fault| self.add(format!("{name}: {fault}"))).ok()
    }

    fn unless<T>(mut self, value: T) -> Result<T, String> {
        if self.lines.is_empty() {
            return Ok(value);
        }
        let more = self.lines.len().saturating_sub(FAULTS_MAX);
        self.lines.truncate(FAULTS_MAX);
        let mut text = self.lines.join("; ");
        if more > 0 {
            text.push_str(&format!("; and {more} more"));
        }
        Err(text)
    }
}
