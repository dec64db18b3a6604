//! A dependency and its dependants, while the engine restarts or hangs, and with ports that never open.

use super::owner::{IDLE, UNDISTURBED, app, is_running, until_stopped};
use super::*;
use crate::support::{assert_logged_times, until_logged};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::watch;

/// Like Postgres, it exits with 0 at its stop signal.
const DATABASE: &str = "trap 'exit 0' TERM; sleep 1000 & wait";

pub(super) async fn a_dependency_is_there_whenever_its_dependant_runs(engine: Engine) {
    a_database_that_has_exited_starts_again_with_its_dependant(engine).await;
    only_the_first_start_waits_for_a_port_that_never_opens(engine).await;
    a_container_on_which_the_engine_hangs_affects_no_other(engine).await;
}

async fn a_database_that_has_exited_starts_again_with_its_dependant(engine: Engine) {
    let services = json!({
        "web": app("web", "", json!({"depends_on": ["db"]})),
        "admin": app("admin", "", json!({"depends_on": ["db"]})),
        "db": noting("db", DATABASE, json!({})),
    });
    let project = Project::with_services("upgrade", services);
    let instance = project.up("--sleep-after 1h").await;
    assert_eq!([page(&instance, "web").await, page(&instance, "admin").await], ["web", "admin"]);
    engine.restart(Signal::TERM).await;
    assert_eq!([page(&instance, "web").await, page(&instance, "admin").await], ["web", "admin"]);
    assert!(is_running(engine, "upgrade-db-1"), "{}", instance.output());

    // The engine records no stop, so the database seems to have completed. `admin` keeps its pod.
    engine.run("exec upgrade-db-1 kill 1");
    until_logged(&instance, "its container has completed").await;
    output(&instance, "sleep web").await;
    assert_eq!(page(&instance, "web").await, "web");
    assert_eq!((is_running(engine, "upgrade-db-1"), project.count("db start")), (true, 3), "{}", instance.output());
}

async fn only_the_first_start_waits_for_a_port_that_never_opens(engine: Engine) {
    let exposing = |interval: &str| json!({"expose": ["80"], "healthcheck": {"test": "true", "interval": interval}});
    let mut web = app("web", "", exposing("1h"));
    web["depends_on"] = json!(["queue"]);
    let project = Project::with_services("ports", json!({"web": web, "queue": noting("queue", IDLE, exposing("3s"))}));
    let instance = project.up("--sleep-after 1s").await;
    for _ in 0..2 {
        assert_eq!(page(&instance, "web").await, "web");
        until_stopped(engine, "ports-queue-1").await;
    }
    assert_logged_times(&instance, "it has opened no exposed port", 1).await;
}

async fn a_container_on_which_the_engine_hangs_affects_no_other(engine: Engine) {
    let services = json!({
        "web": app("web", "", json!({"depends_on": ["db"]})),
        "db": noting("db", DATABASE, json!({})),
        "cron": noting("cron", IDLE, json!({"depends_on": ["db"], "restart": "always"})),
        "stuck": noting("stuck", IDLE, json!({"restart": "always"})),
    });
    let project = Project::with_services("hang", services);
    project.compose("up -d db cron stuck");
    let socket = project.file.folder.path().join("engine.sock");
    let (hangs_on, hanging) = watch::channel(None);
    tokio::spawn(relay(UnixListener::bind(&socket).unwrap(), hanging));
    let instance = project.up(&format!("--sleep-after 1s --engine {}", socket.display())).await;

    hangs_on.send_replace(Some(format!("{}/json", engine.inspect("hang-stuck-1")["Id"].as_str().unwrap())));
    engine.run("pause hang-stuck-1");
    until_logged(&instance, "the engine does not describe this container").await;
    // A frozen process cannot be killed, so it would keep the test from ending.
    engine.run("unpause hang-stuck-1");
    assert_eq!(page(&instance, "web").await, "web");
    until_stopped(engine, "hang-web-1").await;
    tokio::time::sleep(UNDISTURBED).await;
    assert_eq!((is_running(engine, "hang-db-1"), project.count("db start")), (true, 1), "{}", instance.output());
}

/// Stands before the engine's socket, and leaves each call without a response whose path has the text in `hanging`.
async fn relay(listener: UnixListener, hanging: watch::Receiver<Option<String>>) {
    let socket = std::env::var("DOCKER_HOST").unwrap().replace("unix://", "");
    loop {
        let (mut client, _) = listener.accept().await.unwrap();
        let (socket, hanging) = (socket.clone(), hanging.borrow().clone());
        tokio::spawn(async move {
            let mut head = Vec::with_capacity(4096);
            client.read_buf(&mut head).await?;
            if hanging.is_some_and(|text| String::from_utf8_lossy(&head).contains(&text)) {
                return client.read_to_end(&mut head).await.map(drop);
            }
            let mut engine = UnixStream::connect(socket).await?;
            engine.write_all(&head).await?;
            tokio::io::copy_bidirectional(&mut client, &mut engine).await.map(drop)
        });
    }
}
