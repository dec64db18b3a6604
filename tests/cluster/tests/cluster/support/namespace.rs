//! A test's namespace, with a client pod, and the objects that tests put in it.

use super::*;

pub(crate) const IMAGE: &str = "localhost/zeroscale-test/tools:1";

/// A Deployment, its Service and its ScaledService.
#[derive(Clone)]
pub(crate) struct App {
    pub(crate) workload: Value,
    pub(crate) service: Value,
    pub(crate) scaled: Value,
}

/// Meets the `restricted` Pod Security Standard.
pub(crate) fn pod_spec(container: Value) -> Value {
    let base = json!({
        "name": "app",
        "image": IMAGE,
        "imagePullPolicy": "Never",
        "ports": [{"name": "http", "containerPort": 8080}],
        "securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}},
        "volumeMounts": [{"name": "tmp", "mountPath": "/tmp"}],
    });
    json!({
        "containers": [merged(base, container)],
        "enableServiceLinks": false,
        "securityContext": {"runAsNonRoot": true, "seccompProfile": {"type": "RuntimeDefault"}},
        "volumes": [{"name": "tmp", "emptyDir": {}}],
    })
}

pub(crate) fn object(api_version: &str, kind: &str, name: &str, spec: Value) -> Value {
    json!({"apiVersion": api_version, "kind": kind, "metadata": {"name": name}, "spec": spec})
}

impl App {
    /// It begins at zero.
    pub(crate) fn new(name: &str) -> App {
        let template = json!({"metadata": {"labels": {"app": name}}, "spec": pod_spec(json!({}))});
        let workload = json!({"replicas": 0, "selector": {"matchLabels": {"app": name}}, "template": template});
        let service = json!({"selector": {"app": name}, "ports": [{"port": 80, "targetPort": "http"}]});
        let scaled = json!({
            "scaleTargetRef": {"name": name},
            "service": {"name": name},
            "containerConcurrency": 10,
            "scaling": {"maxScale": 3, "window": "6s", "grace": "2s"},
        });
        App {
            workload: object("apps/v1", "Deployment", name, workload),
            service: object("v1", "Service", name, service),
            scaled: object("zeroscale.dev/v1alpha1", "ScaledService", name, scaled),
        }
    }

    pub(crate) fn workload(self, spec: Value) -> App {
        App { workload: merged(self.workload, json!({"spec": spec})), ..self }
    }

    pub(crate) fn container(self, container: Value) -> App {
        self.workload(json!({"template": {"spec": pod_spec(container)}}))
    }

    pub(crate) fn service(self, spec: Value) -> App {
        App { service: merged(self.service, json!({"spec": spec})), ..self }
    }

    pub(crate) fn scaled(self, spec: Value) -> App {
        App { scaled: merged(self.scaled, json!({"spec": spec})), ..self }
    }

    /// A worker, whose Service is left alone.
    pub(crate) fn worker(self) -> App {
        self.scaled(json!({"service": null, "containerConcurrency": null}))
    }

    pub(crate) fn stateful(mut self) -> App {
        self.workload["kind"] = "StatefulSet".into();
        self.scaled(json!({"scaleTargetRef": {"kind": "StatefulSet"}}))
    }

    pub(crate) fn on_node(self, node: &str) -> App {
        self.workload(json!({"template": {"spec": {"nodeSelector": {"kubernetes.io/hostname": node}}}}))
    }

    /// The app that a load compares ours with. Without a CPU request, the pods with a sidecar would starve it on a busy
    /// host, until its accept queue overflows.
    pub(crate) fn plain() -> App {
        App::new("plain").container(json!({"resources": {"requests": {"cpu": "50m"}}}))
    }

    /// kube-proxy skips the Service, which spares the cores that all nodes share.
    pub(crate) fn unproxied(mut self) -> App {
        self.service["metadata"]["labels"] = json!({"service.kubernetes.io/service-proxy-name": "none"});
        self
    }

    pub(crate) fn yaml(&self) -> String {
        format!("---\n{}\n---\n{}\n---\n{}\n", self.service, self.scaled, self.workload)
    }
}

pub(crate) struct Namespace(pub(crate) String);

impl Namespace {
    pub(crate) fn new(name: &str) -> Namespace {
        Namespace::with(name, Namespace::usual_labels())
    }

    /// Its client requests CPU. Otherwise the pods that do would starve it on a busy host, and its requests time out.
    pub(crate) fn for_load(name: &str) -> Namespace {
        Namespace::with_client(name, Namespace::usual_labels(), json!({"resources": {"requests": {"cpu": "50m"}}}))
    }

    fn usual_labels() -> Value {
        json!({"zeroscale.dev/inject": "enabled", "pod-security.kubernetes.io/enforce": "restricted"})
    }

    pub(crate) fn with(prefix: &str, labels: Value) -> Namespace {
        Namespace::with_client(prefix, labels, json!({}))
    }

    fn with_client(prefix: &str, labels: Value, container: Value) -> Namespace {
        let namespace = Namespace::without_client(prefix, labels);
        namespace.create("pods", &object("v1", "Pod", "client", pod_spec(container))).unwrap();
        until("the client pod", || is_ready(&namespace.get("pods/client")));
        namespace
    }

    pub(crate) fn without_client(prefix: &str, labels: Value) -> Namespace {
        let labels = merged(labels, json!({"zeroscale.dev/test": "true"}));
        let body = json!({"metadata": {"generateName": format!("test-{prefix}-"), "labels": labels}});
        let created = parse(&request("POST", "/api/v1/namespaces", &body.to_string()).unwrap());
        let namespace = Namespace(name(&created).to_owned());
        until("the service account", || !list(&namespace.0, "serviceaccounts", "").is_empty());
        namespace
    }

    pub(crate) fn get(&self, resource: &str) -> Value {
        get(&self.0, resource)
    }

    pub(crate) fn create(&self, resource: &str, object: &Value) -> Result<String, String> {
        request("POST", &path(&self.0, resource), &object.to_string())
    }

    /// Creates the app's three objects without starting kubectl, which is too slow for thousands.
    pub(crate) fn create_all(&self, app: App) {
        self.create("deployments", &app.workload).unwrap();
        self.create("services", &app.service).unwrap();
        self.create("scaledservices", &app.scaled).unwrap();
    }

    pub(crate) fn patch(&self, resource: &str, patch: Value) {
        request("PATCH", &path(&self.0, resource), &patch.to_string()).unwrap();
    }

    pub(crate) fn kubectl(&self, arguments: &str) -> String {
        sh(&format!("kubectl -n {} {arguments}", self.0))
    }

    /// What `zeroscale why` prints, on one line, because its line breaks depend on the width of names and counts.
    pub(crate) fn why(&self, app: &str) -> String {
        let printed = sh(&format!("zeroscale why {app} --kube -n {}", self.0));
        Vec::from_iter(printed.split_whitespace()).join(" ")
    }

    pub(crate) fn apply(&self, manifests: &str) {
        try_sh(&format!("kubectl -n {} apply -f -", self.0), manifests.as_bytes()).unwrap();
    }

    /// As Flux, Argo CD and Helm 4 do.
    pub(crate) fn apply_server_side(&self, manifests: &str) {
        let flags = "--server-side --field-manager gitops --force-conflicts";
        try_sh(&format!("kubectl -n {} apply {flags} -f -", self.0), manifests.as_bytes()).unwrap();
    }

    /// Applies the app and waits until its Service leads somewhere.
    pub(crate) fn deploy(&self, app: &App) {
        self.apply(&app.yaml());
        self.until_routed(name(&app.scaled));
    }

    /// Starts one pod of the app, without its ScaledService.
    pub(crate) fn start_plain(&self, app: App) -> App {
        let app = app.workload(json!({"replicas": 1}));
        self.apply(&format!("{}\n{}", app.service, app.workload));
        self.until_pods(name(&app.workload), 1);
        app
    }

    #[track_caller]
    pub(crate) fn until_event(&self, object: &str, reason: &str, part: &str) {
        until(&format!("{object}: an Event {reason} with `{part}`"), || {
            let events = self.get(&format!("events?fieldSelector=involvedObject.name={object},reason={reason}"));
            items(&events["items"]).iter().any(|event| text(&event["message"]).contains(part))
        });
    }

    /// A connection without a request wakes nothing.
    pub(crate) fn until_routed(&self, app: &str) {
        self.until_reason(app, "Ready", "Managed");
        until("kube-proxy", || self.try_exec(&format!("busybox nc -w 1 {app} 80"), b"").is_ok());
    }

    /// Returns the condition's message.
    #[track_caller]
    pub(crate) fn until_reason(&self, app: &str, kind: &str, reason: &str) -> String {
        let mut found = Value::Null;
        until(&format!("{app}: {kind} because {reason}"), || {
            found = condition(&self.get(&format!("scaledservices/{app}")), kind);
            found["reason"] == reason
        });
        text(&found["message"]).to_owned()
    }

    pub(crate) fn status(&self, app: &str) -> Value {
        self.get(&format!("scaledservices/{app}"))["status"].take()
    }

    pub(crate) fn pods(&self, app: &str) -> Vec<Value> {
        list(&self.0, "pods", &format!("app={app}"))
    }

    /// Waits until there are exactly so many pods, all of them ready.
    #[track_caller]
    pub(crate) fn until_pods(&self, app: &str, wanted: usize) -> Vec<Value> {
        let mut pods = Vec::new();
        until(&format!("{wanted} pods of {app}"), || {
            pods = self.pods(app);
            pods.len() == wanted && pods.iter().all(is_ready)
        });
        pods
    }

    /// Deploys `web` with exactly two pods, which have sidecars and are behind the activators.
    pub(crate) fn deploy_two_pods(&self) -> App {
        let app = App::new("web").scaled(json!({"scaling": {"minScale": 2, "maxScale": 2}}));
        self.deploy(&app);
        assert!(self.until_pods("web", 2).iter().all(has_sidecar));
        app
    }

    /// Moves `web` to that path, and returns once a new connection takes it.
    pub(crate) fn switch_to(&self, path: &str) {
        let is_direct = path == "direct";
        let capacity = if is_direct { 0 } else { -1 };
        self.patch("scaledservices/web", json!({"spec": {"scaling": {"targetBurstCapacity": capacity}}}));
        until(path, || self.status("web")["path"] == path && self.curl("web")["via"].is_null() == is_direct);
    }

    /// Runs a command in the client pod.
    pub(crate) fn try_exec(&self, command: &str, input: &[u8]) -> Result<String, String> {
        let stdin = if input.is_empty() { "" } else { "--stdin" };
        try_sh(&format!("kubectl -n {} exec {stdin} client -- {command}", self.0), input)
    }

    #[track_caller]
    pub(crate) fn exec(&self, command: &str) -> String {
        self.try_exec(command, b"").expect(command)
    }

    /// The app's description of one request.
    #[track_caller]
    pub(crate) fn curl(&self, arguments: &str) -> Value {
        parse(&self.exec(&format!("curl -sS --fail-with-body --max-time 120 {arguments}")))
    }

    /// Sends 200 POSTs a second to the Service `web` during `event`, and returns the tally.
    pub(crate) fn under_load(&self, event: impl FnOnce()) -> Value {
        self.under_load_at("web", event)
    }

    pub(crate) fn under_load_at(&self, host: &str, event: impl FnOnce()) -> Value {
        self.during_load(host, || {
            self.curl(&format!("{host}/500"));
            event();
            self.curl(&format!("{host}/1500"));
        })
    }

    /// Like [`Namespace::under_load_at`], but `event` begins before any request has been served.
    pub(crate) fn during_load(&self, host: &str, event: impl FnOnce()) -> Value {
        self.during(&format!("load http://{host}/10 200"), event)
    }

    /// Runs that command of the fixture during `event`, and returns its report.
    pub(crate) fn during(&self, command: &str, event: impl FnOnce()) -> Value {
        // Detached, because `kubectl exec` does not survive the API server.
        self.exec(&format!("busybox sh -c 'busybox setsid fixture {command} >/tmp/report 2>&1 </dev/null &'"));
        event();
        self.exec("busybox touch /tmp/stop");
        until("the load's report", || self.try_exec("busybox test -s /tmp/report", b"").is_ok());
        parse(&self.exec("busybox cat /tmp/report"))
    }
}

impl Drop for Namespace {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let state = format!(
                "kubectl -n {0} get scaledservices,pods,endpointslices -o wide; kubectl -n {0} events | tail -n 15
                 kubectl -n {SYSTEM} logs -l app.kubernetes.io/name=zeroscale --tail 8",
                self.0
            );
            eprintln!("{}", try_sh(&state, b"").unwrap_or_else(|error| error));
        }
        // Workloads first, or deleting the ScaledServices would wake them.
        for kind in ["deployments", "statefulsets", "scaledservices", "ingresses"] {
            let _ = request("DELETE", &path(&self.0, kind), "");
        }
        let _ = request("DELETE", &format!("/api/v1/namespaces/{}", self.0), "");
    }
}
