//! The optional settings of a sidecar.
//!
//! Callers may build a [`crate::Config`] field by field, so a new field there would break them. [`Options`] can grow.

use crate::activity::Activity;
use crate::last_resort::LastResort;
use crate::readiness::Target;
use http_proxy::client::AppProtocol;
use http_proxy::message::headers::NamePeer;
use http_proxy::message::secret::Secret;
use http_proxy::server::client_timeouts::ClientTimeouts;
use runtime::config::env::Env;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// A sidecar's optional settings. [`crate::run`] uses the defaults.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Options {
    /// The HTTP version used towards the app (`ZEROSCALE_APP_PROTOCOL`).
    pub app_protocol: AppProtocol,
    /// Whether the sidecar has the port that Knative gives it for an app whose own port is named `h2c`.
    pub(crate) has_h2c_port: bool,
    /// Whether a client's disconnect is hidden from the app, so that the request keeps its slot until the app has
    /// responded (`ZEROSCALE_HOLD_SLOT`).
    pub hold_slot: bool,
    /// The file with the pod's service account token (`ZEROSCALE_TOKEN_FILE`). A sidecar that has one counts as
    /// injected into an ordinary workload: it pushes stats to every address that `ZEROSCALE_STATS_ADDR` resolves to,
    /// and clients reach it without an ingress in between.
    pub token_file: Option<PathBuf>,
    /// A name that resolves to all activators (`ZEROSCALE_ANNOUNCE_ADDR`).
    pub announce_to: Option<Target>,
    /// Knative's system namespace (`SYSTEM_NAMESPACE`). If Knative has mounted a token for the audience
    /// `zeroscale.dev`, the sidecar announces its readiness to the activators in that namespace.
    pub knative_namespace: Option<String>,
    /// The timeouts for clients that stall.
    #[doc(hidden)]
    pub client_timeouts: ClientTimeouts,
    /// Whether the sidecar runs inside another program, its owner. Requests then come through an activator in the same
    /// process, which is not added to `X-Forwarded-For`.
    #[doc(hidden)]
    pub embedded: bool,
    /// Whether a person has started the sidecar, and not a controller.
    #[doc(hidden)]
    pub standalone: bool,
    /// The longest wait for the app while no data moves in either direction (`ZEROSCALE_PROGRESS_TIMEOUT`).
    pub progress_timeout: Option<Duration>,
    /// How long after SIGTERM a drain stops waiting, whatever is open (`ZEROSCALE_DRAIN_DEADLINE`).
    pub drain_deadline: Option<Duration>,
    /// The same for a drain that waits only for tunnels and event streams (`ZEROSCALE_DRAIN_STREAM_GRACE`).
    pub stream_grace: Option<Duration>,
    /// Whether a drain keeps the main port open while any request is (`ZEROSCALE_DRAIN_SESSIONS`).
    pub(crate) drains_sessions: bool,
    /// From when a draining pod serves while no other is ready (`ZEROSCALE_DRAIN_LAST_RESORT`).
    pub(crate) last_resort: Option<LastResort>,
    /// When the peer is named in `X-Forwarded-For` (`ZEROSCALE_FORWARDED_FOR`).
    pub(crate) name_peer: NamePeer,
    /// A token that an embedded sidecar's owner cancels to cut `stream_grace` short.
    #[doc(hidden)]
    pub hurry: Option<CancellationToken>,
    /// The place in which the sidecar records what its pod is doing.
    #[doc(hidden)]
    pub activity: Option<Arc<Activity>>,
    /// A token that an embedded sidecar's owner cancels when the app has exited. Requests without a connection then
    /// fail at once.
    #[doc(hidden)]
    pub app_exited: Option<CancellationToken>,
    /// A token that an embedded sidecar's owner cancels when the owner shuts down. Event streams are then ended,
    /// because they would never finish.
    #[doc(hidden)]
    pub owner_stops: Option<CancellationToken>,
    /// The addresses to try if the app does not listen at its configured one (`ZEROSCALE_APP_FALLBACK_ADDRS`).
    pub(crate) app_fallbacks: Vec<IpAddr>,
    /// The secret that a caller of the drain hook must send (`ZEROSCALE_DRAIN_SECRET`).
    pub(crate) drain_secret: Option<Secret>,
    /// The secret that a trusted peer must send with internal headers (`ZEROSCALE_PEER_SECRET`). An embedded sidecar
    /// refuses every request without it.
    #[doc(hidden)]
    pub peer_secret: Option<Secret>,
}

impl Options {
    /// Returns whether Zeroscale has added the sidecar to an ordinary workload's pod.
    pub(crate) fn is_injected(&self) -> bool {
        self.token_file.is_some()
    }

    /// Returns whether Knative has created the sidecar's pod.
    pub(crate) fn is_in_knative(&self) -> bool {
        self.knative_namespace.is_some() && !self.is_injected()
    }

    /// Reads the options from the environment, and collects the errors in `env`.
    pub fn read(env: &mut Env) -> Options {
        // `own` and `own_form` parse one of Zeroscale's own variables. They return `None` if it is unset, empty or
        // invalid.
        Options {
            app_protocol: env.own("ZEROSCALE_APP_PROTOCOL", str::parse).unwrap_or_default(),
            has_h2c_port: env.raw("QUEUE_SERVING_PORT") == Some("8013"),
            hold_slot: read_optional_flag(env, "ZEROSCALE_HOLD_SLOT"),
            token_file: env.own_form("ZEROSCALE_TOKEN_FILE", "path"),
            announce_to: env.own("ZEROSCALE_ANNOUNCE_ADDR", crate::env::parse_target),
            knative_namespace: Some(env.text("SYSTEM_NAMESPACE")).filter(|namespace| !namespace.is_empty()),
            client_timeouts: ClientTimeouts::read(env),
            embedded: false,
            standalone: false,
            progress_timeout: env.duration(crate::env::PROGRESS_TIMEOUT).filter(|timeout| !timeout.is_zero()),
            drain_deadline: env.duration("ZEROSCALE_DRAIN_DEADLINE"),
            stream_grace: env.duration("ZEROSCALE_DRAIN_STREAM_GRACE"),
            drains_sessions: read_optional_flag(env, "ZEROSCALE_DRAIN_SESSIONS"),
            last_resort: env.own("ZEROSCALE_DRAIN_LAST_RESORT", str::parse),
            name_peer: env.own("ZEROSCALE_FORWARDED_FOR", parse_forwarded_for).unwrap_or_default(),
            hurry: None,
            activity: None,
            app_exited: None,
            owner_stops: None,
            app_fallbacks: env.own("ZEROSCALE_APP_FALLBACK_ADDRS", parse_ip_list).unwrap_or_default(),
            drain_secret: env.own("ZEROSCALE_DRAIN_SECRET", str::parse),
            peer_secret: env.own("ZEROSCALE_PEER_SECRET", str::parse),
        }
    }
}

/// Reads a boolean for which an empty value means unset. [`Env::flag`] alone would report an empty value as invalid.
fn read_optional_flag(env: &mut Env, variable: &str) -> bool {
    !env.text(variable).is_empty() && env.flag(variable)
}

fn parse_forwarded_for(text: &str) -> Result<NamePeer, String> {
    match text {
        "append" => Ok(NamePeer::Always),
        "pass" => Ok(NamePeer::IfFirst),
        _ => Err("must be append or pass".to_owned()),
    }
}

fn parse_ip_list(text: &str) -> Result<Vec<IpAddr>, String> {
    let items = text.split(',').map(str::trim).filter(|item| !item.is_empty());
    items.map(|item| item.parse().map_err(|_| format!("`{item}` is not an IP address"))).collect()
}
