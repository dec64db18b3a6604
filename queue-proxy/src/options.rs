//! Optional behaviour of a sidecar. Unlike [`crate::Config`], which callers may
//! build field by field, this can grow without breaking them.

use crate::activity::Activity;
use crate::readiness::Target;
use http_proxy::client::AppProtocol;
use http_proxy::message::secret::Secret;
use http_proxy::server::client_timeouts::ClientTimeouts;
use runtime::config::env::Env;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// The defaults are those of [`crate::run`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Options {
    /// The HTTP version used towards the app (`ZEROSCALE_APP_PROTOCOL`).
    pub app_protocol: AppProtocol,
    /// The app does not learn of a client's disconnect, and the request keeps its slot until the
    /// app has responded (`ZEROSCALE_HOLD_SLOT`).
    pub hold_slot: bool,
    /// The pod's service account token (`ZEROSCALE_TOKEN_FILE`). It marks an
    /// injected sidecar, which pushes stats to every address of its receiver
    /// and which clients reach without an ingress in between.
    pub token_file: Option<PathBuf>,
    /// A name that resolves to all activators (`ZEROSCALE_ANNOUNCE_ADDR`).
    pub announce_to: Option<Target>,
    /// Knative's system namespace (`SYSTEM_NAMESPACE`). If the pod has a token for our audience,
    /// readiness is announced to the activators there.
    pub knative_namespace: Option<String>,
    #[doc(hidden)]
    pub client_timeouts: ClientTimeouts,
    /// Its clients' requests come through an activator in the same process, which is no hop for `X-Forwarded-For`.
    #[doc(hidden)]
    pub embedded: bool,
    /// Longest wait for the app while no data moves in either direction (`ZEROSCALE_PROGRESS_TIMEOUT`).
    pub progress_timeout: Option<Duration>,
    /// Where an embedded sidecar tells what its pod is doing.
    #[doc(hidden)]
    pub activity: Option<Arc<Activity>>,
    /// An embedded sidecar's owner cancels it when the app has exited. Requests without a connection then fail at once.
    #[doc(hidden)]
    pub app_exited: Option<CancellationToken>,
    /// An embedded sidecar's owner cancels it when it stops. Event streams then end, because they would never finish.
    #[doc(hidden)]
    pub owner_stops: Option<CancellationToken>,
    /// Where the app may listen if not at its own address (`ZEROSCALE_APP_FALLBACK_ADDRS`).
    pub(crate) app_fallbacks: Vec<IpAddr>,
    /// What a caller of the drain hook must send (`ZEROSCALE_DRAIN_SECRET`).
    pub(crate) drain_secret: Option<Secret>,
    /// What a trusted peer must send with internal headers (`ZEROSCALE_PEER_SECRET`). An embedded sidecar refuses
    /// every request without it.
    #[doc(hidden)]
    pub peer_secret: Option<Secret>,
}

impl Options {
    pub(crate) fn is_injected(&self) -> bool {
        self.token_file.is_some()
    }

    pub(crate) fn is_in_knative(&self) -> bool {
        self.knative_namespace.is_some() && !self.is_injected()
    }

    /// From the environment; errors are collected in `env`.
    pub fn read(env: &mut Env) -> Options {
        Options {
            app_protocol: env.own("ZEROSCALE_APP_PROTOCOL", str::parse).unwrap_or_default(),
            hold_slot: !env.text("ZEROSCALE_HOLD_SLOT").is_empty() && env.flag("ZEROSCALE_HOLD_SLOT"),
            token_file: env.own_form("ZEROSCALE_TOKEN_FILE", "path"),
            announce_to: env.own("ZEROSCALE_ANNOUNCE_ADDR", crate::env::target),
            knative_namespace: Some(env.text("SYSTEM_NAMESPACE")).filter(|namespace| !namespace.is_empty()),
            client_timeouts: ClientTimeouts::read(env),
            embedded: false,
            progress_timeout: env.duration(crate::env::PROGRESS_TIMEOUT).filter(|timeout| !timeout.is_zero()),
            activity: None,
            app_exited: None,
            owner_stops: None,
            app_fallbacks: env.own("ZEROSCALE_APP_FALLBACK_ADDRS", addresses).unwrap_or_default(),
            drain_secret: env.own("ZEROSCALE_DRAIN_SECRET", str::parse),
            peer_secret: env.own("ZEROSCALE_PEER_SECRET", str::parse),
        }
    }
}

fn addresses(text: &str) -> Result<Vec<IpAddr>, String> {
    let items = text.split(',').map(str::trim).filter(|item| !item.is_empty());
    items.map(|item| item.parse().map_err(|_| format!("`{item}` is not an IP address"))).collect()
}
