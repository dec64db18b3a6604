//! Random drains, lost nodes, rollouts and kills, over 30 services that sleep and wake.

use crate::support::*;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

const SERVICES: usize = 30;

/// Requests that were under way during `from..to` may fail: those to one service, or all.
struct Excuse {
    cause: &'static str,
    from: f64,
    to: f64,
    service: Option<SocketAddr>,
}

/// Returns when the kill began, and when the process was gone. On a busy host its sockets outlive the signal.
fn timed_kill(pod: &Value, container: &str) -> (f64, f64) {
    let entry = PathBuf::from(format!("/proc/{}", process(pod, container)));
    let began = now();
    kill(pod, container);
    // The long pauses of `until` would excuse requests that were sent after the exit.
    let pause = Duration::from_millis(1);
    until_with_pauses("the killed process exits", pause..=pause, || !entry.exists());
    (began, now())
}

struct Campaign<'a> {
    ns: &'a Namespace,
    random: fastrand::Rng,
    /// The replicas on n1 are left alone, so that their memory can be followed.
    spares_n1: bool,
    excuses: Vec<Excuse>,
}

impl Campaign<'_> {
    fn excuse(&mut self, cause: &'static str, from: f64, to: f64, pod: Option<&Value>) {
        let service = pod.map(|pod| self.ns.address(text(&pod["metadata"]["labels"]["app"])));
        self.excuses.push(Excuse { cause, from, to, service });
    }

    fn app_pods(&self) -> Vec<Value> {
        list(&self.ns.0, "pods", "app,app!=plain")
    }

    fn victim(&mut self, mut pods: Vec<Value>) -> Option<Value> {
        pods.retain(|pod| {
            is_ready(pod) && !(self.spares_n1 && pod["metadata"]["namespace"] == SYSTEM && node_of(pod) == "n1")
        });
        self.random.choice(pods)
    }

    /// After a container's second crash the kubelet waits 10 s or more, and a plain Service would fail meanwhile too.
    fn kill_app(&mut self, pod: &Value) -> String {
        let restarts = |pod: &Value| container_status(pod, "app")["restartCount"].as_u64();
        let (began, gone) = timed_kill(pod, "app");
        if restarts(pod) == Some(0) {
            self.excuse("its app was killed", began, gone, Some(pod));
            return "app killed".to_owned();
        }
        let is_down = |it: &Value| name(it) == name(pod) && !(is_ready(it) && restarts(it) > restarts(pod));
        until("the app's restart, or the end of its pod", || !self.app_pods().iter().any(is_down));
        self.excuse("the kubelet delayed the app's restart", began, now(), Some(pod));
        "app killed again".to_owned()
    }

    /// Returns what has happened.
    fn disrupt(&mut self) -> Option<String> {
        let name_of_node = self.random.choice(["n2", "n3"])?;
        let program = self.random.choice(["activator", "autoscaler"])?;
        Some(match self.random.usize(..6) {
            0 => {
                sh(&format!("kubectl drain {name_of_node} --force --delete-emptydir-data --timeout 200s"));
                sh(&format!("kubectl uncordon {name_of_node}"));
                "drain".to_owned()
            }
            1 => {
                let is_there = |pod: &Value| pod["spec"]["nodeName"] == name_of_node;
                let has_activator = replicas("activator").iter().any(is_there);
                let began = now();
                node(&format!("link {name_of_node} down"));
                let pods: Vec<_> = self.app_pods().into_iter().filter(is_there).collect();
                std::thread::sleep(Duration::from_secs(self.random.u64(15..75)));
                node(&format!("link {name_of_node} up"));
                if has_activator {
                    self.excuse("an activator's node was lost within 19 s", began, began + 19.0, None);
                }
                pods.iter().for_each(|pod| self.excuse("the pod's node was lost", began, now(), Some(pod)));
                sh(&format!("kubectl wait node/{name_of_node} --for condition=Ready --timeout 150s"));
                format!("{name_of_node} lost")
            }
            2 if self.spares_n1 => {
                let pod = self.victim(replicas(program))?;
                request("DELETE", &path(SYSTEM, &format!("pods/{}", name(&pod))), "").unwrap();
                format!("{program} replaced")
            }
            2 => {
                sh(&format!("kubectl -n {SYSTEM} rollout restart deploy/zeroscale-{program}"));
                sh(&format!("kubectl -n {SYSTEM} rollout status deploy/zeroscale-{program} --timeout 200s"));
                format!("{program} rollout")
            }
            3 => {
                let pod = self.victim(self.app_pods())?;
                self.ns.kubectl(&format!("rollout restart deploy/{}", text(&pod["metadata"]["labels"]["app"])));
                "app rollout".to_owned()
            }
            4 => {
                let pod =
                    self.victim(if program == "activator" { replicas(program) } else { Vec::from_iter(leader()) })?;
                let (began, gone) = timed_kill(&pod, program);
                if program == "activator" {
                    self.excuse("its activator was killed", began, gone, None);
                }
                until_restarted(&pod, program);
                format!("{program} killed")
            }
            _ => {
                let pod = self.victim(self.app_pods())?;
                self.kill_app(&pod)
            }
        })
    }
}

/// Each service has requests for a minute of every three or four, and they share 100 a second.
fn next_service(addresses: &[SocketAddr], random: &mut fastrand::Rng) -> Option<SocketAddr> {
    let is_busy = |index: &usize| (now() as usize + 37 * index) % (180 + 2 * index) < 60;
    random.choice((0..SERVICES).filter(is_busy).collect::<Vec<_>>()).map(|index| addresses[index])
}

/// A SYN that arrives while nftables replaces a Service's rule can miss its endpoints, and kube-proxy then refuses it,
/// for a plain Service too. This chain drops it, so it is sent again. A Service without endpoints still refuses.
const RETRY_MISSED_SYNS: &str = "table ip kube-proxy { chain campaign {
    type filter hook output priority filter - 1
    ct state new jump service-endpoints-check
    ct state new ip daddr @cluster-ips counter drop
}; }";

/// MiB and open descriptors of the replica on n1.
fn usage(program: &str) -> (f64, f64) {
    let pod = replicas(program).into_iter().find(|pod| node_of(pod) == "n1").unwrap();
    (resident_mib(&pod), std::fs::read_dir(format!("/proc/{}/fd", process(&pod, program))).unwrap().count() as f64)
}

#[test]
#[ignore = "slow: runs with --full, or by name"]
fn every_failure_in_a_campaign_has_an_excuse_on_several_nodes() {
    let setting = |name, default| std::env::var(name).map_or(default, |it| it.parse().unwrap());
    let (minutes, seed) = (setting("ZEROSCALE_TEST_MINUTES", 60), setting("ZEROSCALE_TEST_SEED", 1));
    until_settled();
    let ns = Namespace::new("campaign");
    ns.start_plain(App::plain().on_node("n1"));
    let app = |index: usize| {
        let scaling = json!({"maxScale": 2, "targetBurstCapacity": index.is_multiple_of(3).then_some(0)});
        App::new(&format!("app{index}"))
            .scaled(json!({"containerConcurrency": ([10, 1, 0][index % 3]), "scaling": scaling}))
    };
    ns.apply(&(0..SERVICES).map(|index| app(index).yaml()).collect::<String>());
    (0..SERVICES).for_each(|index| ns.until_routed(&format!("app{index}")));
    let (plain, addresses): (_, Vec<_>) =
        (ns.address("plain"), (0..SERVICES).map(|it| ns.address(&format!("app{it}"))).collect());
    let mut campaign =
        Campaign { ns: &ns, random: fastrand::Rng::with_seed(seed), spares_n1: false, excuses: Vec::new() };
    let (mut random, began, mut samples) = (campaign.random.fork(), now(), Vec::new());
    let mut events = BTreeMap::<String, usize>::new();
    sh(&format!("nft '{RETRY_MISSED_SYNS}'"));
    let outcomes = with_load(
        || next_service(&addresses, &mut random).into_iter().chain([plain]).collect(),
        || {
            while now() < began + 60.0 * minutes as f64 {
                if !campaign.spares_n1 && now() > began + 20.0 * minutes as f64 {
                    place_replicas();
                    campaign.spares_n1 = true;
                }
                std::thread::sleep(Duration::from_secs(campaign.random.u64(10..30)));
                samples.extend(campaign.spares_n1.then(|| [usage("activator"), usage("autoscaler")]));
                let at = now();
                let Some(event) = campaign.disrupt() else { continue };
                until_settled();
                println!("{at:.1}..{:.1}: {event}", now());
                *events.entry(event).or_default() += 1;
            }
        },
    );
    let missed = sh(r"nft list chain ip kube-proxy campaign | grep -oP 'packets \K\d+'");
    sh("nft delete chain ip kube-proxy campaign");
    println!("figure: nftables missed {} SYNs", missed.trim());
    let wakes = writes()
        .iter()
        .filter(|it| it["objectRef"]["subresource"] == "scale" && it["objectRef"]["namespace"] == ns.0)
        .count();
    println!("figure: {} requests, {wakes} scale writes, and {events:?}", outcomes.len());
    let (mut excused, mut others) = (BTreeMap::<&str, usize>::new(), BTreeMap::<_, usize>::new());
    for failure in outcomes.iter().filter(|it| it.error.is_some()) {
        let covers = |it: &&Excuse| {
            failure.to != plain
                && it.service.is_none_or(|it| it == failure.to)
                && failure.sent <= it.to
                && failure.ended >= it.from
        };
        let service = addresses.iter().position(|it| *it == failure.to);
        match campaign.excuses.iter().filter(covers).max_by_key(|it| it.service.is_some()) {
            Some(excuse) => *excused.entry(excuse.cause).or_default() += 1,
            None => *others.entry((failure.sent as u64, service, &failure.error)).or_default() += 1,
        }
    }
    println!("figure: failures by excuse: {excused:?}; without one, by second and service: {others:?}");
    let mut is_flat = true;
    for (index, program) in ["activator", "autoscaler"].into_iter().enumerate() {
        let quarters = |of: fn((f64, f64)) -> f64| -> Vec<_> {
            samples.chunks(samples.len().div_ceil(4)).map(|some| median(some.iter().map(|it| of(it[index])))).collect()
        };
        let (memory, descriptors) = (quarters(|it| it.0), quarters(|it| it.1));
        println!("figure: {program} by quarter: {memory:.1?} MiB, {descriptors:.0?} descriptors");
        is_flat &= memory[memory.len() - 1] <= 1.15 * memory[memory.len() / 3];
    }
    // Under load the count follows the pooled connections. At rest a leak would remain beside the services' ports.
    let at_rest = || usage("activator").1.max(usage("autoscaler").1);
    until("the descriptors to be closed", || at_rest() <= SERVICES as f64 + 40.0);
    println!("figure: at most {} descriptors at rest", at_rest());
    assert!(others.is_empty() && is_flat);
}
