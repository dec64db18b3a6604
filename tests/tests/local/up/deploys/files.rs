//! A directory of files: what counts as saved, and whom a mistake holds back.

use super::*;
use std::io::Write;
use tests::support::local::instance::run_to_end;

async fn status_at(host: &Host, name: &str) -> u16 {
    Request::get("").send_to(name, host.address).await.unwrap().status
}

#[tokio::test]
async fn adding_changing_and_deleting_a_file_changes_only_its_apps() {
    let host = Host::new().await;
    host.deploy("stays", app("v1", json!({}))).await;
    let process = host.process("stays").await;
    let load = Load::on(host.address, "stays");
    for name in [".web.yaml.swp", "web.yaml~", "#web.yaml#", ".#web.yaml", "web.yaml.tmp", "4913", "package.json"] {
        host.write(name, file_of("stays", app("v9", json!({}))));
    }
    std::fs::create_dir(host.path("data.yaml")).unwrap();
    let elsewhere = File::with(format!("\u{feff}{}\r\n", file_of("web", app("v1", json!({})))));
    std::os::unix::fs::symlink(&elsewhere.path, host.path("web.YML")).unwrap();
    let serves = async |version: &str| post(host.address, "web", "/").await.text.contains(&format!("\n{version} "));
    wait_for("it is added", async || serves("v1").await).await.unwrap();
    elsewhere.save(file_of("web", app("v2", json!({}))));
    wait_for("it is changed", async || serves("v2").await).await.unwrap();

    let web = host.process("web").await;
    std::fs::rename(host.path("web.YML"), host.path("web.yaml")).unwrap();
    host.output("rollout-status web").await;
    // Editors move the old file away before they write the new one.
    std::fs::rename(host.path("web.yaml"), host.path("web.yaml~")).unwrap();
    host.output("rollout-status stays").await;
    std::fs::rename(host.path("web.yaml~"), host.path("web.yaml")).unwrap();
    assert_eq!(host.process("web").await, web);

    let check = run_to_end(&["check", host.path("").to_str().unwrap()]).await.unwrap();
    assert_eq!((check.code, &*check.stderr), (Some(0), ""));
    let second = run_to_end(&["up", "--listen=0", host.path("web.yaml").to_str().unwrap()]).await.unwrap();
    assert!(second.stderr.contains("another zeroscale runs these apps"), "{second:?}");
    std::fs::remove_file(host.path("web.yaml")).unwrap();
    wait_for("it is removed", async || status_at(&host, "web.localhost").await == 404).await.unwrap();
    load.finish().await;
    assert_eq!(host.process("stays").await, process);
}

#[tokio::test]
async fn a_mistake_holds_back_only_its_own_app_also_in_a_shared_file_and_after_a_restart() {
    let mut host = Host::new().await;
    let block = |name: &str, version: &str| {
        let command = &app(version, json!({}))["command"];
        format!("  {name}:\n    command: {command}\n    environment: {{V: {version}}}\n    hosts: {name}.example\n")
    };
    host.write("all.yaml", format!("apps:\n{}{}", block("one", "v0"), block("two", "v0")));
    host.output("rollout-status two").await;
    let two = block("two", "v9");
    let indented: String = two.lines().map(|line| format!("  {line}\n")).collect();
    for (round, wrong) in [
        two.replace("hosts:", "host:"),
        two.replace("{V: v9}", "{V: v9"),
        two.replace("two:", "Two:"),
        two.replace("two.example", "two.example, one.example"),
        format!("{two}    needs: nothing\n"),
        block("two", "v0") + &block("1157-fix", "v1"),
        block("third", "v1") + &indented,
    ]
    .into_iter()
    .enumerate()
    {
        let version = format!("v{}", round + 1);
        host.write("all.yaml", format!("apps:\n{}{wrong}", block("one", &version)));
        host.output("rollout-status one").await;
        for _ in 0..2 {
            assert_eq!([host.version("one").await, host.version("two").await], [&version, "v0"], "{wrong}");
            assert_eq!(status_at(&host, "two.example").await, 200, "{wrong}");
            assert!(host.output("status").await.contains("all.yaml"), "{wrong}");
            host.restart(Signal::KILL).await;
        }
    }
}

#[tokio::test]
async fn a_listener_outlasts_a_mistake_that_hides_it() {
    let mut host = Host::new().await;
    let port = free_port();
    let valid = format!("apps:\n  web: {}\ningress: {{listeners: [{{port: {port}}}]}}\n", app("v1", json!({})));
    host.write("web.yaml", &valid);
    host.output("rollout-status web").await;
    for wrong in [valid.replace("\ningress", "\n  ingress"), valid.replace("}]}", "}"), String::new()] {
        host.write("web.yaml", &wrong);
        for _ in 0..2 {
            host.error("rollout-status web").await;
            assert!(text((host.address.ip(), port).into(), "web").await.starts_with("v1 "), "{wrong}");
            host.restart(Signal::KILL).await;
        }
    }
}

#[tokio::test]
async fn a_service_stays_while_another_needs_it_and_its_mistake_holds_no_dependant_back() {
    let host = Host::new().await;
    let web = |version| app(version, json!({"needs": [{"name": "api", "ready": true}]}));
    host.deploy("api", app("v1", json!({}))).await;
    host.write("api.yaml", "{ not YAML");
    host.error("rollout-status api").await;
    host.deploy("web", web("v1")).await;
    std::fs::remove_file(host.path("api.yaml")).unwrap();
    assert!(host.error("rollout-status api").await.contains("web still needs it"));
    assert_eq!(host.version("api").await, "v1");
    host.deploy("web", app("v2", json!({}))).await;
    assert_eq!(status_at(&host, "api.localhost").await, 404);
}

#[tokio::test]
async fn a_file_counts_once_its_writer_has_closed_it_and_an_empty_one_deploys_nothing() {
    let mut host = Host::new().await;
    let described = |files: &str| {
        format!("apps:\n  web:\n    command: {}\n    environment-file: {files}\n", app("", json!({}))["command"])
    };
    host.write("web.env", "V=v0\n");
    host.write("placeholder.env", "");
    host.write("web.yaml", described("web.env"));
    host.deploy("other", app("v1", json!({}))).await;
    host.output("rollout-status web").await;
    // The first part of each is valid, and lacks the variable.
    let cases = [
        ("web.env", "A=1\nV=v1\n".to_owned(), "V=", ["v0", "v1"]),
        ("web.yaml", described("[web.env, placeholder.env]"), "    environment-file", ["v1", "v1"]),
    ];
    for (file, text, rest, [old, new]) in cases {
        let (first, rest) = text.split_at(text.rfind(rest).unwrap());
        let mut writer = std::fs::File::create(host.path(file)).unwrap();
        writer.write_all(first.as_bytes()).unwrap();
        for _ in 0..2 {
            host.instance().signal(Signal::HUP).unwrap();
            host.output("rollout-status other").await;
            host.error("rollout-status web --timeout 300ms").await;
            assert_eq!(host.version("web").await, old, "{file}");
            host.restart(Signal::KILL).await;
        }
        writer.write_all(rest.as_bytes()).unwrap();
        drop(writer);
        host.output("rollout-status web").await;
        assert_eq!(host.version("web").await, new);

        host.write(file, "");
        for _ in 0..2 {
            assert!(host.error("rollout-status web").await.contains("empty"));
            assert_eq!(host.version("web").await, new, "{file}");
            host.restart(Signal::TERM).await;
        }
        host.write(file, text);
    }
    host.write("web.env", "# none\n");
    host.output("rollout-status web").await;
    assert_eq!(host.version("web").await, "unset");
}

#[tokio::test]
async fn a_restart_keeps_the_access_that_a_refused_edit_has_left_and_gives_none_back() {
    let mut host = Host::new().await;
    host.write("users", "ann:{PLAIN}one\n");
    let published = app("v1", json!({"hosts": "web.example", "guards": {"basicAuth": {"file": "users"}}}));
    let guards = &published["guards"];
    for (mistake, statuses) in [
        (json!({"hosts": "web.example", "guards": guards, "colour": "blue"}), [401, 401]),
        (json!({"guards": guards, "colour": "blue"}), [404, 401]),
        (json!({"hosts": "web.example", "gaurds": {"allow": "192.0.2.1"}}), [503, 503]),
    ] {
        host.deploy("web", published.clone()).await;
        host.fail("web", app("v2", mistake.clone())).await;
        for round in 0..3 {
            host.restart(Signal::KILL).await;
            let got = [status_at(&host, "web.example").await, status_at(&host, "web.localhost").await];
            assert_eq!(got, statuses, "{mistake}, round {round}");
            host.write("web.yaml", "");
        }
    }
}
