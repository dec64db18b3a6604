//! `docker run` and `podman run` as a service's command.

use super::*;
use rustix::process::Signal;

/// The app listens after a second, and ignores SIGTERM.
fn run_command(engine: Engine, options: &str) -> Vec<OsString> {
    let line = format!("{} run {options} -e TEXT=page:hello localhost/base:1 sh -c", engine.0);
    line.split(' ').chain([&*format!("sleep 1; {SERVER}")]).map(Into::into).collect()
}

/// The same, started by a script that does not `exec` it.
fn in_script(command: Vec<OsString>) -> Vec<OsString> {
    ["sh", "-c", r#""$@"; echo done"#, "sh"].map(OsString::from).into_iter().chain(command).collect()
}

pub(super) async fn no_request_is_lost_and_no_container_outlives_its_pod(engine: Engine) {
    // A container that stayed would keep the next from having its name.
    let named = run_command(engine, "--rm --name app -p 127.0.0.1:{port}:8000");
    let scripted = in_script(run_command(engine, "--rm -p 127.0.0.1:{port}:8000"));
    for command in [named, scripted] {
        let instance = Instance::start("--name web --stop-timeout 1s", &command).await.unwrap();
        for _ in 0..rounds() {
            assert_eq!(page(&instance, "web").await, "hello");
            output(&instance, "sleep web").await;
            assert_eq!(engine.names("--all "), [""; 0], "{command:?}");
        }
        let log = instance.output();
        assert!(log.lines().filter(|line| line.contains(" WARN ")).all(|line| line.contains("was killed")), "{log}");

        assert_eq!(page(&instance, "web").await, "hello");
        // A script's container is found a moment after it has started.
        let is_found =
            async || instance.apps().iter().any(|it| it.arguments.iter().any(|word| word == "zeroscale-cleanup"));
        wait_for("the container is known", is_found).await.unwrap();
        instance.signal(Signal::KILL).unwrap();
        engine.until_listed("--all ", &[]).await;
    }
}

pub(super) async fn a_start_that_is_cut_short_leaves_nothing_and_others_are_untouched(engine: Engine) {
    let never_listens = format!("{} run --rm -p 127.0.0.1:{{port}}:8000 localhost/base:1 sleep 1000", engine.0);
    let never_listens = Vec::from_iter(never_listens.split(' ').map(OsString::from));
    let instance = Instance::start("--start-timeout 3s --stop-timeout 1s", &never_listens).await.unwrap();
    assert_eq!(post(instance.address, "web", "/").await.reason(), Some("start_timeout"));
    instance.signal(Signal::TERM).unwrap();
    instance.ended().await.unwrap();
    assert_eq!(engine.names("--all "), [""; 0]);

    // Only the engine shows what a script publishes.
    let instance =
        Instance::start("--stop-timeout 1s", &in_script(run_command(engine, "--rm -p {port}:8000"))).await.unwrap();
    post(instance.address, "web", "/").await;
    crate::support::until_logged(&instance, "past zeroscale and its guards").await;
    instance.signal(Signal::TERM).unwrap();
    instance.ended().await.unwrap();

    // Under Podman, the pod's command starts the DNS server that the other container goes on to need.
    engine.run("network create shared");
    let command = run_command(engine, "--rm --network shared -p 127.0.0.1:{port}:8000");
    let instance = Instance::start("--name web --stop-timeout 1s", &command).await.unwrap();
    assert_eq!(page(&instance, "web").await, "hello");
    engine.run("run --detach --name other --cap-add NET_RAW --network shared --network-alias neighbour localhost/base:1 sleep 1000");
    output(&instance, "sleep web").await;
    instance.signal(Signal::TERM).unwrap();
    instance.ended().await.unwrap();
    assert_eq!(engine.names("--all "), ["other"]);
    engine.run("exec other ping -c 1 neighbour");
}
