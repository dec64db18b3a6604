//! A listener, and how it treats idle connections and a drain.

use super::dismissal::Dismissal;
use crate::message::trust::Ranges;
use crate::net::tls::Acceptor;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

/// How long an idle connection may send a last request once its port has closed, or after its idle timeout.
pub const LINGER: Duration = Duration::from_secs(2);

/// A drain that warns clients before it closes their connections.
pub struct DrainRules {
    /// Once it is cancelled, HTTP/1 responses carry `Connection: close`, while the port stays open.
    pub announced: CancellationToken,
    /// Replaces a shorter linger for a client on another machine, which learns of a close too late to avoid it.
    pub remote_linger: Duration,
    /// Handshakes in progress finish before the listener closes. For a listener that ends with this process.
    pub finishes_handshakes: bool,
}

/// A listener and its options.
pub struct Port {
    pub(super) listener: TcpListener,
    pub(super) tls: Option<Acceptor>,
    pub(super) linger: Duration,
    pub(super) drain_rules: Option<DrainRules>,
    pub(super) dismissals: Option<watch::Receiver<Dismissal>>,
    pub(super) idle_timeout: Option<Duration>,
    pub(super) load_balancers: Ranges,
}

impl Port {
    /// Terminates TLS on every connection.
    pub fn with_tls(listener: TcpListener, acceptor: Acceptor) -> Port {
        Port { tls: Some(acceptor), ..listener.into() }
    }

    /// During a drain, keeps idle HTTP/1 connections open this long, so that the
    /// close does not race with a request. One that arrives meanwhile is served
    /// with `Connection: close`.
    pub fn lingering(self, linger: Duration) -> Port {
        Port { linger, ..self }
    }

    /// Follows `rules`, and lingers for at least [`LINGER`].
    pub fn with_drain_rules(self, rules: DrainRules) -> Port {
        Port { linger: self.linger.max(LINGER), drain_rules: Some(rules), ..self }
    }

    /// Closes the open connections at each value that is sent, except those of activators.
    pub fn with_dismissals(self, dismissals: watch::Receiver<Dismissal>) -> Port {
        Port { dismissals: Some(dismissals), ..self }
    }

    /// Drains a connection that has had no request in progress for this long, which HTTP/1 responses advertise. One
    /// that has never had a request gets at most 60 s.
    pub fn with_idle_timeout(self, timeout: Duration) -> Port {
        Port { idle_timeout: Some(timeout), ..self }
    }

    /// Connections from these peers must start with a PROXY protocol header,
    /// whose client then counts as the peer.
    pub fn behind(self, load_balancers: Ranges) -> Port {
        Port { load_balancers, ..self }
    }
}

impl From<TcpListener> for Port {
    fn from(listener: TcpListener) -> Port {
        Port {
            listener,
            tls: None,
            linger: Duration::ZERO,
            drain_rules: None,
            dismissals: None,
            idle_timeout: None,
            load_balancers: Ranges::nobody(),
        }
    }
}
