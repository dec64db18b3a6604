//! Edits of the files while requests arrive.

use super::*;
use crate::support::until_logged;
use rustix::process::Signal;
use std::io::Write;

async fn until_in_status(instance: &Instance, text: &str) {
    wait_for(text, async || output(instance, "status --details").await.contains(text)).await.unwrap();
}

#[tokio::test]
async fn good_and_bad_edits_under_load_lose_no_request() {
    let [first, second, deaf, crashing] =
        ["", "--open-after 300", "--open-when /no/such/file", "--exit 3"].map(|options| TestApp::new(options).unwrap());
    let file = File::with(yaml(&[&service("web", &first.command)]));
    let instance = file.up("").await;
    let load = Load::on(instance.address, "web");
    until_served(&first).await;

    let good = service("web", &second.command);
    file.save(yaml(&[&good]));
    until_served(&second).await;
    until_stopped(&instance, &first).await;

    let deadline = json!({"serving.knative.dev/progress-deadline": "1s"});
    file.save(yaml(&[&annotated(service("web", &deaf.command), deadline)]));
    until_logged(&instance, "web-00003 did not become ready").await;
    until_in_status(&instance, "web-00003 did not become ready").await;
    until_stopped(&instance, &deaf).await;
    file.save(yaml(&[&service("web", &crashing.command)]));
    until_in_status(&instance, "web-00004 did not become ready").await;

    file.save(yaml(&[&good]) + "---\nkind: [Service\nmetadata: x\n");
    until_logged(&instance, "invalid YAML").await;
    until_in_status(&instance, "services.yaml:5:").await;
    until_served(&second).await;

    let mut split = good.clone();
    split["spec"]["traffic"] =
        json!([{"revisionName": "web-00001", "percent": 25}, {"latestRevision": true, "percent": 75}]);
    file.save(yaml(&[&split]));
    until_served(&first).await;
    assert!(!output(&instance, "status").await.contains("services.yaml"));
    let responses = load.finish().await;
    let before = [served(&first), served(&second)];
    assert_eq!(before[0] + before[1], responses);
    for _ in 0..20 {
        assert!(post(instance.address, "web", "/").await.is_good());
    }
    assert_eq!([served(&first) - before[0], served(&second) - before[1]], [5, 15]);

    let load = Load::on(instance.address, "web");
    split["spec"]["traffic"] = json!([{"revisionName": "web-00001", "percent": 100}]);
    file.save(yaml(&[&split]));
    until_stopped(&instance, &second).await;
    until_served(&first).await;
    load.finish().await;
}

#[tokio::test]
async fn a_removed_service_serves_its_held_requests_and_then_stops() {
    let gate = tempfile::tempdir().unwrap();
    let open = gate.path().join("open");
    let [stays, goes] = [String::new(), format!("--open-when {}", open.display())].map(|it| TestApp::new(&it).unwrap());
    let kept = service("stays", &stays.command);
    let file = File::with(yaml(&[&kept, &service("goes", &goes.command)]));
    let instance = file.up("").await;
    let load = Load::on(instance.address, "stays");
    until_served(&stays).await;
    let held: JoinSet<_> = (0..5).map(|_| post(instance.address, "goes", "/work/700")).collect();
    instance.until_status("five are held", |status| status.held() == 5).await.unwrap();

    file.save(yaml(&[&kept]));
    until_logged(&instance, "service removed").await;
    // The thread that applies the published routes also serves the status.
    instance.status().await.unwrap();
    assert_eq!(post(instance.address, "goes", "/").await.reason(), Some("no_route"));
    std::fs::write(open, "").unwrap();
    assert!(held.join_all().await.iter().all(Response::is_good));
    until_stopped(&instance, &goes).await;
    instance.until_status("one revision is left", |status| status.revisions.len() == 1).await.unwrap();
    load.finish().await;
}

#[tokio::test]
async fn slow_writes_and_symlinks_are_followed_and_hangup_retries() {
    let file = File::with("");
    let cure = file.folder.path().join("cure");
    let options = ["".into(), "".into(), "".into(), format!("--exit 3 --exit-unless {}", cure.display())];
    let apps = options.map(|options: String| TestApp::new(&options).unwrap());
    let other = service("other", &apps[0].command);
    let [one, two, three, four] = apps.each_ref().map(|app| yaml(&[&other, &service("web", &app.command)]));
    let (target, next) = (File::with(one), File::with(three));
    let link = |target: &File| {
        std::os::unix::fs::symlink(&target.path, file.folder.path().join("link")).unwrap();
        std::fs::rename(file.folder.path().join("link"), &file.path).unwrap();
    };
    link(&target);
    let instance = file.up("").await;
    let load = Load::on(instance.address, "web");
    until_served(&apps[0]).await;

    let mut writing = std::fs::File::create(&target.path).unwrap();
    // The first half is valid, and lacks the service that has the load.
    let (start, rest) = two.split_at(yaml(&[&other]).len());
    writing.write_all(start.as_bytes()).unwrap();
    std::thread::sleep(std::time::Duration::from_millis(400));
    writing.write_all(rest.as_bytes()).unwrap();
    drop(writing);
    until_served(&apps[1]).await;

    link(&next);
    until_served(&apps[2]).await;
    next.save(four);
    until_logged(&instance, "did not become ready").await;
    instance.until_status("the failed revision is gone", |status| status.revisions.len() == 2).await.unwrap();
    std::fs::write(cure, "").unwrap();
    instance.signal(Signal::HUP).unwrap();
    until_served(&apps[3]).await;
    load.finish().await;
}

#[tokio::test]
async fn an_earlier_revision_can_be_named_after_a_restart_but_not_changed() {
    let [old, new] = [(); 2].map(|()| TestApp::new("").unwrap());
    let named = |name: &str, app: &TestApp| {
        let mut service = service("web", &app.command);
        service["spec"]["template"]["metadata"]["name"] = name.into();
        service["spec"]["traffic"] =
            json!([{"revisionName": "web-v1", "percent": 100}, {"latestRevision": true, "tag": "next"}]);
        yaml(&[&service])
    };
    let file = File::with(named("web-v1", &old));
    let flags = format!("--state-dir {}", file.folder.path().join("state").display());
    let instance = file.up(&flags).await;
    file.save(named("web-v1", &new));
    until_logged(&instance, "spec.template.metadata.name: web-v1 runs another template").await;
    instance.signal(Signal::TERM).unwrap();
    assert_eq!(instance.ended().await.unwrap().code, Some(0));

    file.save(named("web-v2", &new));
    let instance = file.up(&flags).await;
    assert!(post(instance.address, "web", "/").await.is_good());
    assert_eq!([served(&old), served(&new)], [1, 0]);
    assert!(post(instance.address, "next-web", "/").await.is_good());
    assert_eq!([served(&old), served(&new)], [1, 1]);
}

#[tokio::test]
async fn a_mistake_takes_no_address_away_that_the_file_still_names() {
    let app = TestApp::new("").unwrap();
    let port = crate::support::free_port();
    let command = entry(&app.command, json!({}))["command"].clone();
    let valid = format!("apps:\n  shop:\n    command: {command}\n    hosts: shop.example\n    port: {port}\n");
    let file = File::with(&valid);
    let instance = file.up("").await;
    let is_served = async |host, address| Request::get("").send_to(host, address).await.is_ok_and(|it| it.is_good());
    let refuse = async |edit: &str| {
        file.save(edit);
        error(&instance, "rollout-status shop").await;
        let own_port = SocketAddr::new(instance.address.ip(), port);
        (is_served("shop.example", instance.address).await, is_served("other.example", own_port).await)
    };
    for (right, wrong) in [
        ("hosts:", "host:"),
        ("shop.example", "shop.example; www.shop.example"),
        ("shop.example", "https://shop.example/"),
        ("hosts: shop.example", "host: ['#', shop.example]"),
        ("    hosts:", "  hosts:"),
        ("    port:", "port:"),
        ("port:", "ports:"),
        ("command:", "comand:"),
    ] {
        assert_eq!(refuse(&valid.replace(right, wrong)).await, (true, true), "{wrong}");
    }
    file.save(valid.replace("hosts: shop.example", "sleep-after: soon # shop.example"));
    wait_for("the host is withdrawn", async || !is_served("shop.example", instance.address).await).await.unwrap();
}
