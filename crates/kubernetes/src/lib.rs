//! Only released paths and frozen copies: no program depends on this crate. The code is in `kube-api`, `kube-ingress`,
//! `kube-watch` and `kube-controller`.

mod released;

pub use released::snapshots;

pub mod announce {
    pub use kube_watch::announce::{Announcements, serve};
}

pub mod api {
    pub use crate::released::scaled_service::{
        Binding, Condition, Decision, GoDuration, Metric, MetricKind, MetricSpec, MetricTarget, PortRef, RequestPath,
        ResourceMetric, Route, ScaledBy, ScaledPort, ScaledService, ScaledServiceSpec, ScaledServiceStatus, Scaling,
        ServiceRef, TargetKind, TargetRef, Timeouts,
    };
}

pub mod auth {
    pub use kube_watch::auth::{Authenticator, Caller, Rejection};
}

pub mod cluster {
    pub use kube_watch::cluster::Cluster;
}

pub mod controller {
    pub use crate::released::start_controller as start;
    pub use kube_controller::controller::Config;
}

pub mod forward {
    pub use kube_api::forward::{activators, connect, connect_to, replicas};
}

pub mod ingress {
    pub use crate::released::start_ingress as start;
}

pub mod inject {
    pub use kube_api::inject::Injector;

    pub mod manifests {
        pub use kube_api::inject::manifests::{inject, parse};
    }
}

pub mod knative {
    pub use kube_watch::knative::{Installation, detected};

    pub mod activator {
        pub use crate::released::knative_activator::{Platform, start};
        pub use kube_watch::knative::activator::{Certificates, Config, Replicas};

        pub mod settings {
            pub use kube_watch::knative::activator::settings::{Network, observability};
        }
    }

    pub mod autoscaler {
        pub use crate::released::knative_autoscaler::{Platform, start};
        pub use kube_controller::knative::{Buckets, Config, Holder};
    }

    pub mod config_maps {
        pub use kube_watch::knative::config_maps::{ConfigMaps, Data};
    }
}

pub mod names {
    pub use kube_api::names::{
        ACTIVATOR, ADOPTED_LABEL, ANNOUNCE_PORT, AUDIENCE, AUTOSCALER, DEFAULT_NAMESPACE, DIAGNOSTICS_PORT, FINALIZER,
        GATEWAY_ANNOTATION, GATEWAY_CONTROLLER, GATEWAY_PORTS, INGRESS, INGRESS_CLASS, INGRESS_HTTP_PORT,
        INGRESS_HTTPS_PORT, INGRESS_VARIABLE, KNATIVE_ACTIVATORS, KNATIVE_INGRESS_CLASS, MANAGER, PRIVATE_HTTP_PORT,
        PRIVATE_HTTPS_PORT, PRIVATE_INGRESS, SELECTOR_ANNOTATION, SERVICE_PORTS, SIDECAR, SIDECAR_ANNOTATION,
        SIDECAR_PORT, STATS_PORT, WEBHOOK, WEBHOOK_PORT,
    };
}

pub mod signals {
    pub use kube_watch::signals::{Sink, Sources};
}
