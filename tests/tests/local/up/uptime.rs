//! An instance outlasts the host's limits and the loss of its folders, and stops without waiting in vain.

use super::stateful::{GOING_AWAY, app_command, begin, create, noted, pid, rest, websocket};
use super::*;
use crate::support::{assert_logged_times, python, until_logged};
use rustix::process::{Signal, geteuid};
use std::process::Command;
use tests::support::local::status;

const PROCESS_LIMIT: &str = "the limit on processes is reached";
const FILE_LIMIT: &str = "the limit on open files is reached";

/// Takes every process that it can get, once the file `leak` exists.
const LEAK: &str = "
import os, time
os.chdir(os.environ['XDG_RUNTIME_DIR'])
while not os.path.exists('leak'): time.sleep(0.01)
while True:
    try:
        if os.fork() == 0: time.sleep(1e6)
    except BlockingIOError:
        open('full', 'w').close()
        time.sleep(0.001)";

/// Runs `zeroscale` after the shell's `prelude`, which ends in the start of a command.
fn wrapped(prelude: &str, arguments: &[&str]) -> Command {
    let mut shell = Command::new("sh");
    shell.args(["-c", &format!("{prelude} \"$@\""), "sh"]).arg(binaries::zeroscale().unwrap()).args(arguments);
    shell
}

fn up_after(prelude: &str, file: &File) -> Command {
    wrapped(prelude, &["up", "--listen", "127.0.0.1:0", file.path.to_str().unwrap()])
}

/// A user without other processes, and the command that becomes it. It can still read root's files, such as the build.
fn other_user() -> Option<(u32, String)> {
    if !geteuid().is_root() {
        tests::skip("only root can become another user");
        return None;
    }
    let user = 1_000_000 + std::process::id();
    let capabilities = "--inh-caps +dac_override --ambient-caps +dac_override";
    Some((user, format!("exec setpriv --reuid {user} --regid {user} --clear-groups {capabilities}")))
}

fn state_file(instance: &Instance, name: &str) -> PathBuf {
    instance.file("state/zeroscale").read_dir().unwrap().next().unwrap().unwrap().path().join(name)
}

#[tokio::test]
async fn at_the_limit_on_processes_the_apps_keep_serving_and_an_edit_removes_the_cause() {
    let Some((user, become_user)) = other_user() else { return };
    let app = TestApp::new("").unwrap();
    // The test app needs a thread for each connection, so it would not outlast the limit itself.
    let single_threaded = python("serve(listen())");
    let mut apps = json!({
        "web": entry(&single_threaded, json!({"min-scale": 1, "readiness-command": ["true"], "start-timeout": "5s"})),
        "late": entry(&app.command, json!({})),
        "leaky": {"command": ["python3", "-c", LEAK], "worker": true},
    });
    // The test is another user.
    for name in ["web", "late"] {
        apps[name]["hosts"] = format!("{name}.localhost").into();
    }
    let file = File::with(json!({"apps": apps}).to_string());
    let prelude = format!("chown {user} \"$XDG_RUNTIME_DIR\"; {become_user} prlimit --nproc=60");
    let instance = Instance::launch(&mut up_after(&prelude, &file)).await.unwrap();
    let web = pid(&instance, "web").await;
    create(&instance, "leak");
    wait_for("the limit is reached", async || instance.file("full").exists()).await.unwrap();

    let refused = post(instance.address, "late", "/").await;
    assert_eq!(refused.reason(), Some("start_failed"), "{}", refused.text);
    let told = status::get(&instance.admin_socket(), "/status").await.unwrap();
    assert!(told.contains(PROCESS_LIMIT), "{told}");
    wait_for("the state is saved", async || state_file(&instance, "history.jsonl").exists()).await.unwrap();
    assert!(instance.apps().iter().any(|process| process.pid == web));

    apps.as_object_mut().unwrap().remove("leaky");
    file.save(json!({"apps": apps}).to_string());
    wait_for("a pod starts", async || post(instance.address, "late", "/").await.is_good()).await.unwrap();
    assert_eq!(pid(&instance, "web").await, web);
    until_logged(&instance, PROCESS_LIMIT).await;
    let log = instance.output();
    assert!(log.matches(PROCESS_LIMIT).count() == 1 && !log.contains("no longer ready"), "{log}");
}

#[tokio::test]
async fn at_the_limit_on_open_files_clients_are_told_so_and_edits_still_apply() {
    let app = TestApp::new("").unwrap();
    let described = |count| {
        let entry = entry(&app.command, json!({"min-scale": 1, "max-scale": 1, "readiness-path": "/"}));
        json!({"apps": Value::from_iter((0..count).map(|number| (format!("s{number}"), entry.clone())))}).to_string()
    };
    for head in ["GET / HTTP/1.1", "GET /socket HTTP/1.1\r\nconnection: upgrade\r\nupgrade: websocket"] {
        let file = File::with(described(20));
        let instance = Instance::launch(&mut up_after("exec prlimit --nofile=512:512", &file)).await.unwrap();
        instance.until_status("all are ready", |status| status.pods("ready") == 20).await.unwrap();
        let mut clients = Vec::new();
        let refusal = loop {
            let mut client = wire::h1::Conn::open(instance.address).await.unwrap();
            client.send(format!("{head}\r\nhost: s0.localhost\r\n\r\n").as_bytes()).await.unwrap();
            let response = client.response().await.unwrap();
            clients.push(client);
            if response.status >= 400 {
                break response;
            }
        };
        assert_eq!(refusal.field("x-zeroscale-reason"), "fd_limit", "{head}");
        assert_logged_times(&instance, FILE_LIMIT, 1).await;

        file.save(described(500));
        until_status_has(&instance, "cannot open 501 ports").await;
        file.save(described(2));
        wait_for("room again", async || post(instance.address, "s1", "/").await.is_good()).await.unwrap();
        assert!(!instance.output().contains("no longer ready"), "{}", instance.output());
    }
}

#[tokio::test]
async fn a_state_folder_that_is_unusable_or_deleted_recovers() {
    let version = |number: u32| json!({"apps": {"web": {"command": format!("sleep {number}.25")}}}).to_string();
    let file = File::with(version(1));
    let root = file.folder.path().join("state");
    std::fs::write(&root, "no folder can be made here").unwrap();
    let instance = file.up(&format!("--state-dir {}", root.display())).await;
    until_status_has(&instance, "error: cannot save").await;
    let has_saved = |argument: &str| {
        let mut folders = root.read_dir().into_iter().flatten().flatten();
        let read = |folder: std::fs::DirEntry| std::fs::read_to_string(folder.path().join("revisions.json")).ok();
        folders.find_map(read).is_some_and(|text| text.contains(argument))
    };

    std::fs::remove_file(&root).unwrap();
    until_logged(&instance, "saved again").await;
    assert!(has_saved("1.25") && !output(&instance, "status").await.contains("error"));
    std::fs::remove_dir_all(&root).unwrap();
    file.save(version(2));
    wait_for("the edit is saved", async || has_saved("2.25")).await.unwrap();
    std::fs::remove_dir_all(&root).unwrap();
    wait_for("it is saved without an edit", async || has_saved("2.25")).await.unwrap();
}

#[tokio::test]
async fn the_commands_find_an_instance_after_its_runtime_folder_was_removed() {
    let (_file, instance) = up_with(json!({"web": {"command": "sleep 1"}})).await;
    std::fs::remove_dir_all(instance.file("zeroscale")).unwrap();
    wait_for("it is found", async || command(&instance, "status web").await.status.success()).await.unwrap();
}

#[tokio::test]
async fn the_commands_ignore_the_runtime_folder_of_another_user() {
    let Some((_, become_user)) = other_user() else { return };
    let file = File::with("apps: {web: {command: sleep 1}}");
    let mut up = up_after(&format!("unset XDG_RUNTIME_DIR; {become_user}"), &file);
    let _instance = Instance::launch(up.env("TMPDIR", file.folder.path())).await.unwrap();
    let of_root = tempfile::tempdir().unwrap();
    let mut status = wrapped(&become_user, &["status", "web"]);
    let output = status.env("TMPDIR", file.folder.path()).env("XDG_RUNTIME_DIR", of_root.path()).output().unwrap();
    assert!(output.status.success(), "{output:?}");
}

#[tokio::test]
async fn a_stop_ends_websockets_and_event_streams_at_once_and_lets_requests_finish() {
    let file = File::with(json!({"apps": {"web": entry(&app_command(), json!({}))}}).to_string());
    let flags = "--shutdown-timeout 1h";
    for instance in [file.up(flags).await, Instance::start(flags, &app_command()).await.unwrap()] {
        let socket = websocket(&instance).await;
        let mut streams = Vec::new();
        for path in ["/events/0", "/events/1"] {
            for accept in ["", "accept: text/event-stream\r\n"] {
                streams.push(begin(&instance, path, accept).await);
            }
        }
        let download = begin(&instance, "/stream/1", "").await;
        let stop = async {
            until("the app has the request", || !noted(&instance, "waiting").is_empty()).await;
            instance.signal(Signal::TERM).unwrap();
            assert_eq!(rest(socket).await, GOING_AWAY);
            for stream in streams {
                assert!(rest(stream).await.ends_with(b"\r\n0\r\n\r\n"));
            }
            create(&instance, "go");
        };
        let (response, ()) = tokio::join!(post(instance.address, "web", "/wait"), stop);
        assert!(response.is_good(), "{}", response.text);
        assert!(rest(download).await.ends_with(b".\r\n1\r\n!\r\n0\r\n\r\n"));
        assert_eq!(instance.ended().await.unwrap().code, Some(0));
    }
}

#[tokio::test]
async fn the_metrics_name_only_the_revisions_that_exist() {
    let app = TestApp::new("").unwrap();
    let version = |number: u32| json!({"apps": {"web": entry(&app.command, json!({"min-scale": 1, "environment": {"VERSION": number}}))}});
    let file = File::with(version(1).to_string());
    let instance = file.up("").await;
    for number in 1..=3 {
        file.save(version(number).to_string());
        let page = async || status::get(&instance.admin_socket(), "/metrics").await.unwrap();
        let revision = format!("web-0000{number}");
        let ready = format!("zeroscale_pods{{revision=\"default/{revision}\",phase=\"ready\"}} 1\n");
        let is_current = |page: &String| page.contains(&ready) && !page.replace(&revision, "").contains("web-0000");
        poll(TIMEOUT, page, is_current).await.unwrap();
    }
}

#[tokio::test]
async fn the_manuals_certbot_hook_serves_the_challenges_of_all_names_and_restarts_nothing() {
    let page = std::fs::read_to_string(repository().join("docs/machine/server.md")).unwrap();
    let line = |part: &str| page.lines().find(|line| line.contains(part)).unwrap();
    let command = &entry(&app_command(), json!({}))["command"];
    let file = File::with(format!("apps:\n  web:\n    command: {command}\n{}\n", line("static-responses: []")));
    let instance = file.up("").await;
    let before = pid(&instance, "web").await;
    let original = std::fs::read_to_string(&file.path).unwrap();
    let run = |hook: &str, variables: &[(&str, &str)]| {
        let hook = hook.replace("/etc/zeroscale/services.yaml", file.path.to_str().unwrap());
        assert!(Command::new("sh").args(["-c", &hook]).envs(variables.iter().copied()).status().unwrap().success());
    };
    // The hook of 0.5.0 left its last response in the file.
    file.save(original.replace("[] # certbot", "[{path: /old, body: old}] # certbot"));
    let challenges = ["-first_Token", "0123"].map(|token| (token, format!("{token}.key_Print-1")));
    // Certbot runs the hook for all names before any is validated.
    for (token, validation) in &challenges {
        run(line("sed -i"), &[("CERTBOT_TOKEN", token), ("CERTBOT_VALIDATION", validation)]);
    }
    for (token, validation) in challenges {
        let request = Request::get("").path(format!("/.well-known/acme-challenge/{token}"));
        let fetch = async || request.send_to("web.localhost", instance.address).await.unwrap().text;
        poll(TIMEOUT, fetch, |text| text.ends_with(&format!("\r\n\r\n{validation}"))).await.unwrap();
    }
    run(line("--manual-cleanup-hook").split('\'').nth(1).unwrap(), &[]);
    assert_eq!(std::fs::read_to_string(&file.path).unwrap(), original);
    assert_eq!(pid(&instance, "web").await, before);
}

#[test]
fn the_units_leave_the_stop_timeout_to_zeroscale() {
    for unit in ["zeroscale.service", "system/zeroscale.service"] {
        let text = std::fs::read_to_string(repository().join("deploy/systemd").join(unit)).unwrap();
        assert!(text.lines().any(|line| line == "TimeoutStopSec=infinity"), "{unit}");
    }
}
