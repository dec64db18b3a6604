//! A container's readiness and startup probes.

use super::document::{Container, Port};
use crate::up::probe::{self, Probe};
use crate::up::template::Start;
use crate::up::yaml::{Field, FromField, Others, Placed, Texts, mapping};
use http::{HeaderName, HeaderValue};
use std::num::NonZeroU16;

mapping! {
    /// Where a probe connects, and when. A startup probe that cannot run locally is read only this far.
    pub(super) struct Outline<'a> {
        "httpGet" => http_get: Address<'a>,
        "tcpSocket" => tcp_socket: Address<'a>,
        "grpc" => grpc: Address<'a>,
        "initialDelaySeconds" => delay: Placed<'a, Option<u32>>,
        "successThreshold" => successes: Placed<'a, Option<u32>>,
        _ => Others::Accepted,
    }

    pub(super) struct Address<'a> {
        "port" => port: Field<'a>,
        "scheme" => scheme: Field<'a>,
        "host" => host: Field<'a>,
        _ => Others::Accepted,
    }

    struct ProbeSpec<'a> {
        "tcpSocket" => tcp_socket: TcpSocket<'a>,
        "httpGet" => http_get: HttpGet<'a>,
        "exec" => exec: Exec<'a>,
        "grpc" => grpc: Grpc<'a>,
        "periodSeconds" => period: Option<u32>,
        "timeoutSeconds" => timeout: Option<u32>,
        "failureThreshold" => failures: Option<u32>,
        _ => Others::Among(&["initialDelaySeconds", "successThreshold", "terminationGracePeriodSeconds"]),
    }

    struct TcpSocket<'a> {
        _ => Others::Among(&["port", "host"]),
    }

    struct HttpGet<'a> {
        "path" => path: UrlPath,
        "httpHeaders" => headers: Headers,
        _ => Others::Among(&["port", "scheme", "host"]),
    }

    struct Header<'a> {
        "name" => name: Field<'a>,
        "value" => value: Field<'a>,
        _ => Others::Refused,
    }

    struct Exec<'a> {
        "command" => command: Placed<'a, Texts>,
        _ => Others::Refused,
    }

    struct Grpc<'a> {
        "service" => service: Option<&'a str>,
        _ => Others::Among(&["port"]),
    }
}

pub(super) struct Probes<'a> {
    readiness: ProbeSpec<'a>,
    pub(super) role: Role<'a>,
}

/// Which probes apply.
pub(super) enum Role<'a> {
    Server {
        readiness: Box<Outline<'a>>,
        readiness_obstacle: Option<Obstacle<'a>>,
        startup: Box<Startup<'a>>,
    },
    /// A worker that another service needs has a readiness probe.
    NeededWorker {
        readiness: Box<Outline<'a>>,
        port: Option<u16>,
    },
    Worker,
}

pub(super) struct Startup<'a> {
    pub(super) outline: Outline<'a>,
    spec: Result<ProbeSpec<'a>, Obstacle<'a>>,
}

/// What keeps a probe from running locally.
pub(super) struct Obstacle<'a> {
    pub(super) field: Field<'a>,
    pub(super) problem: &'static str,
}

/// It starts with `/`.
struct UrlPath(String);

/// Names and values.
struct Headers(Vec<(String, String)>);

impl<'a> Probes<'a> {
    pub(super) fn read(container: &Container<'a>, is_worker: bool, is_dependency: bool) -> Probes<'a> {
        let declared = container.ports.first.as_ref();
        let outline = || Box::new(Outline::from_field(container.readiness_probe.clone()));
        let role = match (is_worker, is_dependency) {
            (false, _) => {
                let readiness = outline();
                let readiness_obstacle = readiness.obstacle(declared);
                let startup = Box::new(Startup::read(&container.startup_probe, declared));
                Role::Server { readiness, readiness_obstacle, startup }
            }
            (true, true) => {
                let readiness = outline();
                let port = readiness.worker_port(declared);
                Role::NeededWorker { readiness, port }
            }
            (true, false) => Role::Worker,
        };
        Probes { readiness: ProbeSpec::from_field(container.readiness_probe.clone()), role }
    }

    pub(super) fn validate(&self) {
        match &self.role {
            Role::Server { readiness_obstacle, .. } => readiness_obstacle.iter().for_each(Obstacle::report),
            Role::NeededWorker { readiness, .. } => readiness.other_scheme().iter().for_each(Obstacle::report),
            Role::Worker => {}
        }
        self.readiness.validate();
        if let Some((_, startup)) = self.startup() {
            startup.validate();
        }
    }

    pub(super) fn readiness(&self) -> Probe {
        match self.role {
            Role::NeededWorker { port, .. } => Probe { port, ..self.readiness.probe() },
            Role::Server { .. } | Role::Worker => self.readiness.probe(),
        }
    }

    /// What the startup probe says of a start.
    pub(super) fn start(&self) -> Start {
        let Some((outline, spec)) = self.startup() else { return Start::default() };
        Start { probe: Some(spec.probe()), budget: budget(outline, spec), ..Start::default() }
    }

    /// The startup probe, if there is one that applies.
    fn startup(&self) -> Option<(&Outline<'a>, &ProbeSpec<'a>)> {
        let Role::Server { startup, .. } = &self.role else { return None };
        let spec = startup.spec.as_ref().ok()?;
        spec.field.exists().then_some((&startup.outline, spec))
    }
}

impl<'a> Startup<'a> {
    fn read(field: &Field<'a>, declared: Option<&Port<'_>>) -> Startup<'a> {
        let outline = Outline::from_field(field.clone());
        let spec = match outline.obstacle(declared) {
            Some(obstacle) => Err(obstacle),
            None => Ok(ProbeSpec::from_field(field.clone())),
        };
        Startup { outline, spec }
    }

    pub(super) fn obstacle(&self) -> Option<&Obstacle<'a>> {
        self.spec.as_ref().err()
    }
}

impl<'a> Outline<'a> {
    fn addresses(&self) -> impl Iterator<Item = &Address<'a>> {
        [&self.http_get, &self.tcp_socket, &self.grpc].into_iter()
    }

    /// `declared` is the container's port.
    fn obstacle(&self, declared: Option<&Port<'_>>) -> Option<Obstacle<'a>> {
        self.other_port(declared).or(self.other_scheme())
    }

    fn other_port(&self, declared: Option<&Port<'_>>) -> Option<Obstacle<'a>> {
        let number = declared.and_then(|port| port.number.text).unwrap_or("8080");
        let name = declared.and_then(|port| port.name.value);
        let is_other = |port: &str| port != "0" && port != number && Some(port) != name;
        let address = self.addresses().find(|address| address.port.text().is_some_and(is_other))?;
        let problem = "only the container's own port can be probed locally; leave it out";
        Some(Obstacle { field: address.port.clone(), problem })
    }

    fn other_scheme(&self) -> Option<Obstacle<'a>> {
        let field = &self.http_get.scheme;
        let is_http = field.text()?.eq_ignore_ascii_case("HTTP");
        (!is_http).then(|| Obstacle { field: field.clone(), problem: "must be HTTP" })
    }

    /// The port may be a number, or the container's port by name or by default.
    fn worker_port(&self, declared: Option<&Port<'a>>) -> Option<u16> {
        let port = &self.addresses().find(|address| address.field.exists())?.port;
        let named = declared.filter(|declared| !port.exists() || declared.name.value == port.text());
        let number = named.map_or(port, |declared| &declared.number.field);
        number.clone().required().parse("a port number").map(NonZeroU16::get)
    }
}

impl Obstacle<'_> {
    fn report(&self) {
        self.field.error(self.problem);
    }
}

impl ProbeSpec<'_> {
    fn validate(&self) {
        let handlers = [&self.http_get.field, &self.tcp_socket.field, &self.exec.field, &self.grpc.field];
        if let Some(second) = handlers.into_iter().filter(|handler| handler.exists()).nth(1) {
            second.error("a probe has only one of httpGet, tcpSocket, exec and grpc");
        }
        let command = &self.exec.command;
        if self.exec.field.exists() && command.value.0.first().is_none_or(String::is_empty) {
            command.field.error("must start with a program");
        }
    }

    fn probe(&self) -> Probe {
        Probe {
            path: self.http_get.field.exists().then(|| self.http_get.path.0.clone()),
            headers: self.http_get.headers.0.clone(),
            command: self.exec.command.value.0.clone(),
            grpc: self.grpc.field.exists().then(|| self.grpc.service.unwrap_or_default().to_owned()),
            port: None,
            period: self.period.unwrap_or(0),
            timeout: self.timeout.unwrap_or(0),
            failures: self.failures.unwrap_or(0),
        }
    }
}

/// The seconds that a startup probe gives the app, or 0 if it does not say.
fn budget(outline: &Outline<'_>, spec: &ProbeSpec<'_>) -> u32 {
    let [delay, period, failures] =
        [outline.delay.value, spec.period, spec.failures].map(|count| count.filter(|count| *count > 0));
    let said = delay.or(period).or(failures);
    // The defaults are Kubernetes'.
    said.map_or(0, |_| period.unwrap_or(10).saturating_mul(failures.unwrap_or(3)).saturating_add(delay.unwrap_or(0)))
}

impl FromField<'_> for UrlPath {
    fn from_field(field: Field<'_>) -> Self {
        UrlPath(probe::path(&field))
    }
}

impl FromField<'_> for Headers {
    fn from_field(field: Field<'_>) -> Self {
        Headers(field.items().into_iter().map(Header::from_field).filter_map(Header::parse).collect())
    }
}

impl Header<'_> {
    fn parse(self) -> Option<(String, String)> {
        let name = self.name.required().parse::<HeaderName>("a header name")?;
        let value = self.value.text().unwrap_or_default().trim();
        if HeaderValue::from_bytes(value.as_bytes()).is_err() {
            self.value.error(format_args!("{value:?} is not a header value"));
        }
        Some((name.to_string(), value.into()))
    }
}
