//! Stands in for the one part of Knative's controller that reacts to the autoscaler: it points each
//! ServerlessService's public Endpoints at the pods or the activators, and reports that.

use crate::knative::installation::Installation;
use crate::knative::recording::Recording;
use crate::support::*;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, Mutex};
use std::time::Duration;

const INTERVAL: Duration = Duration::from_millis(200);

pub(super) struct Controller {
    /// The ServerlessService that is left as it is.
    paused: Arc<Mutex<&'static str>>,
    _running: mpsc::Sender<()>,
}

impl Controller {
    /// Runs until it is dropped.
    pub(super) fn start(knative: &Installation, ns: &Namespace) -> Controller {
        let (running, dropped) = mpsc::channel();
        let controller = Controller { paused: Arc::default(), _running: running };
        let (system, namespace, paused) = (knative.system.0.clone(), ns.0.clone(), controller.paused.clone());
        std::thread::spawn(move || {
            // A recorded status for each state: without pods, with pods behind the activators, and direct.
            let statuses = ["serve.2-zero", "plain.1-ready", "serve.1-serve"]
                .map(|step| Recording::load(step).object("ServerlessService")["status"].take());
            while dropped.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout) {
                let activators = list(&system, "endpoints", "");
                let endpoints = list(&namespace, "endpoints", "");
                let paused = paused.lock().unwrap();
                for sks in list(&namespace, "serverlessservices", "").iter().filter(|sks| name(sks) != *paused) {
                    // A failed write is repeated in the next round.
                    let _ = reconcile(&namespace, sks, &endpoints, named(&activators, "activator-service"), &statuses);
                }
            }
        });
        controller
    }

    pub(super) fn paused(&self, sks: &'static str, during: impl FnOnce()) {
        *self.paused.lock().unwrap() = sks;
        during();
        *self.paused.lock().unwrap() = "";
    }
}

fn named<'a>(objects: &'a [Value], wanted: &str) -> &'a Value {
    objects.iter().find(|object| name(object) == wanted).unwrap_or(&Value::Null)
}

fn reconcile(
    namespace: &str,
    sks: &Value,
    endpoints: &[Value],
    activators: &Value,
    [empty, proxied, direct]: &[Value; 3],
) -> Result<(), String> {
    let (public, private) = (name(sks), format!("{}-private", name(sks)));
    let pods = named(endpoints, &private);
    let (source, status) = match text(&sks["spec"]["mode"]) {
        _ if items(&pods["subsets"][0]["addresses"]).is_empty() => (activators, empty),
        "Proxy" => (activators, proxied),
        _ => (pods, direct),
    };

    let (port_name, port) = if sks["spec"]["protocolType"] == "h2c" { ("http2", 8013) } else { ("http", 8012) };
    let ports = json!([{"name": port_name, "port": port, "protocol": "TCP"}]);
    let subsets = json!([{"addresses": source["subsets"][0]["addresses"], "ports": ports}]);
    let mut labels = sks["metadata"]["labels"].clone();
    labels["networking.internal.knative.dev/serviceType"] = "Public".into();
    let wanted = json!({"metadata": {"name": public, "labels": labels}, "subsets": subsets}).to_string();
    match named(endpoints, public) {
        Value::Null => drop(request("POST", &path(namespace, "endpoints"), &wanted)?),
        found if found["subsets"] == subsets => {}
        _ => drop(request("PUT", &path(namespace, &format!("endpoints/{public}")), &wanted)?),
    }

    let names = json!({"serviceName": public, "privateServiceName": private});
    let status = merged(merged(status.clone(), names), json!({"observedGeneration": sks["metadata"]["generation"]}));
    if status != sks["status"] {
        let patch = json!({"status": status}).to_string();
        request("PATCH", &path(namespace, &format!("serverlessservices/{public}/status")), &patch)?;
    }
    Ok(())
}
