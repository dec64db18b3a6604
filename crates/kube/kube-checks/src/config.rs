//! The chart's values for the controller.

use crate::election::Election;
use k8s_openapi::api::networking::v1::NetworkPolicyPeer;
use kube_api::inject::Injector;
use model::compat::Compat;
use runtime::config::env::Env;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

/// What the controller is started with.
#[derive(Clone, Debug, Default)]
pub struct Config {
    /// This pod's name, which is its identity in the Lease.
    pub pod: String,
    /// Strict mode has no signals, so services with any are refused.
    pub compat: Compat,
    /// How sidecars are injected.
    pub injector: Injector,
    /// Names of Secrets that pull the sidecar's image.
    pub pull_secrets: Vec<String>,
    /// A merge patch for the sidecar's `securityContext`.
    pub security_context: Option<Value>,
    /// Set if workloads' NetworkPolicies are copied: the callers of a service without one. Empty means everybody.
    pub callers: Option<Vec<NetworkPolicyPeer>>,
    pub omits_port_ranges: bool,
    pub omits_deletion_cost: bool,
    pub doze: DozeOptions,
    pub election: Election,
    /// Whether to manage Ingresses and the Gateway API.
    pub manages_ingress: bool,
    pub ingress: kube_ingress::Options,
}

impl Config {
    /// From the environment; errors are collected in `env`.
    pub fn read(env: &mut Env, compat: Compat) -> Config {
        let secrets = env.text("ZEROSCALE_SIDECAR_PULL_SECRETS");
        Config {
            pod: env.required("POD_NAME"),
            compat,
            injector: env.own("ZEROSCALE_INJECTOR", json).unwrap_or_default(),
            pull_secrets: secrets
                .split(',')
                .map(str::trim)
                .filter(|name| !name.is_empty())
                .map(str::to_owned)
                .collect(),
            security_context: env.own("ZEROSCALE_SIDECAR_SECURITY_CONTEXT", json::<Map<_, _>>).map(Value::Object),
            callers: env.own("ZEROSCALE_DEFAULT_CALLERS", json),
            omits_port_ranges: env.own("ZEROSCALE_PORT_RANGES", json) == Some(false),
            omits_deletion_cost: env.own("ZEROSCALE_DELETION_COST", json) == Some(false),
            doze: DozeOptions::read(env),
            election: Election::read(env),
            manages_ingress: env.flag(kube_api::names::INGRESS_VARIABLE),
            ingress: kube_ingress::Options::read(env),
        }
    }
}

/// Those for dozing.
#[derive(Clone, Debug, Default)]
pub struct DozeOptions {
    /// `None` if there are no agents.
    pub agent_namespace: Option<String>,
    pub node_percentage: Option<f64>,
    /// Dozing pods get Karpenter's annotation against consolidation.
    pub do_not_disrupt: bool,
}

impl DozeOptions {
    pub(crate) fn read(env: &mut Env) -> DozeOptions {
        let percentage = |text: &str| match model::percent::parse(text)? {
            percentage @ 0.0..=1000.0 => Ok(percentage),
            _ => Err("must be between 0 and 1000".to_owned()),
        };
        DozeOptions {
            agent_namespace: Some(env.text("ZEROSCALE_DOZE_AGENT_NAMESPACE")).filter(|name| !name.is_empty()),
            node_percentage: env.own("ZEROSCALE_DOZE_NODE_PERCENTAGE", percentage),
            do_not_disrupt: env.own("ZEROSCALE_DOZE_DO_NOT_DISRUPT", json) == Some(true),
        }
    }
}

fn json<T: DeserializeOwned>(text: &str) -> Result<T, String> {
    serde_json::from_str(text).map_err(|error| error.to_string())
}
