//! Tests against a real cluster with the chart installed. `tests/cluster/run` starts them.
//!
//! Those in `services` run side by side. Those in `system` disrupt or measure the installation, and
//! those in `knative` bring their own; both run one at a time.
//! Those in `without_nodes` need only an API server, and `tests/cluster/without-nodes` starts them.
//! Lines that begin with `figure:` are measurements.

mod knative;
mod services {
    mod adoption;
    mod callers;
    mod chart;
    mod edits;
    mod fallback;
    mod injection;
    mod lifecycle;
    mod needs;
    mod network;
    mod one_pod;
    mod pause;
    mod policies;
    mod ports;
    mod postgres;
    mod readers;
    mod releases;
    mod restores;
    mod routing;
    mod scaling;
    mod signals;
    mod start_failures;
    mod stateful;
    mod tasks;
    mod trust;
    mod twin;
    mod twin_with_claim;
    mod twin_with_state;
    mod twin_with_streams;
    mod wake_rules;
}
mod support;
mod system {
    mod alerts;
    mod campaign;
    mod cold_start;
    mod disruption;
    mod doze;
    mod ingress;
    mod install;
    mod isolation;
    mod lost_node;
    mod needs;
    mod overload;
    mod rollout;
    mod size;
    mod slow_api;
    mod tenants;
    mod tutorial;
    mod twin_with_clients;
    mod upgrade;
    mod upgrade_with_state;
}
mod without_nodes;
