//! Reads the program's settings. A flag overrides its environment variable.
//!
//! A sidecar is standalone if a person has started it, and not a controller. It then gets defaults for the variables
//! that a controller would set.

use crate::{HELP, flags};
use queue_proxy::env::{self, Settings};
use runtime::config::env::Env;

const LOOPBACK: &str = "127.0.0.0/8,::1/128";

/// The defaults of a standalone sidecar. It is not inside a pod's network, so it serves and trusts only its own
/// machine. No Service routes to it either, so a drain need not wait for the traffic to move.
const STANDALONE_DEFAULTS: [(&str, &str); 17] = [
    ("ZEROSCALE_BIND", "127.0.0.1"),
    ("ZEROSCALE_TRUSTED_PEERS", LOOPBACK),
    ("ZEROSCALE_TRUSTED_PROXIES", LOOPBACK),
    ("ZEROSCALE_DRAIN_SETTLE", "0s"),
    ("QUEUE_SERVING_PORT", "8012"),
    ("QUEUE_SERVING_TLS_PORT", "8112"),
    ("ZEROSCALE_ADMIN_PORT", "0"),
    ("ZEROSCALE_METRICS_PORT", "0"),
    ("CONTAINER_CONCURRENCY", "0"),
    ("REVISION_TIMEOUT_SECONDS", "0"),
    ("SERVING_NAMESPACE", "default"),
    ("SERVING_REVISION", "app"),
    ("SERVING_POD", "app"),
    ("SERVING_CONFIGURATION", ""),
    ("SERVING_POD_IP", ""),
    ("SERVING_LOGGING_CONFIG", ""),
    ("SERVING_LOGGING_LEVEL", ""),
];

pub(crate) struct Startup {
    pub(crate) settings: Settings,
    pub(crate) warnings: Vec<String>,
}

/// Reads the process's arguments and environment.
///
/// # Errors
/// Returns one line for each invalid setting.
pub(crate) fn read() -> Result<Startup, Vec<String>> {
    let mut env = Env::new(std::env::vars_os());
    let unknown = flags::apply(runtime::config::flags::arguments(), &mut env);
    // Every controller sets the pod's IP address.
    let is_standalone = env.is_standalone("SERVING_POD_IP");
    if is_standalone {
        env.start_by_hand(&STANDALONE_DEFAULTS);
    }
    for error in unknown {
        // In a pod, an unknown argument may be meant for Knative's sidecar.
        if is_standalone { env.fault(error) } else { env.warn(error) }
    }
    let mut settings = env::read(&mut env, |file| file.is_file());
    settings.config.standalone = is_standalone;
    let warnings = env.warnings(HELP);
    if is_standalone {
        env.explain_faults(&warnings);
    }
    match env.finish(Startup { settings, warnings }) {
        Ok(startup) => Ok(startup),
        Err(errors) if is_standalone => Err(errors.lines().iter().map(|error| flags::with_flag_hint(error)).collect()),
        Err(errors) => Err(errors.lines().to_vec()),
    }
}
