//! CPU, memory and dozing, by a container's cgroup.

use super::*;
use std::time::Instant;
use tests::support::swap::Swap;

/// Holds 64 MiB, and keeps busy for as long as a file exists.
const LOAD: &str = "dd if=/dev/urandom bs=64M count=1 iflag=fullblock | sleep 1000 & \
    touch /tmp/busy; while [ -e /tmp/busy ]; do :; done &";
const FLAGS: &str = "--metric cpu --max-scale 1 --window 6s --doze 1h --stop-timeout 1s";

async fn revision(instance: &Instance) -> Value {
    serde_json::from_str::<Value>(&output(instance, "status web --json").await).unwrap()[0]["revisions"][0].take()
}

/// The container's CPU seconds and bytes, as the engine's API reports them.
fn usage(container: &str) -> (f64, f64) {
    let socket = std::env::var("DOCKER_HOST").unwrap().replace("unix://", "");
    let url = format!("http://engine/containers/{container}/stats?stream=false&one-shot=true");
    let stats: Value =
        serde_json::from_str(&checked(Command::new("curl").args(["-fsS", "--unix-socket", &socket, &url]))).unwrap();
    let seconds = stats["cpu_stats"]["cpu_usage"]["total_usage"].as_f64().unwrap() / 1e9;
    (seconds, stats["memory_stats"]["usage"].as_f64().unwrap())
}

async fn is_measured_and_dozes(engine: Engine, instance: &Instance, container: &str) {
    let is_close = |ours: Option<f64>, engines: f64| ours.is_some_and(|ours| (ours / engines - 1.0).abs() < 0.1);
    let compare = async || {
        let (before, began) = (usage(container).0, Instant::now());
        // The readings are averages over this time, and the requests keep the pod awake.
        while began.elapsed() < Duration::from_secs(3) {
            assert_eq!(page(instance, "web").await, "hello");
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        let (after, bytes) = usage(container);
        let percent = 100.0 * (after - before) / began.elapsed().as_secs_f64();
        let shown = revision(instance).await;
        [(shown["signals"]["sources"][0]["value"].as_f64(), percent), (shown["memory_bytes"].as_f64(), bytes)]
    };
    assert_eq!(page(instance, "web").await, "hello");
    let agree = |pairs: &[(Option<f64>, f64); 2]| pairs[1].1 > 64e6 && pairs.iter().all(|it| is_close(it.0, it.1));
    let [cpu, memory] = poll(2 * TIMEOUT, compare, agree).await.unwrap();

    engine.run(&format!("exec {container} rm /tmp/busy"));
    let doze = poll(TIMEOUT, async || revision(instance).await["doze"].take(), |doze| doze["after_mib"].is_u64())
        .await
        .unwrap();
    eprintln!("{container} on {}: CPU {cpu:?}, memory {memory:?}, {}", engine.0, doze["summary"]);
    assert!(doze["before_mib"].as_u64() >= Some(64) && usage(container).1 < memory.1 / 2.0, "{doze}");
    let started = engine.inspect(container)["State"]["StartedAt"].take();
    assert_eq!(page(instance, "web").await, "hello");
    assert_eq!(engine.inspect(container)["State"]["StartedAt"], started);
}

mod with_swap {
    use super::*;

    fn hold_swap() -> Option<Option<Swap>> {
        match std::env::var_os(INNER) {
            Some(_) => Some(None),
            None => Swap::add(concat!(env!("CARGO_MANIFEST_DIR"), "/hold-swap"), 512).map(Some),
        }
    }

    #[test]
    #[ignore = "needs a container engine and swap"]
    fn on_docker() {
        let Some(_swap) = hold_swap() else { return };
        beside(Engine("docker"), "readings", usage_is_the_containers_own);
    }

    #[test]
    #[ignore = "needs a container engine and swap"]
    fn on_podman() {
        let Some(_swap) = hold_swap() else { return };
        beside(Engine("podman"), "readings", usage_is_the_containers_own);
    }
}

async fn usage_is_the_containers_own(engine: Engine) {
    let app = format!("{LOAD} {SERVER}");
    let line = format!(
        "{} run --rm --name app --cpus 0.25 -e TEXT=page:hello -p 127.0.0.1:{{port}}:8000 localhost/base:1 sh -c",
        engine.0
    );
    let command = Vec::from_iter(line.split(' ').chain([&*app]).map(OsString::from));
    let of_command = Instance::start(&format!("--name web {FLAGS}"), &command).await.unwrap();

    let labels = json!({"zeroscale.dev/container-port": "8000", "zeroscale.dev/metric": "cpu"});
    let more = json!({"cpus": 0.25, "environment": {"TEXT": "page:hello"}, "labels": labels});
    let project = Project::with_services("load", json!({"web": script(&app, more)}));
    let of_compose = project.up(&FLAGS.replace("--metric cpu", "")).await;

    tokio::join!(
        is_measured_and_dozes(engine, &of_command, "app"),
        is_measured_and_dozes(engine, &of_compose, "load-web-1")
    );
}
