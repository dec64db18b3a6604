//! The secrets by which a sidecar recognises the kubelet and the activators. Both read them from the pod's spec.

use crate::hash::hash;
use crate::names::{PEER_SECRET, SIDECAR};
use ring::rand::{SystemRandom, generate};
use serde_json::{Value, json};

const DRAIN_SECRET: &str = "ZEROSCALE_DRAIN_SECRET";

pub struct Secrets {
    drain: String,
    peer: String,
}

impl Secrets {
    pub fn random() -> Result<Secrets, String> {
        let new = || match generate(&SystemRandom::new()) {
            Ok(bytes) => Ok(format!("{:032x}", u128::from_ne_bytes(bytes.expose()))),
            Err(_) => Err("the system has no random numbers".to_owned()),
        };
        Ok(Secrets { drain: new()?, peer: new()? })
    }

    /// Those that a template has, or else digests of it: output that differed each time would cause a rollout.
    pub(super) fn of_template(template: &Value) -> Secrets {
        let list = |list: &'_ Value| list.as_array().cloned().unwrap_or_default();
        let sidecar = list(&template["spec"]["containers"]).into_iter().find(|container| container["name"] == SIDECAR);
        let variables = list(&sidecar.unwrap_or_default()["env"]);
        let secret = |name: &str| {
            let given = variables.iter().find(|variable| variable["name"] == name);
            given.and_then(|variable| variable["value"].as_str()).map_or_else(|| hash(&(name, template)), str::to_owned)
        };
        Secrets { drain: secret(DRAIN_SECRET), peer: secret(PEER_SECRET) }
    }

    pub(super) fn variables(&self) -> impl Iterator<Item = (&str, String)> {
        [(DRAIN_SECRET, self.drain.clone()), (PEER_SECRET, self.peer.clone())].into_iter()
    }

    pub(super) fn hook_headers(&self) -> Value {
        json!([header(&self.drain)])
    }

    pub(super) fn probe_headers(&self) -> Value {
        json!([{"name": "K-Network-Probe", "value": "queue"}, header(&self.peer)])
    }
}

fn header(secret: &str) -> Value {
    json!({"name": "X-Zeroscale-Secret", "value": secret})
}
