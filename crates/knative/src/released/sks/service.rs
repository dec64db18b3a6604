//! A revision's two Services. Kubernetes fills the private one with pods; we fill the public one
//! with pods or activators.

use crate::sks::{HTTPS_PORT, Protocol};
use serde_json::{Value, json};
use std::borrow::Cow;
use std::collections::BTreeMap;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServicePort {
    /// The name, from which meshes infer the protocol.
    pub name: Cow<'static, str>,
    /// The port that clients connect to.
    pub port: u16,
    /// `targetPort`.
    pub target: TargetPort,
    /// `appProtocol`, if set.
    pub speaks: Option<Cow<'static, str>>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TargetPort {
    Number(u16),
    /// By the name that the container gives it.
    Name(Cow<'static, str>),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServiceSpec {
    /// The pod selector; empty if the reconciler writes the endpoints itself.
    pub selector: BTreeMap<String, String>,
    pub ports: Vec<ServicePort>,
}

impl ServiceSpec {
    /// The private Service, which selects the pods with these labels.
    pub fn private(selector: &BTreeMap<String, String>, protocol: Protocol) -> ServiceSpec {
        let named = |name: &'static str, port| {
            let target = TargetPort::Name(name.into());
            ServicePort { name: name.into(), port, target, speaks: None }
        };
        let number = protocol.sidecar_port();
        // A mesh that routes to single pods knows the port by its number.
        let single = match protocol {
            Protocol::Http1 => "http-istio",
            Protocol::H2c => "http2-istio",
        };
        ServiceSpec {
            selector: selector.clone(),
            ports: vec![
                requests(protocol, 80),
                https(),
                named("http-autometric", 9090),
                named("http-usermetric", 9091),
                ServicePort { name: single.into(), port: number, target: TargetPort::Number(number), speaks: None },
            ],
        }
    }

    /// The public Service, which clients use.
    pub fn public(protocol: Protocol) -> ServiceSpec {
        let port = match protocol {
            Protocol::Http1 => 80,
            Protocol::H2c => 81,
        };
        ServiceSpec { selector: BTreeMap::new(), ports: vec![requests(protocol, port), https()] }
    }

    /// The object's `spec` field.
    pub fn json(&self) -> Value {
        let ports: Vec<Value> = self.ports.iter().map(ServicePort::json).collect();
        let mut json = json!({ "ports": ports });
        if !self.selector.is_empty() {
            json["selector"] = json!(self.selector);
        }
        json
    }
}

fn requests(protocol: Protocol, port: u16) -> ServicePort {
    let (name, speaks) = match protocol {
        Protocol::Http1 => ("http", None),
        Protocol::H2c => ("http2", Some("kubernetes.io/h2c".into())),
    };
    ServicePort { name: name.into(), port, target: TargetPort::Number(protocol.sidecar_port()), speaks }
}

fn https() -> ServicePort {
    ServicePort { name: "https".into(), port: 443, target: TargetPort::Number(HTTPS_PORT), speaks: None }
}

impl ServicePort {
    fn json(&self) -> Value {
        let target = match &self.target {
            TargetPort::Number(number) => Value::from(*number),
            TargetPort::Name(name) => Value::from(&**name),
        };
        let mut json = json!({ "name": self.name, "port": self.port, "protocol": "TCP", "targetPort": target });
        if let Some(speaks) = &self.speaks {
            json["appProtocol"] = Value::from(&**speaks);
        }
        json
    }
}
