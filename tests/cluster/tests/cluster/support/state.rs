//! Volumes and backups.

use super::*;

fn claim_spec(ns: &Namespace) -> Value {
    json!({"accessModes": ["ReadWriteOnce"], "storageClassName": ns.0, "resources": {"requests": {"storage": "1Mi"}}})
}

impl App {
    /// A worker whose members each have a claim, which [`Namespace::add_volumes`] can satisfy.
    pub(crate) fn database(ns: &Namespace, members: usize) -> App {
        let claims = json!([{"metadata": {"name": "data"}, "spec": claim_spec(ns)}]);
        let spec = json!({"replicas": members, "podManagementPolicy": "Parallel", "volumeClaimTemplates": claims});
        App::new("db").worker().stateful().workload(spec).scaled(json!({"scaling": {"maxScale": null}}))
    }

    /// Counts its requests in a file on the claim `data`, and takes this long to stop.
    pub(crate) fn with_ledger(self, stop_millis: u32) -> App {
        let env = json!([
            {"name": "LEDGER", "value": "/data/ledger"}, {"name": "STOP_MILLIS", "value": stop_millis.to_string()},
        ]);
        let volumes = json!([{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]);
        let app = self.container(json!({"env": env, "volumeMounts": [{"name": "data", "mountPath": "/data"}]}));
        app.workload(json!({"template": {"spec": {"volumes": volumes}}}))
    }
}

impl Namespace {
    /// Creates volumes for the storage class that is named after the namespace.
    pub(crate) fn add_volumes(&self, count: usize) {
        for name in (0..count).map(|number| format!("{}-{number}", self.0)) {
            let folder = format!("{}/{name}", own_node());
            sh(&format!("mkdir -m 777 {folder}"));
            let spec = json!({
                "accessModes": ["ReadWriteOnce"], "capacity": {"storage": "1Mi"}, "storageClassName": self.0,
                "hostPath": {"path": folder},
            });
            let volume = object("v1", "PersistentVolume", &name, spec);
            request("POST", "/api/v1/persistentvolumes", &volume.to_string()).unwrap();
        }
    }

    /// Deploys a real etcd of three members as `web`, as a chart would install it.
    pub(crate) fn deploy_etcd(&self) {
        let url = |name: &str| format!("http://{name}.peers.{}.svc.cluster.local:2380", self.0);
        let members = ["web-0", "web-1", "web-2"].map(|name| format!("{name}={}", url(name)));
        let command = [
            "etcd --name $(POD) --data-dir /data/etcd".to_owned(),
            "--listen-client-urls http://0.0.0.0:8080 --advertise-client-urls http://web:80".to_owned(),
            format!("--listen-peer-urls http://0.0.0.0:2380 --initial-advertise-peer-urls {}", url("$(POD)")),
            format!("--initial-cluster {}", members.join(",")),
        ];
        let container = json!({
            "command": Vec::from_iter(command.iter().flat_map(|flags| flags.split(' '))),
            "env": [{"name": "POD", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}}],
            "readinessProbe": {"httpGet": {"path": "/health", "port": "http"}, "periodSeconds": 1},
            "volumeMounts": [{"name": "data", "mountPath": "/data"}],
        });
        let claims = App::database(self, 3).workload["spec"]["volumeClaimTemplates"].take();
        let spec = json!({"replicas": 3, "serviceName": "peers", "podManagementPolicy": "Parallel", "volumeClaimTemplates": claims});
        let app = App::new("web").stateful().container(container).workload(spec);
        let ports = json!([{"name": "peer", "port": 2380}]);
        let peers =
            json!({"clusterIP": "None", "publishNotReadyAddresses": true, "selector": {"app": "web"}, "ports": ports});
        self.add_volumes(3);
        self.apply(&object("v1", "Service", "peers", peers).to_string());
        self.deploy(&app.scaled(json!({"containerConcurrency": 2, "scaling": {"maxScale": null}})));
    }

    /// Creates the claim `data`, and a volume for it.
    pub(crate) fn add_claim(&self) {
        self.add_volumes(1);
        self.create("persistentvolumeclaims", &object("v1", "PersistentVolumeClaim", "data", claim_spec(self)))
            .unwrap();
    }

    /// The UIDs of the claims that are not being deleted.
    pub(crate) fn claims(&self) -> Vec<Value> {
        let mut claims = list(&self.0, "persistentvolumeclaims", "");
        claims.retain(|claim| claim["metadata"]["deletionTimestamp"].is_null());
        claims.into_iter().map(|mut claim| claim["metadata"]["uid"].take()).collect()
    }

    pub(crate) fn set_claim_policy(&self, when_scaled: &str) {
        let policy = json!({"persistentVolumeClaimRetentionPolicy": {"whenScaled": when_scaled}});
        self.patch("statefulsets/db", json!({"spec": policy}));
    }

    /// Like [`Namespace::restore_without_status`], but a ScaledService gets its status too.
    pub(crate) fn restore_into(&self, copy: &Namespace, kinds: &[&str]) {
        self.restore_without_status(copy, kinds);
        for object in list(&self.0, "scaledservices", "").iter().filter(|_| kinds.contains(&"scaledservices")) {
            copy.patch(&format!("scaledservices/{}/status", name(object)), json!({"status": object["status"]}));
        }
    }

    /// Copies all objects of these kinds into `copy`, as a tool would that knows no label for exclusions.
    pub(crate) fn restore_without_status(&self, copy: &Namespace, kinds: &[&str]) {
        for (kind, mut object) in
            kinds.iter().flat_map(|kind| list(&self.0, kind, "").into_iter().map(move |it| (kind, it)))
        {
            let old = object["metadata"].take();
            object["metadata"] =
                json!({"name": old["name"], "labels": old["labels"], "annotations": old["annotations"]});
            if *kind == "services" {
                object = merged(object, json!({"spec": {"clusterIP": null, "clusterIPs": null}}));
            }
            // Kubernetes may have created the Endpoints object for the Service already.
            let created = copy.create(kind, &object);
            assert!(created.is_ok() || *kind == "endpoints", "{created:?}");
        }
    }

    /// Whether one of its slices lists an activator at the port that the ScaledService `web` of `other` has.
    pub(crate) fn leads_to(&self, other: &Namespace) -> bool {
        let port = other.status("web")["binding"]["activatorPort"].take();
        port.is_number() && list(&self.0, "endpointslices", "").iter().any(|slice| slice["ports"][0]["port"] == port)
    }
}
