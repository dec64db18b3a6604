//! Reads settings from flags and environment variables. A flag overrides its variable.

use crate::flags::{
    self, ADMIN, COMPAT, CONNECTIONS, DIAGNOSTICS, HISTORY, KEDA, KEDA_CERT, KEDA_CLIENT_CA, KEDA_KEY, KEDA_STREAMS,
    LOG_FORMAT, LOG_LEVEL, MESSAGE_BYTES, ORDERS, PLATFORM, RATE, Request, SCHEDULES, SNAPSHOTS, STATE, STATS, STREAMS,
    TICK,
};
use crate::transports::{self, Transports};
use autoscaler::keda::{self, Tls, TlsFiles};
use autoscaler::scaler::schedule;
use autoscaler::stats::forward::Owners;
use autoscaler::stats::grpc::Limits;
use autoscaler::{AFTER_ANSWERS, Config};
use runtime::config::env::Env;
use runtime::config::errors::ConfigErrors;
use runtime::telemetry::Format;
use std::ffi::OsString;
use std::net::{Ipv6Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

#[derive(Debug)]
pub(crate) enum Action {
    Run(Box<Settings>),
    Help(String),
    /// The chart's pre-delete hook.
    #[cfg(feature = "kube")]
    AwaitRelease,
    /// The chart's node agent.
    #[cfg(feature = "kube")]
    DozeAgent(kube_controller::doze_agent::Options),
}

#[derive(Debug)]
pub(crate) enum Platform {
    Files(crate::on_files::Options),
    #[cfg(feature = "kube")]
    Kubernetes(Box<crate::on_kubernetes::Options>),
    #[cfg(feature = "kube")]
    Knative(crate::on_knative::Options),
}

#[derive(Debug)]
pub(crate) struct Settings {
    pub(crate) platform: Platform,
    pub(crate) state: Option<PathBuf>,
    pub(crate) stats: SocketAddr,
    pub(crate) admin: SocketAddr,
    pub(crate) diagnostics: Option<SocketAddr>,
    pub(crate) limits: Limits,
    pub(crate) transports: Transports,
    pub(crate) keda: Option<(SocketAddr, keda::Settings)>,
    pub(crate) config: Config,
    pub(crate) log: (Format, tracing::Level),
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
        Request::Print(text) => Ok(Action::Help(text)),
        #[cfg(feature = "kube")]
        Request::AwaitRelease => Ok(Action::AwaitRelease),
        #[cfg(feature = "kube")]
        Request::DozeAgent => {
            let mut env = Env::new(variables);
            let options = kube_controller::doze_agent::Options::read(&mut env);
            env.finish(Action::DozeAgent(options))
        }
        Request::Run { variables: overrides, errors } => {
            let mut env = Env::new(variables.chain(overrides));
            errors.into_iter().for_each(|error| env.fault(error));
            let settings = settings(&mut env);
            env.finish(Action::Run(Box::new(settings))).map_err(flags::name_in)
        }
    }
}

fn settings(env: &mut Env) -> Settings {
    let default = Limits::default();
    let mut config = Config::default();
    if let Some(compat) = env.own(COMPAT, str::parse) {
        config.compat = compat;
    }
    if let Some(tick) = env.own(TICK, tick) {
        config.tick = tick;
    }
    let limits = Limits {
        connections: positive(env, CONNECTIONS).unwrap_or(default.connections),
        streams: positive(env, STREAMS).unwrap_or(default.streams),
        message_bytes: positive(env, MESSAGE_BYTES).unwrap_or(default.message_bytes),
        rate: positive(env, RATE).and_then(|rate| rate.try_into().ok()).unwrap_or(default.rate),
    };
    let transports = transports::read(env, config.compat, (limits.connections, limits.rate));
    if transports.scrape.is_some() {
        config.after_reports = AFTER_ANSWERS;
    }
    if let Some(mib) = positive(env, HISTORY) {
        config.history_bytes_max = mib.saturating_mul(1 << 20);
    }
    if let Some(schedules) = env.own(SCHEDULES, |path| schedule::read(Path::new(path))) {
        config.schedules = schedules.into();
    }
    let platform = platform(env);
    let log_format = match platform {
        #[cfg(feature = "kube")]
        Platform::Knative(_) => Format::Json,
        _ => Format::Text,
    };
    Settings {
        keda: keda(env, &platform, &transports),
        platform,
        diagnostics: env.listen_address(DIAGNOSTICS),
        state: Some(env.text(STATE)).filter(|path| !path.is_empty()).map(PathBuf::from),
        stats: env.listen_address(STATS).unwrap_or(SocketAddr::from((Ipv6Addr::UNSPECIFIED, 8081))),
        admin: env.listen_address(ADMIN).unwrap_or(SocketAddr::from((Ipv6Addr::UNSPECIFIED, 9090))),
        limits,
        transports,
        config,
        log: (
            env.own(LOG_FORMAT, str::parse).unwrap_or(log_format),
            env.own_form(LOG_LEVEL, "log level").unwrap_or(tracing::Level::INFO),
        ),
    }
}

fn keda(env: &mut Env, platform: &Platform, transports: &Transports) -> Option<(SocketAddr, keda::Settings)> {
    let streams_max = positive(env, KEDA_STREAMS).unwrap_or(keda::STREAMS_MAX);
    let files = [KEDA_CERT, KEDA_KEY, KEDA_CLIENT_CA].map(|name| env.own(name, |path| Ok(PathBuf::from(path))));
    if env.text(KEDA).is_empty() && files.iter().any(Option::is_some) {
        env.fault(format!("{KEDA}: required with TLS files for KEDA"));
    }
    let tls = match files {
        [None, None, None] => Ok(None),
        [Some(certificate), Some(key), client_ca] => Tls::new(TlsFiles { certificate, key, client_ca })
            .map(Some)
            .map_err(|error| format!("cannot serve KEDA over TLS: {error}")),
        [None, ..] => Err(format!("{KEDA_CERT}: required with a key or a client CA")),
        [_, None, _] => Err(format!("{KEDA_KEY}: required with a certificate")),
    };
    let tls = tls.map_err(|error| env.fault(error)).ok()?;
    let address = env.listen_address(KEDA)?;
    let has_buckets = match platform {
        #[cfg(feature = "kube")]
        Platform::Knative(_) => true,
        _ => transports.owners != Owners::default(),
    };
    if has_buckets {
        env.fault(format!("{KEDA}: not available in Knative or with buckets, where no replica has all stats"));
    }
    Some((address, keda::Settings { tls, streams_max }))
}

fn platform(env: &mut Env) -> Platform {
    match env.text(PLATFORM).as_str() {
        #[cfg(feature = "kube")]
        name if name == "knative" || (name.is_empty() && is_in_knative(env)) => {
            return Platform::Knative(crate::on_knative::Options::read(env));
        }
        #[cfg(feature = "kube")]
        "kubernetes" => return Platform::Kubernetes(Box::new(crate::on_kubernetes::Options::read(env))),
        // The activator's `file:PATH` may be in the same environment.
        name if name.is_empty() || name.starts_with("file") => {}
        other => env.fault(format!("{PLATFORM}: `{other}` is not a platform of this build; see --help")),
    }
    Platform::Files(crate::on_files::Options { snapshots: file(env, SNAPSHOTS), orders: file(env, ORDERS) })
}

/// Knative's Deployment names the system namespace, and none of our files.
#[cfg(feature = "kube")]
fn is_in_knative(env: &Env) -> bool {
    let is_set = |name| !env.text(name).is_empty();
    is_set("SYSTEM_NAMESPACE") && is_set("KUBERNETES_SERVICE_HOST") && !is_set(SNAPSHOTS) && !is_set(ORDERS)
}

fn file(env: &mut Env, name: &str) -> PathBuf {
    let path = env.text(name);
    if path.is_empty() {
        env.fault(format!("{name}: a file path is required"));
    }
    path.into()
}

fn positive(env: &mut Env, name: &str) -> Option<usize> {
    env.own(name, transports::positive)
}

fn tick(text: &str) -> Result<Duration, String> {
    let tick = model::duration::parse(text)?;
    let fits = (Duration::from_millis(100)..=Duration::from_secs(60)).contains(&tick);
    if fits { Ok(tick) } else { Err(format!("`{text}` is not between 100ms and 60s")) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::compat::Compat;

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
    fn all_errors_are_reported_together_by_name() {
        let variables = [(RATE, "0"), (STATS, "nowhere"), (COMPAT, "x"), (TICK, "1h"), (LOG_LEVEL, "loud")];
        let errors = read(&["--colour", "red", "--orders"], &variables).unwrap_err().to_string();
        for name in [RATE, STATS, COMPAT, TICK, LOG_LEVEL, SNAPSHOTS, ORDERS, "--colour", "--orders"] {
            assert!(errors.contains(&format!("{name}: ")), "{name}: {errors}");
        }
    }
}
