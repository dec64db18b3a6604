//! Services that need each other, in the files of `up`.

use super::*;
use crate::support::{assert_logged_times, free_port, installed, until_logged};
use rustix::process::Signal;
use std::path::Path;

const NEEDS: &str = "zeroscale.dev/needs";

fn needing(name: &str, command: &[OsString], needs: Value) -> Value {
    annotated(service(name, command), json!({NEEDS: needs}))
}

fn shell(script: &str) -> [OsString; 3] {
    ["sh", "-c", script].map(OsString::from)
}

fn worker(name: &str, script: &str, needs: Value, probe: Value) -> Value {
    let worker = annotated(service(name, &shell(script)), json!({"zeroscale.dev/worker": true, NEEDS: needs}));
    with_container(worker, json!({"readinessProbe": probe}))
}

fn awaited(name: &str) -> Value {
    json!([{"name": name, "ready": true}])
}

async fn until_pods(instance: &Instance, phase: &str, count: usize) {
    let what = format!("{count} pods are {phase}");
    instance.until_status(&what, |status| status.pods(phase) == count).await.unwrap();
}

#[tokio::test]
async fn one_request_starts_a_whole_chain_at_once_and_a_cycle_reaches_zero() {
    let folder = tempfile::tempdir().unwrap();
    let gate = folder.path().join("open");
    let app = TestApp::new(&format!("--open-when {}", gate.display())).unwrap();
    let chain = [("a", "b"), ("b", "c"), ("c", "d"), ("d", "a")];
    let services = chain.map(|(name, next)| needing(name, &app.command, json!(next)));
    let file = File::with(yaml(&services.each_ref()) + &yaml(&[&service("other", &app.command)]));
    let instance = file.up("--sleep-after 2s").await;

    let response = tokio::spawn(post(instance.address, "a", "/"));
    until_pods(&instance, "starting", 4).await;
    assert!(output(&instance, "why d").await.contains("needed by a"));
    assert!(error(&instance, "sleep c").await.contains("it is needed by a"));
    std::fs::write(gate, "").unwrap();
    assert!(response.await.unwrap().is_good());

    instance.until_zero().await.unwrap();
    assert_eq!(served(&app), 1, "a request was faked");
    assert_logged_times(&instance, "pod starting", 4).await;
}

/// A script that notes its start and its stop in `journal`. It takes a while to stop.
fn journaled(name: &str, journal: &Path) -> String {
    let journal = journal.display();
    let stop = format!("sleep 0.3; echo {name} stopped >>{journal}; exit");
    format!("trap '{stop}' TERM; echo {name} started >>{journal}; while :; do sleep 0.05; done")
}

#[tokio::test]
async fn an_awaited_worker_starts_first_and_stops_last_at_a_sleep_a_removal_and_the_shutdown() {
    let folder = tempfile::tempdir().unwrap();
    let [journal, gate] = ["journal", "ready"].map(|name| folder.path().join(name));
    let lines = || std::fs::read_to_string(&journal).unwrap_or_default().lines().collect::<Vec<_>>().join(", ");
    let app = TestApp::new("").unwrap();
    let has_started = |name: &str| json!({"exec": {"command": ["sh", "-c", format!("tail -n 1 {} | grep -qx '{name} started' -", journal.display())]}});
    let is_open = json!({"exec": {"command": ["test", "-e", gate]}});
    let file = File::with(yaml(&[
        &needing("web", &app.command, awaited("queue")),
        &worker("queue", &journaled("queue", &journal), awaited("db"), has_started("queue")),
        &worker("db", &journaled("db", &journal), json!([]), is_open),
    ]));
    let instance = file.up("").await;

    let response = tokio::spawn(post(instance.address, "web", "/"));
    wait_for("the database has started", async || lines() == "db started").await.unwrap();
    until_status_has(&instance, "waiting for db").await;
    assert!(output(&instance, "status web").await.contains("waiting for queue"));
    assert_eq!(instance.status().await.unwrap().pods("starting"), 1);
    std::fs::write(&gate, "").unwrap();
    assert!(response.await.unwrap().is_good());
    output(&instance, "sleep web").await;
    instance.until_zero().await.unwrap();
    let round = "db started, queue started, queue stopped, db stopped";
    assert_eq!(lines(), round);

    assert!(post(instance.address, "web", "/").await.is_good());
    let services = std::fs::read(&file.path).unwrap();
    file.save(yaml(&[&service("other", &app.command)]));
    until_status_has(&instance, "other-00001").await;
    instance.until_zero().await.unwrap();
    assert_eq!(lines(), [round; 2].join(", "));

    file.save(services);
    wait_for("the service is back", async || post(instance.address, "web", "/").await.is_good()).await.unwrap();
    instance.signal(Signal::TERM).unwrap();
    instance.ended().await.unwrap();
    assert_eq!(lines(), [round; 3].join(", "));
}

#[tokio::test]
async fn a_request_while_the_database_stops_starts_no_second_copy() {
    let folder = tempfile::tempdir().unwrap();
    let [started, gate] = ["started", "may-stop"].map(|name| folder.path().join(name).display().to_string());
    let stop = format!("until [ -e {gate} ]; do sleep 0.05; done; rm {started}; exit");
    let script = format!("trap '{stop}' TERM; touch {started}; while :; do sleep 0.05; done");
    let db = worker("db", &script, json!([]), json!({"exec": {"command": ["test", "-e", started]}}));
    let app = TestApp::new("").unwrap();
    let file = File::with(yaml(&[&needing("web", &app.command, awaited("db")), &db]));
    let instance = file.up("--stop-timeout 1h").await;
    assert!(post(instance.address, "web", "/").await.is_good());
    output(&instance, "sleep web").await;
    until_pods(&instance, "ready", 0).await;

    let response = tokio::spawn(post(instance.address, "web", "/"));
    until_status_has(&instance, "1 wanted, 0 ready, 1 terminating, 1 blocked").await;
    std::fs::write(gate, "").unwrap();
    assert!(response.await.unwrap().is_good());
}

#[tokio::test]
async fn a_service_with_initial_pods_waits_for_a_port_of_its_dependency() {
    let port = free_port();
    let db = TestApp::new(&format!("--port {port} --open-after 300")).unwrap();
    let db = annotated(service("db", &db.command), json!({"zeroscale.dev/worker": true}));
    let ports = json!([{"name": "sql", "containerPort": port}]);
    let db = with_container(db, json!({"ports": ports, "readinessProbe": {"tcpSocket": {"port": "sql"}}}));
    let app = TestApp::new("").unwrap();
    for key in ["min-scale", "initial-scale"] {
        let annotations = json!({NEEDS: awaited("db"), format!("autoscaling.knative.dev/{key}"): "1"});
        let file = File::with(yaml(&[&annotated(service("web", &app.command), annotations), &db]));
        let instance = file.up("").await;
        until_pods(&instance, "ready", 2).await;
        // The log is written a moment after the status changes.
        until_logged(&instance, "pod starting pod=web-").await;
        let log = instance.output();
        let line_of = |parts: [&str; 2]| log.lines().position(|line| parts.iter().all(|part| line.contains(part)));
        assert!(line_of(["pod ready", "db-"]).unwrap() < line_of(["pod starting", "web-"]).unwrap(), "{log}");
        instance.signal(Signal::TERM).unwrap();
        instance.ended().await.unwrap();
    }
}

#[tokio::test]
async fn a_dependency_that_cannot_start_is_named_and_fails_only_those_that_wait_for_it() {
    let app = TestApp::new("").unwrap();
    let never = json!({"exec": {"command": ["false"]}});
    let services = |db: &Value| {
        let web = needing("web", &app.command, awaited("api"));
        yaml(&[&web, &needing("api", &app.command, awaited("db")), &needing("blog", &app.command, json!("db")), db])
    };
    let file = File::with(services(&worker("db", "echo the disk is full >&2; exit 1", json!([]), never.clone())));
    let instance = file.up("").await;
    let response = post(instance.address, "web", "/").await;
    assert_eq!(response.status, 503);
    for part in ["start_failed", "it needs db, which cannot start", "the disk is full"] {
        assert!(response.text.contains(part), "{}", response.text);
    }
    assert!(post(instance.address, "blog", "/").await.is_good());

    let mut hanging = worker("db", "exec sleep 600", json!([]), never);
    hanging["spec"]["template"]["metadata"]["annotations"]["serving.knative.dev/progress-deadline"] = json!("1s");
    file.save(services(&hanging));
    let names_probe = async || post(instance.address, "web", "/").await.text.contains("did not pass the probe `false`");
    wait_for("the timeout is reported", names_probe).await.unwrap();

    file.save(services(&worker("db", "exec sleep 601", json!([]), json!({"exec": {"command": ["true"]}}))));
    wait_for("the service recovers", async || post(instance.address, "web", "/").await.is_good()).await.unwrap();
}

#[tokio::test]
async fn an_edit_of_needs_starts_no_new_revision_and_a_worker_that_loses_its_dependants_runs_again() {
    let app = TestApp::new("").unwrap();
    let db = worker("db", "exec sleep 600", json!([]), Value::Null);
    let alone = yaml(&[&service("web", &app.command), &db]);
    let file = File::with(&alone);
    let instance = file.up("--sleep-after 1s").await;
    until_pods(&instance, "ready", 1).await;
    file.save(yaml(&[&needing("web", &app.command, json!("db")), &db]));
    instance.until_zero().await.unwrap();
    file.save(&alone);
    until_pods(&instance, "ready", 1).await;
    assert!(!instance.output().contains("-00002"), "{}", instance.output());
}

#[tokio::test]
async fn check_accepts_lists_as_people_write_them_and_names_each_wrong_entry() {
    let check = |needs: Value, flags: &str| {
        let command = shell("true");
        let others = [needing("api", &command, awaited("db")), service("db", &command)];
        let file = File::with(yaml(&[&needing("web", &command, needs), &others[0], &others[1]]));
        let output = zeroscale(["check"]).unwrap().args(flags.split_whitespace()).arg(&file.path).output().unwrap();
        (output.status.success(), String::from_utf8(output.stderr).unwrap())
    };
    for needs in [
        json!("api, db"),
        json!("api db,"),
        json!("api\ndb\n"),
        json!(""),
        json!(["api", {"name": "db", "ready": "yes"}]),
        json!("[api, {name: db, ready: true}]"),
        json!("- api\n- name: db\n  ready: false\n"),
        json!({"name": "db"}),
    ] {
        assert_eq!(check(needs.clone(), ""), (true, String::new()), "{needs}");
    }
    let many = Vec::from_iter((0..257).map(|number| format!("s{number}")));
    for (needs, flags, problem) in [
        (json!("apy"), "", "[zeroscale.dev/needs]: there is no service \"apy\"; did you mean api?"),
        (json!("web"), "", "[zeroscale.dev/needs]: a service cannot need itself"),
        (json!(["db", "db"]), "", "[zeroscale.dev/needs][1]: db is listed twice"),
        (
            json!([{"name": "db", "redy": true}]),
            "",
            "[zeroscale.dev/needs][0].redy: unknown field; did you mean ready?",
        ),
        (json!([{"ready": true}]), "", "[zeroscale.dev/needs][0].name: is missing"),
        (json!(many), "", "[zeroscale.dev/needs]: 257 services are more than 256"),
        (json!("api"), "--max-pods 2", "[zeroscale.dev/needs]: web and all that it needs are more than --max-pods 2"),
        (json!("api"), "--compat strict", "[zeroscale.dev/needs]: --compat strict scales on requests only"),
    ] {
        let (is_valid, errors) = check(needs, flags);
        assert!(!is_valid && errors.contains(problem), "{problem} is not in {errors}");
    }

    let command = shell("true");
    let file = File::with(yaml(&[&needing("a", &command, awaited("b")), &needing("b", &command, awaited("a"))]));
    let errors = String::from_utf8(zeroscale(["check"]).unwrap().arg(&file.path).output().unwrap().stderr).unwrap();
    assert!(errors.contains("[zeroscale.dev/needs][0]: a and b would wait for each other"), "{errors}");
}

/// Debian keeps the server's programs out of `PATH`.
fn postgres_programs() -> PathBuf {
    let versions = std::fs::read_dir("/usr/lib/postgresql").unwrap().map(|version| version.unwrap().path().join("bin"));
    versions.filter(|programs| programs.join("postgres").exists()).max().unwrap()
}

/// `ZEROSCALE_TEST_STEPS` sets the number of rounds.
#[tokio::test]
#[ignore = "needs Postgres"]
async fn an_app_that_exits_without_its_postgres_wakes_and_sleeps_cleanly() {
    if !installed(&["pg_lsclusters"]) {
        return;
    }
    let rounds: usize = std::env::var("ZEROSCALE_TEST_STEPS").map_or(3, |rounds| rounds.parse().unwrap());
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().display();
    let programs = postgres_programs();
    let programs = programs.display();
    // Postgres refuses to run as root.
    let is_root = rustix::process::geteuid().is_root();
    let as_user = if is_root { "setpriv --reuid postgres --regid postgres --clear-groups" } else { "" };
    let own = if is_root { format!("chown postgres {data}") } else { "true".to_owned() };
    let initdb = format!("cd /; {own} && {as_user} {programs}/initdb --no-sync --auth trust --username app {data}");
    let [program, arguments @ ..] = shell(&initdb);
    let created = std::process::Command::new(program).args(arguments).output().unwrap();
    assert!(created.status.success(), "{created:?}");

    let port = free_port().to_string();
    let server = format!("cd /; exec {as_user} {programs}/postgres -D {data} -p {port} -k '' -h 127.0.0.1");
    let is_ready = [&format!("{programs}/pg_isready"), "-h", "127.0.0.1", "-p", &port, "-U", "app", "-d", "postgres"];
    let db = worker("db", &server, json!([]), json!({"exec": {"command": is_ready}, "timeoutSeconds": 3600}));
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/local/up/postgres_app.py");
    let command = ["python3", script, &format!("{programs}/psql"), &port].map(OsString::from);
    let file = File::with(yaml(&[&needing("web", &command, awaited("db")), &db]));
    let instance = file.up("--sleep-after 1s --stop-timeout 1h").await;

    for round in 1..=rounds {
        let response = post(instance.address, "web", "/").await;
        assert!(response.is_good() && response.text.ends_with(&format!("\n{round}\n")), "{}", response.text);
        // Every other request follows the database's SIGTERM at once.
        if round % 2 == 0 {
            instance.until_zero().await.unwrap();
        } else {
            until_pods(&instance, "ready", 0).await;
        }
    }
    instance.until_zero().await.unwrap();
    for part in ["the app has connected", "ready to accept connections", "database system is shut down"] {
        assert_logged_times(&instance, part, rounds).await;
    }
    let log = instance.output();
    for part in ["exited with code", "was killed", "recovery", "was interrupted", "lock file", "terminating connection"]
    {
        assert!(!log.contains(part), "{part} is in {log}");
    }
}

#[tokio::test]
async fn a_database_whose_port_is_taken_does_not_start_although_its_readiness_command_passes() {
    let other = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = other.local_addr().unwrap().port();
    let app = TestApp::new("").unwrap();
    let apps = json!({
        "db": {"command": "sleep 1000", "worker": true, "app-port": port, "readiness-command": "true"},
        "web": entry(&app.command, json!({"needs": [{"name": "db", "ready": true}]})),
    });
    let (_file, instance) = up_with(apps).await;
    let refusal = error(&instance, "wake web").await;
    assert!(refusal.contains(&format!("port {port} (app-port) is already in use")), "{refusal}");
}
