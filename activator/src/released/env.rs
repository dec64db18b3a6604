//! The released settings of the program, which hold the frozen [`Config`].

use super::config::Config;
use crate::env::{Autoscaler, Platform, Ports, ProgramSettings, read_settings};
use http_proxy::config::http1::Http1;
use http_proxy::net::tls;
use observe::Identity;
use runtime::config::env::Env;
use runtime::telemetry::Format;
use std::time::Duration;

/// Everything that the program reads from its environment.
#[derive(Clone)]
pub struct Settings {
    pub config: Config,
    /// The namespace, name and address used in telemetry.
    pub identity: Identity,
    /// The settings of request metrics, traces and logs.
    pub observe: observe::Config,
    pub ports: Ports,
    /// The settings of the HTTPS port, or `None` if there are no certificates.
    pub tls: Option<tls::Settings>,
    /// Where stats are sent.
    pub autoscaler: Autoscaler,
    /// Where snapshots come from.
    pub platform: Platform,
    /// The obsolete `ZEROSCALE_HTTP1`, which selects nothing.
    pub http1: Http1,
    /// The number of threads that serve requests.
    pub workers: usize,
    /// How long the activator keeps accepting requests after SIGTERM.
    pub settle: Duration,
    /// The log's format and level.
    pub log: (Format, tracing::Level),
}

/// Reads all settings. Invalid values are replaced so that one pass finds every error; use the result only if
/// `env` has none. `resolv_conf` is the content of `/etc/resolv.conf`.
pub fn read(env: &mut Env, resolv_conf: &str) -> Settings {
    let ProgramSettings {
        config,
        identity,
        observe,
        ports,
        tls,
        autoscaler,
        platform,
        http1,
        workers,
        settle,
        log,
        ..
    } = read_settings(env, resolv_conf);
    Settings {
        config: Config::from_current(config),
        identity,
        observe,
        ports,
        tls,
        autoscaler,
        platform,
        http1,
        workers,
        settle,
        log,
    }
}
