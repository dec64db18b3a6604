//! One recorded step of one Knative Service: deploying it, and comparing the cluster with it.

use super::installation::image;
use crate::support::*;

pub(super) const VECTORS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../vectors/knative-cluster");

pub(super) struct Recording {
    step: &'static str,
    objects: Vec<Value>,
}

impl Recording {
    pub(super) fn load(step: &'static str) -> Recording {
        let json = std::fs::read_to_string(format!("{VECTORS}/objects/{step}.json")).unwrap();
        Recording { step, objects: items(&parse(&json)).to_vec() }
    }

    /// `Null` if the step has none.
    pub(super) fn object(&self, kind: &str) -> Value {
        self.objects.iter().find(|object| object["kind"] == kind).cloned().unwrap_or_default()
    }

    /// Creates what Knative's controller would, with our sidecar and the test app.
    pub(super) fn deploy(&self, ns: &Namespace) -> &Recording {
        let create = |object: &Value| {
            let metadata = json!({"namespace": null, "ownerReferences": null, "generation": null});
            let spec = json!({"clusterIP": null, "clusterIPs": null});
            let object = merged(object.clone(), json!({"metadata": metadata, "spec": spec, "status": null}));
            ns.create(&format!("{}s", text(&object["kind"]).to_lowercase()), &object).unwrap();
        };
        create(&self.object("Revision"));
        self.objects.iter().filter(|object| object["spec"]["type"] == "ClusterIP").for_each(create);

        let pa = self.object("PodAutoscaler");
        let initial = pa["metadata"]["annotations"]["autoscaling.knative.dev/initial-scale"].as_str().unwrap_or("1");
        let mut deployment = self.object("Deployment");
        deployment["spec"]["replicas"] = parse(initial);
        let pod = &mut deployment["spec"]["template"]["spec"];
        pod["terminationGracePeriodSeconds"] = 5.into();
        pod["containers"][0]["image"] = pod_spec(json!({}))["containers"][0]["image"].take();
        pod["containers"][1]["image"] = image("queue-proxy").into();
        for variable in pod["containers"][1]["env"].as_array_mut().unwrap() {
            if variable["name"] == "SERVING_NAMESPACE" {
                variable["value"] = ns.0.as_str().into();
            }
        }
        create(&deployment);
        create(&pa);
        self
    }

    /// Waits until everything that the autoscaler writes is as recorded.
    pub(super) fn until_at_rest(&self, ns: &Namespace) {
        let mut last = Difference(None);
        until(self.step, || {
            last.0 = self.difference(ns);
            last.0.is_none()
        });
    }

    pub(super) fn difference(&self, ns: &Namespace) -> Option<String> {
        let revision = self.object("Revision");
        ["PodAutoscaler", "Metric", "ServerlessService", "Deployment"].into_iter().find_map(|kind| {
            let suffix = if kind == "Deployment" { "-deployment" } else { "" };
            let resource = format!("{}s/{}{suffix}", kind.to_lowercase(), name(&revision));
            let found = request("GET", &path(&ns.0, &resource), "").map_or(Value::Null, |json| parse(&json));
            let (mut found, recorded) = (written(found), written(self.object(kind)));
            // These steps were recorded just before the first decision.
            if recorded["status"]["desiredScale"] == -1 && found["status"].is_object() {
                found["status"]["desiredScale"] = (-1).into();
            }
            (found != recorded).then(|| format!("{}: {resource}\n   found: {found}\nrecorded: {recorded}", self.step))
        })
    }
}

/// The parts of an object that the autoscaler writes, without UIDs and times.
fn written(mut object: Value) -> Value {
    for (list, field) in [("/metadata/ownerReferences", "uid"), ("/status/conditions", "lastTransitionTime")] {
        for item in object.pointer_mut(list).and_then(Value::as_array_mut).into_iter().flatten() {
            item.as_object_mut().unwrap().remove(field);
        }
    }
    // Knative stores no profile.
    object.get_mut("status").and_then(Value::as_object_mut).map(|status| status.remove("annotations"));
    let (meta, spec, status) = (&object["metadata"], &object["spec"], &object["status"]);
    let meta = json!([meta["labels"], meta["annotations"], meta["ownerReferences"]]);
    match object["kind"].as_str() {
        Some("PodAutoscaler") => json!({"status": status}),
        Some("Metric") => json!({"metadata": meta, "spec": spec, "status": status}),
        Some("ServerlessService") => json!({"metadata": meta, "spec": spec}),
        Some("Deployment") => json!({"replicas": spec["replicas"]}),
        _ => Value::Null,
    }
}

/// Prints the last difference when a wait fails.
struct Difference(Option<String>);

impl Drop for Difference {
    fn drop(&mut self) {
        self.0.iter().for_each(|difference| eprintln!("{difference}"));
    }
}
