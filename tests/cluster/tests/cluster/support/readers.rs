//! Real programs that find a Service's pods by its endpoints. They run beside the tests, not in pods.

use super::*;
use std::net::{SocketAddr, TcpListener};
use std::process::Child;

/// A GET without a proxy. The error is its status, or why there is no response.
pub(crate) fn fetch(url: &str, headers: &[(&str, &str)]) -> Result<String, String> {
    let agent = ureq::Agent::config_builder().proxy(None).timeout_global(Some(Duration::from_secs(90))).build();
    let request =
        headers.iter().fold(agent.new_agent().get(url), |request, (name, value)| request.header(*name, *value));
    request.call().and_then(|mut response| response.body_mut().read_to_string()).map_err(|error| error.to_string())
}

/// A program that is killed when this is dropped.
pub(crate) struct Process(pub(crate) Child);

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn free_address() -> SocketAddr {
    TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap()
}

/// Serves a namespace's Service `web` by an Ingress.
pub(crate) struct Traefik {
    _process: Process,
    url: String,
}

impl Traefik {
    /// Version 2 reads Endpoints, and version 3 EndpointSlices.
    pub(crate) fn start(version: u8, ns: &Namespace) -> Traefik {
        let backend = json!({"service": {"name": "web", "port": {"number": 80}}});
        let rules = json!([{"http": {"paths": [{"path": "/", "pathType": "Prefix", "backend": backend}]}}]);
        ns.apply(&object("networking.k8s.io/v1", "Ingress", "web", json!({"rules": rules})).to_string());
        let address = free_address();
        let tools = std::env::var(if version == 2 { "ZEROSCALE_TEST_OLDEST" } else { "ZEROSCALE_TEST_NEWEST" });
        let mut command = Command::new(format!("{}/bin/traefik", tools.unwrap()));
        command.arg(format!("--entrypoints.web.address={address}"));
        command.arg(format!("--providers.kubernetesingress.namespaces={}", ns.0));
        command.args(["--global.checknewversion=false", "--global.sendanonymoususage=false"]);
        Traefik { _process: Process(command.stdout(Stdio::null()).spawn().unwrap()), url: format!("http://{address}/") }
    }

    pub(crate) fn get(&self) -> Result<String, String> {
        fetch(&self.url, &[])
    }

    /// Sends requests one after another during `event`, and returns their tally.
    pub(crate) fn under_load(&self, event: impl FnOnce() + Send) -> Value {
        std::thread::scope(|scope| {
            let event = scope.spawn(event);
            let mut report = json!({"ok": 0, "failures": {}});
            while !event.is_finished() {
                let counter = match fetch(&format!("{}50", self.url), &[]) {
                    Ok(_) => &mut report["ok"],
                    Err(error) => &mut report["failures"][error],
                };
                *counter = (counter.as_u64().unwrap_or(0) + 1).into();
            }
            report
        })
    }
}

/// Scrapes a namespace's Services each second, with a job for Endpoints and one for EndpointSlices.
pub(crate) struct Prometheus {
    _process: Process,
    folder: tempfile::TempDir,
    address: SocketAddr,
    namespace: String,
}

impl Prometheus {
    pub(crate) fn start(ns: &Namespace) -> Prometheus {
        let api = std::env::var("ZEROSCALE_TEST_API").unwrap();
        let discovery = json!({"role": "endpoints", "api_server": api, "namespaces": {"names": [ns.0]}});
        // As a ServiceMonitor does, it leaves out the pods' other ports.
        let keep =
            json!({"action": "keep", "source_labels": ["__meta_kubernetes_endpoint_port_protocol"], "regex": "TCP"});
        let jobs = json!([
            {"job_name": "endpoints", "kubernetes_sd_configs": [discovery], "relabel_configs": [keep]},
            {"job_name": "slices", "file_sd_configs": [{"files": ["slices.json"]}]},
        ]);
        Prometheus::with(jobs, "", &ns.0)
    }

    /// Scrapes Zeroscale's pods as the chart's PodMonitor does, and evaluates these rules.
    pub(crate) fn of_system(rules: &str) -> Prometheus {
        let api = std::env::var("ZEROSCALE_TEST_API").unwrap();
        let discovery = json!({"role": "pod", "api_server": api, "namespaces": {"names": [SYSTEM]}});
        let keep = json!({"action": "keep", "source_labels": ["__meta_kubernetes_pod_container_port_name"], "regex": "metrics"});
        let jobs = json!([{"job_name": "zeroscale", "kubernetes_sd_configs": [discovery], "relabel_configs": [keep]}]);
        Prometheus::with(jobs, rules, SYSTEM)
    }

    fn with(jobs: Value, rules: &str, namespace: &str) -> Prometheus {
        let folder = tempfile::tempdir().unwrap();
        let global = json!({"scrape_interval": "1s", "evaluation_interval": "1s"});
        let config = json!({"global": global, "scrape_configs": jobs, "rule_files": ["rules"]});
        std::fs::write(folder.path().join("rules"), rules).unwrap();
        std::fs::write(folder.path().join("config"), config.to_string()).unwrap();
        let address = free_address();
        let mut command = Command::new(format!("{}/bin/prometheus", std::env::var("ZEROSCALE_TEST_OLDEST").unwrap()));
        command.args(["--config.file=config", "--storage.tsdb.path=data", &format!("--web.listen-address={address}")]);
        let process = Process(command.current_dir(&folder).stderr(Stdio::null()).spawn().unwrap());
        Prometheus { _process: process, folder, address, namespace: namespace.to_owned() }
    }

    /// This version knows only the EndpointSlices of Kubernetes before 1.25. Later ones scrape each endpoint,
    /// whatever its conditions.
    fn discover_slices(&self) {
        let mut targets = Vec::new();
        for slice in list(&self.namespace, "endpointslices", "") {
            let target = |it: &Value| format!("{}:{}", text(&it["addresses"][0]), slice["ports"][0]["port"]);
            targets.extend(items(&slice["endpoints"]).iter().map(target));
        }
        let [new, file] = ["new", "slices.json"].map(|name| self.folder.path().join(name));
        std::fs::write(&new, json!([{"targets": targets}]).to_string()).unwrap();
        std::fs::rename(new, file).unwrap();
    }

    /// The values of a label in the result of a query, sorted.
    pub(crate) fn labels(&self, query: &str, label: &str) -> Vec<String> {
        let query = String::from_iter(query.bytes().map(|byte| format!("%{byte:02X}")));
        let Ok(response) = fetch(&format!("http://{}/api/v1/query?query={query}", self.address), &[]) else {
            return vec!["no response".to_owned()];
        };
        let response = parse(&response);
        let mut all: Vec<_> = items(&response["data"]["result"])
            .iter()
            .map(|it| it["metric"][label].as_str().unwrap_or_default().to_owned())
            .collect();
        all.sort();
        all
    }

    /// Waits until each job has the app's metric once for each of these pods, and no target is down.
    #[track_caller]
    pub(crate) fn until_scraping(&self, pods: &[Value]) {
        let mut expected: Vec<_> = pods.iter().flat_map(|pod| [name(pod); 2]).collect();
        expected.sort_unstable();
        until("Prometheus to scrape each pod", || {
            self.discover_slices();
            self.labels("fixture_info", "pod") == expected && self.labels("up==0", "instance").is_empty()
        });
    }
}
