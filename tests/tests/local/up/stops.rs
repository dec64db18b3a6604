//! An app gets its stop signal and its time, however its service or Zeroscale ends.

use super::stateful::*;
use super::*;
use crate::support::until_logged;
use rustix::process::Signal;
use tests::support::local::instance::{kill, run_to_end};

/// An app that saves once the file `saved` exists.
fn saving(mut keys: Value) -> Value {
    keys["environment"] = json!({"SAVED": "saved"});
    entry(&app_command(), keys)
}

fn services(instance: &Instance, file: &str) -> Vec<String> {
    noted(instance, file).iter().map(|line| line.split(' ').next().unwrap().to_owned()).collect()
}

/// `web` needs `cache`, which needs `db`.
async fn chain(idle_time: &str) -> (File, Instance) {
    let needed = |needs: &[&str]| entry(&app_command(), json!({"worker": true, "needs": needs}));
    let web = saving(json!({"needs": ["cache"], "sleep-after": idle_time}));
    let (file, instance) = up_with(json!({"web": web, "cache": needed(&["db"]), "db": needed(&[])})).await;
    pid(&instance, "web").await;
    until("all run", || noted(&instance, "starts").len() == 3).await;
    (file, instance)
}

async fn assert_stops_in_order(instance: &Instance) {
    assert_eq!(services(instance, "terms"), ["web"]);
    create(instance, "saved");
    until("all have saved", || noted(instance, "saves").len() == 3).await;
    assert_eq!(services(instance, "saves"), ["web", "cache", "db"]);
}

#[tokio::test]
async fn at_a_sleep_an_app_takes_as_long_as_it_needs_and_its_dependencies_stop_after_it() {
    let clock = async {
        let (_file, instance) =
            up_with(json!({"web": saving(json!({"sleep-after": "1s", "stop-timeout": "13s"}))})).await;
        pid(&instance, "web").await;
        until_logged(&instance, "it still ran 13s after SIGTERM").await;
    };
    let (_file, instance) = chain("1s").await;
    until("it saves", || !noted(&instance, "terms").is_empty()).await;
    clock.await;
    assert_stops_in_order(&instance).await;
}

#[tokio::test]
async fn after_a_kill_of_zeroscale_the_apps_save_in_order_and_the_next_instance_waits_for_them() {
    let (file, instance) = chain("1h").await;
    instance.signal(Signal::KILL).unwrap();
    until("it saves", || !noted(&instance, "terms").is_empty()).await;

    let mut up = zeroscale(["up", "--listen=0", "--state-dir=state", "services.yaml"]).unwrap();
    let next = Process::spawn(up.current_dir(file.folder.path()).env("XDG_RUNTIME_DIR", file.folder.path()));
    next.logged("waiting for the apps of the previous instance").await;
    assert_stops_in_order(&instance).await;
    next.logged("listening on").await;
    next.terminate();
    assert_eq!(next.exit_code().await, 0);
}

#[tokio::test]
async fn after_a_kill_of_the_reaper_an_app_gets_its_stop_signal() {
    let (_file, instance) =
        up_with(json!({"web": entry(&app_command(), json!({"environment": {"LOCK": "data"}}))})).await;
    let first = pid(&instance, "web").await;
    kill(instance.reaper().unwrap(), Signal::KILL).unwrap();
    until_logged(&instance, "reaper started").await;
    assert_eq!(noted(&instance, "saves"), [format!("web {first}")]);
    assert_ne!(pid(&instance, "web").await, first);
    assert_eq!(noted(&instance, "clashes"), [""; 0]);
}

#[tokio::test]
async fn a_second_instance_on_the_same_file_exits_however_it_names_it() {
    let (file, instance) = up_with(json!({"web": entry(&app_command(), json!({}))})).await;
    let elsewhere = tempfile::tempdir().unwrap();
    let link = elsewhere.path().join("link");
    std::os::unix::fs::symlink(file.folder.path(), &link).unwrap();
    file.save(std::fs::read(&file.path).unwrap());
    for path in [file.path.clone(), link.join("services.yaml")] {
        let ended = run_to_end(&["up", "--listen=0", path.to_str().unwrap()]).await.unwrap();
        assert!(
            ended.code == Some(1) && ended.stderr.contains("another zeroscale runs these apps"),
            "{}",
            ended.stderr
        );
    }
    pid(&instance, "web").await;
}
