//! Stands in for a scheduler and a kubelet. Each pod gets a network namespace, in which our programs and the fixture
//! run as processes. Containers with other images only exist.

use crate::support::*;
use std::collections::HashMap;
use std::path::PathBuf;
use std::process::Command;
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::Duration;

const NODE_IP: &str = "10.78.0.1";
const POLL: Duration = Duration::from_millis(150);
const SECRETS: &str = "/run/secrets";
/// The runner has mounted it on /etc/hosts.
const HOSTS: &str = "/run/state/hosts";

pub(super) fn start() {
    let status = json!({"conditions": [{"type": "Ready", "status": "True"}], "allocatable": {"memory": "8Gi"}});
    request("POST", "/api/v1/nodes", &json!({"metadata": {"name": "node"}, "status": status}).to_string()).unwrap();
    std::thread::spawn(|| {
        // Dropping a pod's sender stops it.
        let mut running = HashMap::new();
        let mut numbers = 2..250;
        loop {
            let all = parse(&request("GET", "/api/v1/pods", "").unwrap());
            let live = || items(&all["items"]).iter().filter(|pod| pod["metadata"]["deletionTimestamp"].is_null());
            let uid = |pod: &Value| text(&pod["metadata"]["uid"]).to_owned();
            running.retain(|own, _| live().any(|pod| uid(pod) == *own));
            for pod in live() {
                running.entry(uid(pod)).or_insert_with(|| {
                    let (sender, stopped) = channel();
                    let pod = Pod { object: pod.clone(), number: numbers.next().unwrap() };
                    std::thread::spawn(move || pod.run(&stopped));
                    sender
                });
            }
            publish_names(live());
            std::thread::sleep(POLL);
        }
    });
}

/// The names of the chart's headless Services.
fn publish_names<'a>(pods: impl Iterator<Item = &'a Value>) {
    let mut hosts = "127.0.0.1 localhost\n".to_owned();
    for pod in pods.filter(|pod| pod["metadata"]["namespace"] == SYSTEM && pod["status"]["podIP"].is_string()) {
        let name = format!("{}.{SYSTEM}.svc.cluster.local", text(&pod["spec"]["serviceAccountName"]));
        hosts += &format!("{} {name} {name}.\n", text(&pod["status"]["podIP"]));
    }
    if std::fs::read_to_string(HOSTS).unwrap() != hosts {
        std::fs::write(HOSTS, hosts).unwrap();
    }
}

struct Pod {
    object: Value,
    number: u8,
}

impl Pod {
    fn ip(&self) -> String {
        format!("10.78.0.{}", self.number)
    }

    fn namespace(&self) -> &str {
        text(&self.object["metadata"]["namespace"])
    }

    fn path(&self, rest: &str) -> String {
        path(self.namespace(), &format!("pods/{}{rest}", name(&self.object)))
    }

    fn run(&self, stopped: &Receiver<()>) {
        // It fails if the pod is deleted meanwhile.
        if let Ok(_processes) = self.start(stopped) {
            let _ = stopped.recv();
        }
        let _ = request("DELETE", &self.path("?gracePeriodSeconds=0"), "");
    }

    fn start(&self, stopped: &Receiver<()>) -> Result<Vec<Process>, String> {
        let binding = json!({"metadata": {"name": name(&self.object)}, "target": {"name": "node"}});
        request("POST", &self.path("/binding"), &binding.to_string())?;
        let number = self.number;
        let ip = self.ip();
        sh(&format!(
            "ip netns add pod{number} && ip link add pod{number} up master pods type veth peer eth0 netns pod{number} &&
             printf '%s\\n' 'link set lo up' 'link set eth0 up' 'address add {ip}/24 dev eth0' \
                 'route add default via {NODE_IP}' | ip -n pod{number} -batch -"
        ));
        self.write_secrets()?;
        self.report(&json!({"podIP": ip, "podIPs": [{"ip": ip}], "hostIP": NODE_IP}))?;
        let containers = items(&self.object["spec"]["containers"]);
        let processes = containers.iter().filter_map(|container| self.spawn(container)).collect();
        while !containers.iter().all(|container| self.passes_probes(container)) {
            if stopped.recv_timeout(POLL) != Err(RecvTimeoutError::Timeout) {
                return Err("deleted".to_owned());
            }
        }
        let now = sh("date -u +%FT%TZ").trim().to_owned();
        let status = |container: &Value| {
            let running = json!({"running": {"startedAt": now}});
            json!({"name": container["name"], "image": container["image"], "ready": true, "started": true, "state": running})
        };
        let conditions =
            ["Ready", "ContainersReady"].map(|it| json!({"type": it, "status": "True", "lastTransitionTime": now}));
        let statuses: Value = containers.iter().map(status).collect();
        self.report(
            &json!({"phase": "Running", "startTime": now, "conditions": conditions, "containerStatuses": statuses}),
        )?;
        Ok(processes)
    }

    fn report(&self, status: &Value) -> Result<String, String> {
        let kind = "application/strategic-merge-patch+json";
        request_as("PATCH", &self.path("/status"), kind, &json!({"status": status}).to_string())
    }

    fn secrets(&self) -> PathBuf {
        PathBuf::from(format!("/run/pod{}", self.number))
    }

    fn write_secrets(&self) -> Result<(), String> {
        let token = |audiences: &[&str]| {
            let bound = json!({"apiVersion": "v1", "kind": "Pod", "name": name(&self.object)});
            let account = format!("serviceaccounts/{}/token", text(&self.object["spec"]["serviceAccountName"]));
            let body = json!({"spec": {"audiences": audiences, "boundObjectRef": bound}}).to_string();
            request("POST", &path(self.namespace(), &account), &body)
                .map(|it| text(&parse(&it)["status"]["token"]).to_owned())
        };
        for (file, content) in [
            ("kubernetes.io/serviceaccount/token", token(&[])?),
            ("kubernetes.io/serviceaccount/namespace", self.namespace().to_owned()),
            ("kubernetes.io/serviceaccount/ca.crt", std::fs::read_to_string("/run/state/apiserver.crt").unwrap()),
            ("zeroscale.dev/token", token(&["zeroscale.dev"])?),
        ] {
            let file = self.secrets().join(file);
            std::fs::create_dir_all(file.parent().unwrap()).unwrap();
            std::fs::write(file, content).unwrap();
        }
        Ok(())
    }

    fn spawn(&self, container: &Value) -> Option<Process> {
        let image = text(&container["image"]);
        let program = match image.strip_prefix("localhost/zeroscale/") {
            Some(tagged) => format!("{}/{}", std::env::var("ZEROSCALE_BIN_DIR").unwrap(), tagged.split(':').next()?),
            None if image == IMAGE => env!("CARGO_BIN_EXE_fixture").to_owned(),
            None => return None,
        };
        let mount = format!("mount --mkdir --bind {} {SECRETS} && exec \"$@\"", self.secrets().display());
        let mut command = Command::new("nsenter");
        command.args([
            &format!("--net=/run/netns/pod{}", self.number),
            "unshare",
            "--mount",
            "sh",
            "-c",
            &mount,
            "-",
            &program,
        ]);
        command.args(items(&container["args"]).iter().map(text)).envs(self.variables(container));
        let log = std::fs::File::options().append(true).create(true).open("/run/state/pods.log").unwrap();
        Some(Process(command.stdout(log.try_clone().unwrap()).stderr(log).spawn().unwrap()))
    }

    fn variables(&self, container: &Value) -> HashMap<String, String> {
        let own = [
            ("HOSTNAME", name(&self.object)),
            ("KUBERNETES_SERVICE_HOST", NODE_IP),
            ("KUBERNETES_SERVICE_PORT", "6443"),
        ];
        let mut all = HashMap::from(own.map(|(name, value)| (name.to_owned(), value.to_owned())));
        for variable in items(&container["env"]) {
            let value = match variable["valueFrom"]["fieldRef"]["fieldPath"].as_str() {
                Some("metadata.name") => name(&self.object).to_owned(),
                Some("metadata.namespace") => self.namespace().to_owned(),
                Some("status.podIP" | "status.podIPs") => self.ip(),
                Some("status.hostIP") => NODE_IP.to_owned(),
                Some("spec.nodeName") => self.object["spec"]["nodeName"].as_str().unwrap_or_default().to_owned(),
                Some(other) => panic!("the field {other} is unknown"),
                None => {
                    let given = variable["value"].as_str().unwrap_or_default().to_owned();
                    all.iter().fold(given, |text, (name, value)| text.replace(&format!("$({name})"), value))
                }
            };
            all.insert(text(&variable["name"]).to_owned(), value);
        }
        all
    }

    fn passes_probes(&self, container: &Value) -> bool {
        let probes = ["startupProbe", "readinessProbe"].map(|kind| &container[kind]["httpGet"]);
        probes.into_iter().filter(|probe| probe.is_object()).all(|probe| {
            let named = items(&container["ports"]).iter().find(|port| port["name"] == probe["port"]);
            let port = named.map_or(&probe["port"], |port| &port["containerPort"]);
            let headers = items(&probe["httpHeaders"]).iter().map(|it| (text(&it["name"]), text(&it["value"])));
            let headers: Vec<_> = headers.chain([("user-agent", "kube-probe/test")]).collect();
            fetch(&format!("http://{}:{port}{}", self.ip(), text(&probe["path"])), &headers).is_ok()
        })
    }
}
