//! Reads settings from flags and environment variables. A flag overrides its variable.

use crate::flags::{
    self, ADMIN, COMPAT, CONNECTIONS, DIAGNOSTICS, HISTORY, Invocation, KEDA, KEDA_CERT, KEDA_CLIENT_CA, KEDA_KEY,
    KEDA_STREAMS, LOG_FORMAT, LOG_LEVEL, MESSAGE_BYTES, ORDERS, PLATFORM, RATE, SCHEDULES, SNAPSHOTS, STATE, STATS,
    STREAMS, TICK,
};
use crate::transports::{self, Bind, Transports};
use autoscaler::keda::{self, Tls, TlsFiles};
use autoscaler::scaler::schedule;
use autoscaler::stats::forward::Owners;
use autoscaler::stats::grpc::Limits;
use autoscaler::{AFTER_ANSWERS, Config};
use model::compat::Compat;
use runtime::config::env::Env;
use runtime::config::errors::ConfigErrors;
use runtime::config::flags::{BIND, LISTEN, ListenIp, METRICS_LISTEN, read_listen};
use runtime::telemetry::Format;
use std::ffi::OsString;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// What the program should do.
#[derive(Debug)]
pub(crate) enum Action {
    Run(Box<Settings>),
    /// Print this help or version text.
    Help(String),
    /// Run as the Helm chart's pre-delete hook.
    #[cfg(feature = "kube")]
    AwaitRelease,
    /// Run as the Helm chart's node agent, which pages out dozing pods.
    #[cfg(feature = "kube")]
    DozeAgent(kube_controller::doze_agent::Options),
}

#[derive(Debug)]
pub(crate) enum Platform {
    Files(crate::on_files::Options),
    #[cfg(feature = "kube")]
    Kubernetes(Box<kube_checks::config::Config>),
    #[cfg(feature = "kube")]
    Knative(crate::on_knative::Options),
}

impl Platform {
    fn is_knative(&self) -> bool {
        match self {
            Platform::Files(_) => false,
            #[cfg(feature = "kube")]
            Platform::Kubernetes(_) => false,
            #[cfg(feature = "kube")]
            Platform::Knative(_) => true,
        }
    }
}

#[derive(Debug)]
pub(crate) struct Settings {
    pub(crate) platform: Platform,
    /// The file that keeps the scaler's state across restarts.
    pub(crate) state: Option<PathBuf>,
    /// The address of the gRPC stats server.
    pub(crate) stats: SocketAddr,
    pub(crate) admin: SocketAddr,
    pub(crate) diagnostics: Option<SocketAddr>,
    /// A further address for health and metrics.
    pub(crate) metrics: Option<SocketAddr>,
    /// The limits of the gRPC stats server.
    pub(crate) limits: Limits,
    pub(crate) transports: Transports,
    pub(crate) keda: Option<KedaServer>,
    /// The scaler's configuration.
    pub(crate) config: Config,
    pub(crate) log_format: Format,
    pub(crate) log_level: tracing::Level,
    pub(crate) warnings: Vec<String>,
}

/// The server of KEDA's external scaler.
#[derive(Debug)]
pub(crate) struct KedaServer {
    pub(crate) address: SocketAddr,
    /// Whether a client needs a certificate.
    pub(crate) checks_clients: bool,
    pub(crate) settings: keda::Settings,
}

/// Parses the arguments and variables.
///
/// # Errors
/// Every error, each naming its setting.
pub(crate) fn read(
    arguments: impl Iterator<Item = OsString>,
    variables: impl Iterator<Item = (OsString, OsString)>,
) -> Result<Action, ConfigErrors> {
    match flags::parse(arguments.collect()) {
        Invocation::Print(text) => Ok(Action::Help(text)),
        #[cfg(feature = "kube")]
        Invocation::AwaitRelease => Ok(Action::AwaitRelease),
        #[cfg(feature = "kube")]
        Invocation::DozeAgent => {
            let mut env = Env::new(variables);
            let options = kube_controller::doze_agent::Options::read(&mut env);
            env.finish(Action::DozeAgent(options))
        }
        Invocation::Run { variables: overrides, errors } => {
            let mut env = Env::new(variables);
            for (variable, value) in overrides {
                let variable = variable.to_string_lossy();
                let flag = format!("--{}", flags::flag_of(&variable).unwrap_or_default());
                env.set_by_flag(&flag, &variable, value.to_string_lossy().into_owned());
            }
            for error in errors {
                env.fault(error);
            }
            let settings = read_settings(&mut env);
            env.explain_faults(&settings.warnings);
            env.finish(Action::Run(Box::new(settings))).map_err(flags::add_flag_names)
        }
    }
}

/// Reads all settings. An invalid setting is recorded in `env` and replaced by its default, so that reading goes on.
///
/// `env.own` parses a variable with the given function, and `env.own_form` with `FromStr`. Both return `None` if the
/// variable is unset, empty or invalid.
fn read_settings(env: &mut Env) -> Settings {
    let mut config = Config::default();
    if let Some(compat) = env.own(COMPAT, str::parse) {
        config.compat = compat;
    }
    if let Some(tick) = env.own(TICK, parse_tick) {
        config.tick = tick;
    }
    let limits = read_grpc_limits(env);
    let platform = read_platform(env, config.compat);
    let bind = read_bind(env, &platform);
    let transports = transports::read(env, bind, config.compat, limits.connections, limits.rate);
    if transports.scrape.is_some() {
        // Decisions run later in the second, so that they see the results of that second's scrapes.
        config.after_reports = AFTER_ANSWERS;
    }
    if let Some(mib) = read_positive(env, HISTORY) {
        config.history_bytes_max = mib.saturating_mul(1 << 20);
    }
    if let Some(schedules) = env.own(SCHEDULES, |path| schedule::read(Path::new(path))) {
        config.schedules = schedules.into();
    }
    let default_log_format = if platform.is_knative() { Format::Json } else { Format::Text };
    Settings {
        keda: read_keda(env, bind, &platform, &transports),
        platform,
        diagnostics: bind.read(env, DIAGNOSTICS),
        metrics: METRICS_LISTEN.read_address(env),
        state: optional_path(env, STATE),
        stats: bind.read(env, STATS).unwrap_or(bind.default(8081)),
        admin: bind.read(env, ADMIN).unwrap_or(bind.default(9090)),
        limits,
        transports,
        config,
        log_format: env.own(LOG_FORMAT, str::parse).unwrap_or(default_log_format),
        log_level: env.own_form(LOG_LEVEL, "log level").unwrap_or(tracing::Level::INFO),
        // This field comes last, because it depends on what was read.
        warnings: env.warnings(&flags::names()),
    }
}

/// Reads `--bind`, and `--listen`, whose IP address is its default. Without either, only a pod opens all addresses.
fn read_bind(env: &mut Env, platform: &Platform) -> Bind {
    let default = matches!(platform, Platform::Files(_)).then_some(Ipv4Addr::LOCALHOST.into());
    let ip = BIND.read(env).and_then(|ip| ip.parse().ok());
    let Some((mut address, rank)) = read_listen(env) else { return Bind(ip.or(default)) };
    if matches!(rank, ListenIp::Absent | ListenIp::BelowBind) {
        address.set_ip(ip.unwrap_or(address.ip()));
    }
    if env.is_from_flag(STATS) && env.is_from_flag(LISTEN.variable) {
        env.warn("--stats-listen has no effect beside --listen");
    }
    LISTEN.pass_on(env, STATS, address.to_string());
    Bind(ip.or(Some(address.ip())))
}

fn read_grpc_limits(env: &mut Env) -> Limits {
    let default = Limits::default();
    Limits {
        connections: read_positive(env, CONNECTIONS).unwrap_or(default.connections),
        streams: read_positive(env, STREAMS).unwrap_or(default.streams),
        message_bytes: read_positive(env, MESSAGE_BYTES).unwrap_or(default.message_bytes),
        rate: read_positive(env, RATE).map_or(default.rate, |rate| rate.try_into().unwrap_or(u32::MAX)),
    }
}

/// Reads the settings of the KEDA server. Returns `None` if the server is off or its TLS settings are invalid.
fn read_keda(env: &mut Env, bind: Bind, platform: &Platform, transports: &Transports) -> Option<KedaServer> {
    let streams_max = read_positive(env, KEDA_STREAMS).unwrap_or(keda::STREAMS_MAX);
    let has_tls_files = [KEDA_CERT, KEDA_KEY, KEDA_CLIENT_CA].iter().any(|name| is_set(env, name));
    if has_tls_files && !is_set(env, KEDA) {
        env.fault(format!("{KEDA}: required with TLS files for KEDA"));
    }
    let mut tls = None;
    if has_tls_files {
        match load_keda_tls(env) {
            Ok(loaded) => tls = Some(loaded),
            Err(error) => {
                env.fault(error);
                return None;
            }
        }
    }
    let Some(address) = bind.read(env, KEDA) else {
        env.has_no_effect(&[KEDA_STREAMS], "without --keda-listen");
        return None;
    };
    let has_buckets = platform.is_knative() || transports.owners != Owners::default();
    if has_buckets {
        env.fault(format!("{KEDA}: not available in Knative or with buckets, where no replica has all stats"));
    }
    Some(KedaServer {
        address,
        checks_clients: is_set(env, KEDA_CLIENT_CA),
        settings: keda::Settings { tls, streams_max },
    })
}

fn load_keda_tls(env: &Env) -> Result<Tls, String> {
    let Some(certificate) = optional_path(env, KEDA_CERT) else {
        return Err(format!("{KEDA_CERT}: required with a key or a client CA"));
    };
    let Some(key) = optional_path(env, KEDA_KEY) else {
        return Err(format!("{KEDA_KEY}: required with a certificate"));
    };
    let client_ca = optional_path(env, KEDA_CLIENT_CA);
    Tls::new(TlsFiles { certificate, key, client_ca }).map_err(|error| format!("cannot serve KEDA over TLS: {error}"))
}

#[cfg_attr(not(feature = "kube"), expect(unused_variables, reason = "only the controller needs the mode"))]
fn read_platform(env: &mut Env, compat: Compat) -> Platform {
    let name = env.text(PLATFORM);
    #[cfg(feature = "kube")]
    if name == "knative" || (name.is_empty() && is_in_knative(env)) {
        return Platform::Knative(crate::on_knative::Options::read(env));
    }
    #[cfg(feature = "kube")]
    if name == "kubernetes" {
        return Platform::Kubernetes(Box::new(crate::on_kubernetes::read(env, compat)));
    }
    // The activator may share this environment, and it names the file platform as `file:PATH`.
    let is_file_platform = name.is_empty() || name == "file" || name.starts_with("file:");
    if !is_file_platform {
        env.fault(format!("{PLATFORM}: `{name}` is not a platform of this build; see --help"));
    }
    env.start_by_hand(&[(SNAPSHOTS, name.strip_prefix("file:").unwrap_or_default())]);
    let snapshots = required_path(env, SNAPSHOTS);
    let orders = required_path(env, ORDERS);
    Platform::Files(crate::on_files::Options { snapshots, orders })
}

/// Returns whether the environment looks like that of Knative's Deployment, which names the system namespace but
/// neither file of the file platform.
#[cfg(feature = "kube")]
fn is_in_knative(env: &Env) -> bool {
    let has_knative_variables = is_set(env, "SYSTEM_NAMESPACE") && is_set(env, "KUBERNETES_SERVICE_HOST");
    let names_files = is_set(env, SNAPSHOTS) || is_set(env, ORDERS);
    has_knative_variables && !names_files
}

fn is_set(env: &Env, name: &str) -> bool {
    !env.text(name).is_empty()
}

fn optional_path(env: &Env, name: &str) -> Option<PathBuf> {
    let path = env.text(name);
    if path.is_empty() { None } else { Some(path.into()) }
}

fn required_path(env: &mut Env, name: &str) -> PathBuf {
    let path = env.text(name);
    if path.is_empty() {
        env.fault(format!("{name}: a file path is required"));
    }
    path.into()
}

fn read_positive(env: &mut Env, name: &str) -> Option<usize> {
    env.own(name, transports::parse_positive)
}

fn parse_tick(text: &str) -> Result<Duration, String> {
    let tick = model::duration::parse(text)?;
    let is_in_range = (Duration::from_millis(100)..=Duration::from_secs(60)).contains(&tick);
    if is_in_range { Ok(tick) } else { Err(format!("`{text}` is not between 100ms and 60s")) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(flags: &[&str], variables: &[(&str, &str)]) -> Result<Action, ConfigErrors> {
        let variables = variables.iter().map(|(name, value)| (name.into(), value.into()));
        super::read(flags.iter().map(OsString::from), variables)
    }

    #[test]
    fn a_flag_wins_over_its_variable() {
        let variables = [
            (SNAPSHOTS, "a"),
            (ORDERS, "b"),
            (RATE, "7"),
            (COMPAT, "strict"),
            ("POD_NAME", "autoscaler-1"),
            ("POD_IP", "10.0.0.1"),
        ];
        let Ok(Action::Run(settings)) = read(&["--snapshots", "c", "--tick=500ms"], &variables) else {
            panic!("no fault")
        };
        assert!(
            matches!(&settings.platform, Platform::Files(files) if files.snapshots == Path::new("c") && files.orders == Path::new("b"))
        );
        assert_eq!((settings.limits.rate, settings.config.compat), (7, Compat::Strict));
        assert_eq!(settings.config.tick, Duration::from_millis(500));
    }

    #[cfg(feature = "kube")]
    #[test]
    fn knatives_environment_selects_its_platform_unless_files_are_named() {
        let knative = [
            ("SYSTEM_NAMESPACE", "knative-serving"),
            ("KUBERNETES_SERVICE_HOST", "10.96.0.1"),
            ("POD_NAME", "autoscaler-1"),
            ("POD_IP", "10.0.0.1"),
        ];
        let platform = |flags| match read(flags, &knative) {
            Ok(Action::Run(settings)) => settings.platform,
            other => panic!("{other:?}"),
        };
        assert!(matches!(platform(&[]), Platform::Knative(_)));
        assert!(matches!(platform(&["--snapshots=a", "--orders=b"]), Platform::Files(_)));
        assert!(read(&[], &knative[..3]).unwrap_err().to_string().contains("POD_IP"));
    }

    #[test]
    fn keda_is_off_by_default_and_never_falls_back_to_clear_text() {
        let files = [(SNAPSHOTS, "a"), (ORDERS, "b")];
        assert!(matches!(read(&[], &files), Ok(Action::Run(settings)) if settings.keda.is_none()));
        for (flags, named) in [
            (&["--keda-listen=9092", "--keda-tls-client-ca=ca.pem"][..], KEDA_CERT),
            (&["--keda-listen=9092", "--keda-tls-cert=tls.crt"], KEDA_KEY),
            (&["--keda-listen=9092", "--keda-tls-cert=missing.crt", "--keda-tls-key=missing.key"], "missing.crt"),
            (&["--keda-tls-key=tls.key"], KEDA),
        ] {
            let errors = read(flags, &files).unwrap_err().to_string();
            assert!(errors.contains(named), "{named}: {errors}");
        }
    }

    #[test]
    fn the_flag_bind_wins_over_the_address_in_a_variable() {
        let variables = [(SNAPSHOTS, "a"), (ORDERS, "b"), (LISTEN.variable, ":7000")];
        let Ok(Action::Run(settings)) = read(&["--bind=127.0.0.1"], &variables) else { panic!("no fault") };
        assert_eq!(settings.stats.to_string(), "127.0.0.1:7000");
    }

    #[test]
    fn a_huge_rate_does_not_become_the_default() {
        let variables = [(SNAPSHOTS, "a"), (ORDERS, "b"), (RATE, "99999999999")];
        assert!(matches!(read(&[], &variables), Ok(Action::Run(settings)) if settings.limits.rate == u32::MAX));
    }

    #[test]
    fn all_errors_are_reported_together_by_name() {
        let variables = [(RATE, "0"), (STATS, "nowhere"), (COMPAT, "x"), (TICK, "1h"), (LOG_LEVEL, "loud")];
        let errors = read(&["--colour", "red", "--orders"], &variables).unwrap_err().to_string();
        for name in [RATE, STATS, COMPAT, TICK, LOG_LEVEL, SNAPSHOTS, ORDERS, "--colour", "--orders"] {
            assert!(errors.contains(&format!("{name}: ")), "{name}: {errors}");
        }
    }
}
