//! `zeroscale up --compose`.

use super::*;
use crate::support::until_logged;
use rustix::process::Signal;
use tests::support::local::instance::run_to_end;

const STACK: &str = include_str!("compose.yaml");

async fn until_asleep(engine: Engine, instance: &Instance, others: &[&str]) {
    engine.until_listed("", others).await;
    instance.until_zero().await.unwrap();
}

pub(super) async fn a_stack_wakes_in_order_and_survives_a_crash_and_a_recreation(engine: Engine) {
    let shop = Project::create("shop", STACK);
    // A container of an image that Compose has built gets these labels too.
    let labels = "--label com.docker.compose.project=shop --label com.docker.compose.service=web";
    engine.run(&format!("run --detach --name outsider {labels} localhost/base:1 sleep 1000"));
    let state = |service: &str, key: &str| engine.inspect(&format!("shop-{service}-1"))["State"][key].take();
    let outsider = engine.inspect("outsider")["State"].take();

    let instance = shop.up("--sleep-after 1s").await;
    assert_eq!(post(instance.address, "main-db", "/").await.reason(), Some("no_route"));
    for round in 1..=rounds() {
        assert_eq!(page(&instance, "web").await, format!("one {round} {round}"));
        until_asleep(engine, &instance, &["outsider"]).await;
        assert!(state("web", "FinishedAt").as_str() < state("main_db", "FinishedAt").as_str());
        assert_eq!(state("main_db", "ExitCode"), 0);
    }
    assert!(output(&instance, "logs migrate").await.contains("INSERT 0 1"));
    assert!(!instance.output().contains(" WARN ") && !instance.output().contains("recovery"), "{}", instance.output());
    let second = run_to_end(&["up", "--listen", "127.0.0.1:0", "--compose", "shop"]).await.unwrap();
    assert!(second.code == Some(1) && second.stderr.contains("another zeroscale runs the project shop"), "{second:?}");

    // What runs after a crash is adopted without a request, and then stops.
    let mut visits = rounds() + 1;
    assert_eq!(page(&instance, "web").await, format!("one {visits} {visits}"));
    drop(instance);
    let started = ["web", "migrate", "main_db"].map(|service| state(service, "StartedAt"));
    assert_eq!(engine.names(""), ["outsider", "shop-main_db-1", "shop-web-1"]);
    let instance = shop.up("--sleep-after 1s").await;
    until_asleep(engine, &instance, &["outsider"]).await;
    assert_eq!(["web", "migrate", "main_db"].map(|service| state(service, "StartedAt")), started);
    assert!(state("web", "FinishedAt").as_str() < state("main_db", "FinishedAt").as_str());

    // The next request gets a recreated container, and its labels apply.
    let edited = |version: &str| STACK.replace("VERSION: one", version).replace("sleep-after: 1s", "sleep-after: 1h");
    shop.file.save(edited("VERSION: two"));
    shop.compose("create");
    until_status_has(&instance, "stable (60 s)").await;
    visits += 1;
    assert_eq!(page(&instance, "web").await, format!("two {visits} {visits}"));
    shop.file.save(edited("VERSION: three"));
    shop.compose("create");
    wait_for("the new version", async || page(&instance, "web").await.starts_with("three")).await.unwrap();

    instance.signal(Signal::TERM).unwrap();
    assert_eq!(instance.ended().await.unwrap().code, Some(0));
    assert_eq!(engine.names("--all "), ["outsider", "shop-main_db-1", "shop-migrate-1", "shop-web-1"]);
    assert_eq!(engine.names(""), ["outsider"]);
    assert_eq!(engine.inspect("outsider")["State"], outsider);
}

pub(super) async fn what_goes_wrong_is_named_and_passes(engine: Engine) {
    let server = |more: Value| {
        let mut server = script(SERVER, more);
        server["environment"] = json!({"TEXT": "page:hello"});
        // These let the test take the network down, and crash the server with a signal.
        server["cap_add"] = json!(["NET_ADMIN"]);
        server["init"] = json!(true);
        server["labels"] = json!({"zeroscale.dev/container-port": "8000", "zeroscale.dev/start-timeout": "20s"});
        server
    };
    let project = Project::with_services(
        "odd",
        json!({
            "web": server(json!({"ports": ["127.0.0.1:18000:8000"], "healthcheck": {"test": ["CMD-SHELL", "nosuch"]}})),
            "broken": server(json!({"depends_on": {"migrate": {"condition": "service_completed_successfully"}}})),
            "migrate": script("echo no such column; exit 3", json!({})),
            "once": script("echo seeded", json!({})),
        }),
    );
    // The engine goes away and comes back with this link.
    let link = project.file.folder.path().join("engine.sock");
    let socket = std::env::var("DOCKER_HOST").unwrap().replace("unix://", "");
    let check = async |project: &str| {
        let ended = run_to_end(&["check", "--compose", project, "--engine", link.to_str().unwrap()]).await.unwrap();
        assert_eq!(ended.code, Some(1), "{ended:?}");
        ended.stderr
    };
    assert!(check("odd").await.contains("there is no container engine at"));
    std::os::unix::fs::symlink(&socket, &link).unwrap();
    assert!(check("od").await.contains("its projects are odd. Run `docker compose up -d`"));

    let instance = project.up(&format!("--engine {}", link.display())).await;
    until_logged(&instance, "odd/web: it publishes port 18000, which bypasses zeroscale").await;
    // Without Zeroscale, nothing would wait for the health check that cannot run.
    assert_eq!(page(&instance, "web").await, "hello");
    let failed = post(instance.address, "broken", "/").await;
    assert!(
        failed.text.contains("it needs migrate, which cannot start") && failed.text.contains("no such column"),
        "{}",
        failed.text
    );
    wait_for("the one-shot has run", async || engine.run("logs odd-once-1") == "seeded").await.unwrap();

    std::fs::remove_file(&link).unwrap();
    until_status_has(&instance, "error: there is no container engine at").await;
    assert_eq!(page(&instance, "web").await, "hello");
    std::os::unix::fs::symlink(&socket, &link).unwrap();
    output(&instance, "sleep web").await;
    std::fs::remove_file(&link).unwrap();
    let comes_back = async {
        until_status_has(&instance, "1 held").await;
        std::os::unix::fs::symlink(&socket, &link).unwrap();
    };
    assert_eq!(tokio::join!(page(&instance, "web"), comes_back).0, "hello");

    // An engine that recovers from a crash accepts calls, and may leave them waiting until they time out.
    kill(engine.daemon_pid(), Signal::STOP).unwrap();
    let recovers = async {
        poll(TIMEOUT, async || instance.output(), |log| log.contains("trying again to stop")).await.unwrap();
        kill(engine.daemon_pid(), Signal::CONT).unwrap();
    };
    tokio::join!(output(&instance, "sleep web"), recovers);
    assert_eq!(engine.inspect("odd-web-1")["State"]["Running"], false);
    kill(engine.daemon_pid(), Signal::STOP).unwrap();
    let recovers = async {
        poll(TIMEOUT, async || instance.output(), |log| log.contains("timed out revision=")).await.unwrap();
        kill(engine.daemon_pid(), Signal::CONT).unwrap();
    };
    assert_eq!(tokio::join!(page(&instance, "web"), recovers).0, "hello");

    // A container that somebody else stops starts again with the next request. In its first moments, an exit
    // would count as a crash.
    let ready_for_seconds = regex::Regex::new(r"ready for [\d.]+ s").unwrap();
    let status = async || output(&instance, "status web").await;
    let until_steady = async || poll(TIMEOUT, status, |text| ready_for_seconds.is_match(text)).await.unwrap();
    until_steady().await;
    engine.run("stop -t 0 odd-web-1");
    until_logged(&instance, "the next request starts it again").await;
    assert_eq!(page(&instance, "web").await, "hello");

    // A container loses its network before the engine reports its end. A request that arrives in between must wait
    // for the next start, after a stop as after a crash.
    for end in ["stop -t 0 odd-web-1", "kill --signal USR1 odd-web-1"] {
        until_steady().await;
        engine.run("exec odd-web-1 ip link set eth0 down");
        let ends = async {
            poll(TIMEOUT, status, |text| text.contains("1 in flight") || text.contains("1 held")).await.unwrap();
            engine.run(end);
        };
        assert_eq!(tokio::join!(page(&instance, "web"), ends).0, "hello");
    }
    until_logged(&instance, "exited with code 138").await;

    std::os::unix::fs::chown(project.file.folder.path(), Some(1), None).unwrap();
    checked(Command::new("chmod").arg("700").arg(project.file.folder.path()));
    let mut unprivileged = Command::new("setpriv");
    unprivileged.args(["--bounding-set", "-dac_override,-dac_read_search"]).arg(binaries::zeroscale().unwrap());
    let denied = unprivileged.args(["check", "--compose", "odd", "--engine"]).arg(&link).output().unwrap();
    assert!(String::from_utf8_lossy(&denied.stderr).contains("permission to use the container engine"), "{denied:?}");

    engine.run("tag localhost/base:1 localhost/example:1");
    let example = std::fs::read_to_string(repository().join("deploy/examples/compose/compose.yaml")).unwrap();
    let images = regex::Regex::new(r"image: \S+").unwrap();
    let _example = Project::create("news", &images.replace_all(&example, "image: localhost/example:1"));
    let checked = zeroscale(["check", "--compose", "news"]).unwrap().output().unwrap();
    assert_eq!(String::from_utf8_lossy(&checked.stderr), "");
    assert!(
        String::from_utf8_lossy(&checked.stdout).contains("100% to reader-00001: container news/reader, port 8080")
    );
}
