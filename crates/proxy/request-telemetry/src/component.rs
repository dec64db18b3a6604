//! The telemetry names that differ between the sidecar and the activator.

use crate::metrics::Scope;

/// The program that produces the telemetry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Component {
    Sidecar,
    Activator,
}

impl Component {
    /// Its name in resources and user agents.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Component::Sidecar => "queue-proxy",
            Component::Activator => "activator",
        }
    }

    /// The scope of its own instruments and spans.
    pub(crate) fn scope(self) -> Scope {
        match self {
            Component::Sidecar => Scope::Queue,
            Component::Activator => Scope::Activator,
        }
    }

    /// The field of `OBSERVABILITY_CONFIG` that configures its metrics.
    pub(crate) fn metrics_field(self) -> &'static str {
        match self {
            Component::Sidecar => "requestMetrics",
            Component::Activator => "metrics",
        }
    }

    /// The default Prometheus port.
    pub(crate) fn metrics_port(self) -> u16 {
        match self {
            Component::Sidecar => 9091,
            Component::Activator => 9090,
        }
    }

    /// The name of the span for time in the queue.
    pub(crate) fn wait_span(self) -> &'static str {
        match self {
            Component::Sidecar => "kn.queueproxy.wait",
            Component::Activator => "throttler_try",
        }
    }

    /// The name of the proxy span. In the sidecar it includes the wait.
    pub(crate) fn proxy_span(self) -> &'static str {
        match self {
            Component::Sidecar => "kn.queueproxy.proxy",
            Component::Activator => "activator_proxy",
        }
    }
}
