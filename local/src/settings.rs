//! The settings of an instance, from the flags that `run` and `up` share.

use crate::instance::flags::InstanceFlags;
use crate::origins::Origins;
pub(crate) use crate::run::service::from_flags;
use http_proxy::client::AppProtocol;
use http_proxy::message::trust::{Ranges, Trust};
use http_proxy::server::client_timeouts::ClientTimeouts;
use model::compat::Compat;
use model::service::{Routes, ServiceSpec};
use model::settings::{ALL, Given, LEARN_CAPACITY, MAX_SCALE, Platform, Setting, TARGET, UTILIZATION, usual_max_scale};
use std::net::SocketAddr;
use std::time::Duration;
use supervisor::config::{App, Form};

/// Longest service name: a revision's and a pod's are made from it and must
/// stay within the 63 bytes of a DNS label.
pub(crate) const NAME_MAX: usize = 48;

/// Why [`not_for_workers`] are refused.
pub(crate) const ONLY_TRIGGERS: &str = "only its triggers keep a worker awake";

/// The settings in `given` that would have no effect on a worker.
pub(crate) fn not_for_workers(given: &Given) -> impl Iterator<Item = &'static Setting> {
    let is_on = |setting: &Setting| given.get(setting).is_some_and(|value| value.number() > 0.0);
    ALL.iter().copied().filter(move |setting| setting.needs_requests && is_on(setting))
}

/// The settings that a container cannot have.
pub(crate) fn not_for_containers() -> impl Iterator<Item = &'static Setting> {
    ALL.iter().copied().filter(|setting| !setting.not_for_containers.is_empty())
}

/// Why a command such as `docker run` cannot have one of [`not_for_containers`], and what to do instead.
pub(crate) fn refusal_for_run_command(setting: &Setting) -> String {
    format!("{}; pass --{} to its `run`", setting.not_for_containers, setting.name)
}

/// The default start timeout of a container, in seconds. Large apps come as images, and requests wait this long anyway.
pub(crate) const CONTAINER_START_SECONDS: u32 = 300;

/// The settings in `given` that can only add pods, if the service has one pod by default.
pub(crate) fn needing_more_pods(spec: &ServiceSpec, given: &Given) -> impl Iterator<Item = &'static Setting> {
    let has_one_pod = runs_once_by_default(spec, given);
    let is_set = |setting: &&Setting| given.get(setting).is_some_and(|value| value.number() > 0.0);
    [&TARGET, &UTILIZATION, &LEARN_CAPACITY].into_iter().filter(is_set).filter(move |_| has_one_pod)
}

/// Whether the service has one pod only because the user has written no number of pods.
pub(crate) fn runs_once_by_default(spec: &ServiceSpec, given: &Given) -> bool {
    spec.bounds.max_scale == 1 && given.get(&MAX_SCALE).is_none()
}

/// What the owner of a service that runs once can write, in the spelling of `form`.
pub(crate) fn how_to_scale_out(form: Form) -> String {
    let line = form.line(MAX_SCALE.name, &MAX_SCALE.text(&usual_max_scale()));
    format!("if the app may run several times, and keeps no state in memory or in its own files, add `{line}`")
}

#[derive(Clone, Debug)]
pub(crate) struct Settings {
    pub(crate) services: Vec<App>,
    /// Those of the one service of `run`.
    pub(crate) origins: Option<Origins>,
    pub(crate) app_protocol: AppProtocol,
    pub(crate) routes: Routes,
    pub(crate) max_pods: u32,
    pub(crate) compat: Compat,
    pub(crate) trust: Trust,
    pub(crate) wait_limit: Option<Duration>,
    pub(crate) held_max: usize,
    pub(crate) held_all_max: usize,
    pub(crate) held_mib_max: usize,
    pub(crate) held_mib_all_max: usize,
    /// In bytes.
    pub(crate) memory_limit: Option<usize>,
    pub(crate) head_bytes_max: usize,
    pub(crate) client_timeouts: ClientTimeouts,
    pub(crate) charge_wait: bool,
    pub(crate) wakes_per_caller: Option<u32>,
    pub(crate) shutdown_timeout: Duration,
    pub(crate) workers: usize,
    pub(crate) metrics_listen: Option<SocketAddr>,
    pub(crate) access_log: bool,
    pub(crate) observe: request_telemetry::Config,
}

impl Settings {
    /// Settings without services. Adds to `errors` what is wrong, naming each flag.
    pub(crate) fn new(flags: &InstanceFlags, errors: &mut Vec<String>) -> Settings {
        check(flags, errors);
        let proxies = flags.trusted_proxies.as_deref().unwrap_or("").parse().unwrap_or_else(|error| {
            errors.push(format!("--trusted-proxies: {error}"));
            Ranges::nobody()
        });
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        Settings {
            services: Vec::new(),
            origins: None,
            app_protocol: flags.app_protocol,
            routes: Routes::default(),
            max_pods: flags.max_pods,
            compat: flags.compat.into(),
            trust: Trust { proxies, ..Trust::nobody() },
            wait_limit: flags.given().resolve("", Platform::Local).0.wait_limit,
            held_max: flags.held_max,
            held_all_max: flags.held_all_max,
            held_mib_max: flags.held_mib_max,
            held_mib_all_max: flags.held_mib_all_max,
            memory_limit: flags.memory_limit,
            head_bytes_max: flags.head_bytes_max,
            client_timeouts: ClientTimeouts { body: flags.body_timeout, send: flags.send_timeout },
            charge_wait: flags.charge_wait,
            wakes_per_caller: flags.wakes_per_caller,
            shutdown_timeout: flags.shutdown_timeout,
            workers: flags.workers.unwrap_or(cores.min(4)),
            metrics_listen: flags.metrics_listen,
            access_log: flags.access_log,
            observe: request_telemetry::Config::default(),
        }
    }
}

fn check(flags: &InstanceFlags, errors: &mut Vec<String>) {
    if flags.readiness_timeout.is_zero() {
        errors.push("--readiness-timeout: must be more than 0".to_owned());
    }
    if flags.wakes_per_caller == Some(0) {
        errors.push("--wakes-per-caller: must be at least 1; leave it out for no limit".to_owned());
    }
    if flags.workers == Some(0) {
        errors.push("--workers: must be at least 1".to_owned());
    }
    if flags.log_level.parse::<tracing::Level>().is_err() {
        errors.push(format!("--log-level: `{}` is not one of error, warn, info, debug, trace", flags.log_level));
    }
}
