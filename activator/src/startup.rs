//! Reads the program's flags and variables, and chooses its platform. A flag overrides its variable.

use crate::{HELP, on_files};
#[cfg(feature = "kube")]
use crate::{on_knative, on_kubernetes};
use activator::env::{self, Settings};
use http_proxy::message::trust::Ranges;
use model::compat::Compat;
use runtime::cgroup;
use runtime::config::env::Env;
use runtime::config::errors::ConfigErrors;
use runtime::config::flags::{self, Flag};

pub(crate) const PLATFORM: &str = "ZEROSCALE_PLATFORM";

const FLAGS: [Flag; 10] = [
    flags::SNAPSHOTS,
    flags::LISTEN,
    flags::BIND,
    on_files::INGRESS_BIND,
    flags::AUTOSCALER,
    Flag { name: "--pod", variable: "POD_NAME", parse: flags::any_text },
    flags::METRICS_LISTEN,
    flags::ACCESS_LOG,
    flags::LOG_LEVEL,
    flags::LOG_FORMAT,
];

/// The defaults of an activator that was started by hand. It serves only its own machine, and avoids the usual ports,
/// which an autoscaler and a sidecar on that machine use. No Service routes to it, so a drain need not wait for the
/// traffic to move.
const STANDALONE_DEFAULTS: [(&str, &str); 9] = [
    ("POD_NAME", "activator"),
    ("POD_IP", "127.0.0.1"),
    ("SYSTEM_NAMESPACE", "default"),
    ("ZEROSCALE_BIND", "127.0.0.1"),
    ("ZEROSCALE_HTTP_PORT", "8010"),
    ("ZEROSCALE_HTTP2_PORT", "8011"),
    ("PROFILING_PORT", "0"),
    ("ZEROSCALE_AUTOSCALER", "grpc://127.0.0.1:8081"),
    ("ZEROSCALE_DRAIN_SETTLE", "0s"),
];

/// Everything that the program needs to start.
pub(crate) struct Startup {
    pub(crate) settings: Settings,
    /// The limit on the memory that clients can make the process hold, in bytes.
    pub(crate) memory_limit: usize,
    pub(crate) platform: Platform,
    pub(crate) warnings: Vec<String>,
}

/// The platform, with the settings that only it has.
pub(crate) enum Platform {
    Files(on_files::Options),
    #[cfg(feature = "kube")]
    Kubernetes(on_kubernetes::Options),
    #[cfg(feature = "kube")]
    Knative(on_knative::Options),
}

/// Reads the environment, and returns all of its errors together.
pub(crate) fn read() -> Result<Startup, ConfigErrors> {
    let (mut env, unknown_flags) = environment();
    let is_kubernetes = cfg!(feature = "kube") && env.raw(PLATFORM) == Some("kubernetes");
    #[cfg(feature = "kube")]
    let is_knative = kube_watch::knative::detected() && !env.text(PLATFORM).starts_with("file:");
    #[cfg(not(feature = "kube"))]
    let is_knative = false;
    let is_in_cluster = is_kubernetes || is_knative;
    for message in unknown_flags {
        // Knative's Deployment may pass the flags of its own activator, such as those of klog.
        if is_knative { env.warn(format!("ignoring {message}")) } else { env.fault(message) }
    }

    // Two activators on one machine then differ by one flag.
    let has_one_port = flags::LISTEN.read(&mut env).is_some() && env.text("ZEROSCALE_HTTP2_PORT").is_empty();
    if !is_in_cluster && env.is_standalone("POD_IP") {
        env.start_by_hand(&STANDALONE_DEFAULTS);
    }
    if has_one_port && !is_in_cluster {
        env.set("ZEROSCALE_HTTP2_PORT", 0.to_string());
    }
    let resolv_conf = std::fs::read_to_string("/etc/resolv.conf").unwrap_or_default();
    let mut settings = env::read(&mut env, &resolv_conf);

    #[cfg(feature = "kube")]
    let platform = if is_kubernetes {
        Platform::Kubernetes(on_kubernetes::Options::read(&mut env))
    } else if is_knative {
        Platform::Knative(on_knative::Options::read(&mut env, settings.config.compat))
    } else {
        Platform::Files(on_files::Options::read(&mut env, &settings, has_one_port))
    };
    #[cfg(not(feature = "kube"))]
    let platform = Platform::Files(on_files::Options::read(&mut env, &settings, has_one_port));
    settings.config.shares_machine = !is_in_cluster;
    if !is_in_cluster && settings.config.compat == Compat::Better {
        // Only Knative's ingress needs a trust that nobody has written.
        settings.config.trust = settings.config.ingress.trust.clone();
    }
    if is_kubernetes {
        // Callers are the users' own clients, never an ingress that sets internal headers.
        settings.config.trust.peers = Ranges::nobody();
    }
    let memory_limit = env
        .own("ZEROSCALE_MEMORY_MIB_MAX", activator::memory_limit::parse)
        .unwrap_or_else(|| activator::memory_limit::default(&settings.config, cgroup::memory_limit()));
    let warnings = env.warnings(HELP);
    env.explain_faults(&warnings);
    env.finish(Startup { settings, memory_limit, platform, warnings })
}

/// Returns the variables with the flags' values, and a message for each unknown flag.
fn environment() -> (Env, Vec<String>) {
    let mut env = Env::new(std::env::vars_os());
    let unknown = flags::apply(&FLAGS, flags::arguments(), &mut env, HELP);
    flags::pass_on_listen(&mut env, "ZEROSCALE_HTTP_PORT");
    if let Some(path) = flags::SNAPSHOTS.read(&mut env) {
        // The autoscaler may share this environment, and it names the platform without the path.
        if env.raw(PLATFORM) == Some("file") {
            env.set(PLATFORM, String::new());
        }
        flags::SNAPSHOTS.pass_on(&mut env, PLATFORM, format!("file:{path}"));
    }
    (env, unknown)
}
