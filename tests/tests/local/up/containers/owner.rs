//! Zeroscale as a guest: beside Compose, an owner, and containers that are not its business.

use super::*;
use crate::support::until_logged;
use tests::support::local::instance::run_to_end;

/// Longer than Zeroscale leaves a project alone after a stop, with two listings. Nothing signals that a container
/// is not started, so the tests watch for this long.
pub(super) const UNDISTURBED: Duration = Duration::from_secs(4);
pub(super) const IDLE: &str = "exec sleep 1000";

pub(super) fn app(name: &str, before: &str, more: Value) -> Value {
    let mut app = noting(name, &format!("{before} {SERVER}"), more);
    app["labels"]["zeroscale.dev/container-port"] = json!("8000");
    app
}

pub(super) fn is_running(engine: Engine, container: &str) -> bool {
    engine.inspect(container)["State"]["Running"] == true
}

pub(super) async fn until_stopped(engine: Engine, container: &str) {
    let look = async || {
        tokio::time::sleep(Duration::from_millis(300)).await;
        is_running(engine, container)
    };
    poll(TIMEOUT, look, |is_running| !is_running).await.unwrap();
}

pub(super) async fn what_the_owner_does_wins(engine: Engine) {
    others_are_left_as_they_were_found(engine).await;
    a_stop_a_pause_and_a_command_are_not_undone(engine).await;
    an_update_keeps_its_order_and_its_requests().await;
    trouble_stays_with_its_project(engine).await;
    no_step_of_compose_is_left_out(engine).await;
}

async fn others_are_left_as_they_were_found(engine: Engine) {
    let mut services = json!({
        "web": app("web", "", json!({})),
        "proxy": noting("proxy", IDLE, json!({"ports": ["18080:80", "18443:443"], "restart": "always"})),
        "seed": noting("seed", "exit 1", json!({})),
        "restore": noting("restore", "", json!({"profiles": ["tools"]})),
        "old": noting("old", IDLE, json!({"restart": "always"})),
    });
    let project = Project::with_services("guest", services.clone());
    project.compose("create restore");
    project.compose("up -d proxy");
    services.as_object_mut().unwrap().remove("old");
    project.describe(&services);

    let listed = zeroscale(["check", "--compose", "guest"]).unwrap().output().unwrap();
    assert_eq!(String::from_utf8_lossy(&listed.stdout).matches(": left alone: ").count(), 4, "{listed:?}");
    for round in 0..2 {
        let instance = project.up("--sleep-after 1s").await;
        assert_eq!(page(&instance, "web").await, "web");
        until_stopped(engine, "guest-web-1").await;
        assert_eq!(output(&instance, "status").await.matches(": left alone: ").count(), 4);
        wait_for("the one-shot has run", async || project.count("seed start") > 0).await.unwrap();
        instance.signal(Signal::TERM).unwrap();
        assert_eq!(instance.ended().await.unwrap().code, Some(0));
        let starts = ["proxy", "seed", "restore", "old"].map(|name| project.count(&format!("{name} start")));
        assert_eq!((starts, is_running(engine, "guest-proxy-1")), ([1, 1, 0, 0], true), "round {round}");
    }
}

async fn a_stop_a_pause_and_a_command_are_not_undone(engine: Engine) {
    // The database opens its port late. Its exit on SIGTERM looks like a crash, unless the engine records the stop,
    // which Podman 4.3 does not for a quick exit.
    let code = if engine.0 == "docker" { 1 } else { 143 };
    let db =
        &format!("trap 'exit {code}' TERM; sleep 1; httpd -p 5432; echo db listens >>/lab/notes; sleep 1000 & wait");
    let project = Project::with_services(
        "own",
        json!({
            "web": app("web", "", json!({"depends_on": ["db"]})),
            "db": noting("db", db, json!({"expose": ["5432"]})),
            "cron": noting("cron", IDLE, json!({"depends_on": ["db"], "restart": "unless-stopped"})),
        }),
    );
    let instance = project.up("--sleep-after 3s").await;
    assert_eq!(page(&instance, "web").await, "web");
    wait_for("cron has started", async || project.count("cron start") == 1).await.unwrap();
    assert_eq!(project.notes()[..2], ["db start", "db listens"]);

    project.compose("pause web");
    until_status_has(&instance, "its container is paused").await;
    let unpause = async {
        until_status_has(&instance, "1 held").await;
        // Compose's `unpause` does not find a paused container of Podman.
        engine.run("unpause own-web-1");
    };
    assert_eq!(tokio::join!(page(&instance, "web"), unpause).0, "web");

    project.compose("stop db");
    until_status_has(&instance, "was stopped, and not by zeroscale").await;
    until_stopped(engine, "own-web-1").await;
    tokio::time::sleep(UNDISTURBED).await;
    assert_eq!(project.count("db start"), 1, "{}", instance.output());
    project.compose("stop cron");
    assert_eq!(page(&instance, "web").await, "web");
    assert_eq!([project.count("db start"), project.count("cron start")], [2, 1]);

    // The command ends only once Zeroscale has wanted to stop its container.
    let dump = project.try_compose("exec -T db timeout 60 sh /lab/dump");
    std::fs::write(project.file.folder.path().join("dump"), "until [ -e /lab/done ]; do sleep 0.2; done").unwrap();
    let finish = async {
        poll(TIMEOUT, async || instance.output(), |log| log.contains("a command runs in it")).await.unwrap();
        std::fs::write(project.file.folder.path().join("done"), "").unwrap();
    };
    assert!(tokio::join!(dump, finish).0);
    until_stopped(engine, "own-db-1").await;
}

pub(super) async fn only_a_broken_dependency_is_restarted_under_its_dependant(engine: Engine) {
    // The container of `api` outlives its server.
    let api = json!({"labels": {"zeroscale.dev/container-port": "8000"}});
    let project = Project::with_services(
        "late",
        json!({
            "web": app("web", "", json!({"depends_on": ["api", "db"], "labels": {"zeroscale.dev/sleep-after": "1h"}})),
            "api": noting("api", &format!("({SERVER}); {IDLE}"), api),
            "db": noting("db", IDLE, json!({})),
        }),
    );
    project.compose("up -d api db");
    let instance = project.up("--sleep-after 5s").await;
    until_logged(&instance, "pod ready pod=api-").await;
    until_logged(&instance, "pod ready pod=db-").await;

    // The owner starts the app unseen, and a slow engine delays the idle stops until a request has woken the app.
    instance.signal(Signal::STOP).unwrap();
    engine.run("start late-web-1");
    kill(engine.daemon_pid(), Signal::STOP).unwrap();
    instance.signal(Signal::CONT).unwrap();
    let terminating = async || instance.status().await.map_or(0, |status| status.pods("terminating"));
    poll(TIMEOUT, terminating, |pods| *pods == 2).await.unwrap();
    let resume = async {
        until_logged(&instance, "woken by web").await;
        kill(engine.daemon_pid(), Signal::CONT).unwrap();
    };
    assert_eq!(tokio::join!(page(&instance, "web"), resume).0, "web");
    assert_eq!([project.count("api start"), project.count("db start")], [1, 1], "{}", instance.output());

    engine.run("exec late-api-1 killall httpd");
    poll(TIMEOUT, async || project.count("api start"), |starts| *starts == 2).await.unwrap();
    assert_eq!(page(&instance, "api").await, "api");
}

async fn an_update_keeps_its_order_and_its_requests() {
    let services = |version: &str, before: &str| {
        let waits = json!({"depends_on": {"migrate": {"condition": "service_completed_successfully"}}});
        let mut web = app(version, before, waits);
        web["labels"]["zeroscale.dev/start-timeout"] = json!("5s");
        json!({"web": web, "migrate": noting("migrate", &format!("sleep 2; echo {version} is migrated >>/lab/notes"), json!({}))})
    };
    let project = Project::with_services("update", services("one", ""));
    let instance = project.up("--sleep-after 1h").await;
    assert_eq!(page(&instance, "web").await, "one");

    project.describe(&services("two", ""));
    // A request may be cut with the old container, as it would be without Zeroscale.
    let traffic =
        poll(TIMEOUT, async || post(instance.address, "web", "/cgi-bin/page").await.text, |it| it.contains("page:two"));
    let (has_updated, served) = tokio::join!(project.try_compose("up -d"), traffic);
    assert!(has_updated && served.is_ok(), "{served:?}");
    let notes = project.notes();
    let position = |note: &str| notes.iter().position(|line| line == note).unwrap();
    assert!(position("two is migrated") < position("two start"), "{notes:?}");

    // An updater removes the container long before it creates the next, whose upgrade outlasts the start timeout.
    project.compose("rm --stop --force web");
    project.describe(&services("three", "until [ -e /lab/upgraded ]; do sleep 0.2; done;"));
    let update = async {
        until_status_has(&instance, "its container has been removed").await;
        tokio::time::sleep(UNDISTURBED).await;
        instance.signal(Signal::STOP).unwrap();
        assert!(project.try_compose("up -d --no-deps web").await);
        instance.signal(Signal::CONT).unwrap();
        poll(TIMEOUT, async || instance.output(), |log| log.contains("it may be upgrading")).await.unwrap();
        std::fs::write(project.file.folder.path().join("upgraded"), "").unwrap();
    };
    assert_eq!(tokio::join!(page(&instance, "web"), update).0, "three");
    assert_eq!(project.count("three start"), 1);
    until_logged(&instance, "its depends_on label lacks migrate").await;
}

async fn trouble_stays_with_its_project(engine: Engine) {
    let taken = std::net::TcpListener::bind("127.0.0.1:8000").unwrap();
    let mistyped = json!({"labels": {"zeroscale.dev/sleep-afer": "1m"}});
    let _bad = Project::with_services(
        "bad",
        json!({"typo": app("typo", "", mistyped), "host": app("host", "", json!({"network_mode": "host"}))}),
    );
    let good = Project::with_services("good", json!({"web": app("web", "", json!({}))}));
    let checked = run_to_end(&["check", "--compose", "good", "--compose", "bad"]).await.unwrap();
    assert_eq!(checked.code, Some(1), "{checked:?}");

    let link = good.file.folder.path().join("engine.sock");
    let socket = std::env::var("DOCKER_HOST").unwrap().replace("unix://", "");
    let late = async {
        // Zeroscale says nothing while it first waits for the engine.
        tokio::time::sleep(Duration::from_secs(1)).await;
        std::os::unix::fs::symlink(&socket, &link).unwrap();
    };
    let flags = format!("--compose bad --compose absent --engine {}", link.display());
    let (instance, ()) = tokio::join!(good.up(&flags), late);
    assert_eq!(page(&instance, "good-web").await, "web");
    let status = output(&instance, "status").await;
    assert!(status.contains("bad-typo is not served") && status.contains("project \"absent\""), "{status}");
    let refused = post(instance.address, "bad-host", "/").await;
    assert!(refused.text.contains("another program has port 8000"), "{}", refused.text);
    drop(taken);

    good.describe(&json!({"web": app("web", "", json!({})), "new": app("new", "", json!({}))}));
    good.compose("create");
    until_status_has(&instance, "good-new").await;
    engine.restart(Signal::KILL).await;
    assert_eq!([page(&instance, "good-web").await, page(&instance, "good-new").await], ["web", "new"]);
}

async fn no_step_of_compose_is_left_out(engine: Engine) {
    let services = json!({
        "filed": app("filed", "cat /settings >>/lab/notes;", json!({"configs": [{"source": "own", "target": "/settings"}]})),
        "hooked": app("hooked", "", json!({"pre_stop": [{"command": ["sh", "-c", "echo saved >>/lab/notes"]}]})),
    });
    let configs = json!({"own": {"content": "configured\n"}});
    let project =
        Project::create("steps", &json!({"services": services, "configs": configs}).to_string().replace('$', "$$"));
    let checked = run_to_end(&["check", "--compose", "steps"]).await.unwrap().stderr;
    assert!(checked.contains("copies its `configs`") && checked.contains("runs its `pre_stop`"), "{checked}");

    let instance = project.up("--sleep-after 1s").await;
    assert!(post(instance.address, "filed", "/").await.text.contains("run `docker compose up -d`"));
    assert_eq!(project.count("filed start"), 0);
    project.compose("up -d");
    wait_for("it has its file", async || project.count("configured") == 1).await.unwrap();
    until_stopped(engine, "steps-filed-1").await;
    wait_for("it wakes", async || post(instance.address, "filed", "/cgi-bin/page").await.is_good()).await.unwrap();
    assert_eq!(project.count("configured"), 2);

    instance.signal(Signal::TERM).unwrap();
    instance.ended().await.unwrap();
    assert!(is_running(engine, "steps-hooked-1"));
    project.compose("stop");
    assert_eq!(project.count("saved"), 1);
}
