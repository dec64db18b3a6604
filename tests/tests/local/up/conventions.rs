//! What users expect of a command line and of a server, because other programs do it.

use super::*;
use crate::support::free_port;
use tests::support::local::instance::run_to_end;

async fn up_with_flags(flags: &str) -> (TestApp, File, Instance) {
    let app = TestApp::new("").unwrap();
    let file = File::with(json!({"apps": {"web": entry(&app.command, json!({}))}}).to_string());
    let instance = file.up(flags).await;
    (app, file, instance)
}

#[tokio::test]
async fn the_metrics_port_serves_the_metrics_and_nothing_else() {
    let address = SocketAddr::from(([127, 0, 0, 1], free_port()));
    let flags = format!("--metrics-listen {}", address.port());
    let (_app, file, instance) = up_with_flags(&flags).await;
    assert!(post(instance.address, "web", "/").await.is_good());
    metrics_with(address, "the service's series", |page| page.contains("zeroscale_service_wakes_total")).await;
    for path in ["/status", "/logs", "/record", "/services/web/sleep"] {
        assert!(get(address, path, "").await.starts_with("HTTP/1.1 404"), "{path}");
    }

    let file = File::with(std::fs::read(&file.path).unwrap());
    let Err(refused) = Instance::up(&flags, &file.path).await else { panic!("the port is taken") };
    assert!(refused.to_string().contains("--metrics-listen: cannot listen"), "{refused}");
}

#[tokio::test]
async fn the_access_log_has_a_flag_and_status_takes_a_socket() {
    let (_app, _file, instance) = up_with_flags("--access-log --compat default").await;
    assert!(post(instance.address, "web", "/logged").await.is_good());
    wait_for("the request is logged", async || instance.output().contains("/logged\"")).await.unwrap();

    // This command has a runtime folder of its own, so it finds the instance only through the flag.
    let socket = instance.admin_socket();
    let ended = run_to_end(&["status", "web", "--admin", socket.to_str().unwrap()]).await.unwrap();
    assert_eq!(ended.code, Some(0), "{}", ended.stderr);
}

#[tokio::test]
async fn a_flag_of_a_neighbouring_command_is_refused_with_the_alternative() {
    for (line, alternative) in [
        ("sleep --kube web", "wake --kube --for 0s"),
        ("restart -n shop --kube web", "kubectl rollout restart"),
        ("logs web --kube", "kubectl logs"),
        ("run --window soon -- app --access-log", "--window"),
    ] {
        let ended = run_to_end(&Vec::from_iter(line.split(' '))).await.unwrap();
        assert!(ended.code == Some(64) && ended.stderr.contains(alternative), "{line}: {}", ended.stderr);
    }
}

#[test]
fn both_names_of_the_default_mode_and_a_needless_kube_are_no_usage_errors() {
    for line in ["explain --mode better none", "explain --compat better none", "rollout-status --kube --timeout 1s web"]
    {
        let output = zeroscale(line.split(' ')).unwrap().env_clear().output().unwrap();
        assert_ne!(output.status.code(), Some(64), "{line}: {output:?}");
    }
}

#[tokio::test]
async fn an_unknown_key_closes_a_running_site_only_if_it_may_be_an_access_check() {
    let harmless = ["access-log", "accessLog", "author", "ALLOWED_HOSTS", "DB_PASSWORD", "block-size"];
    let harmless = harmless.map(|key| (key, "x", true));
    let checks = ["auth", "password", "gaurds", "authorization", "BASIC_AUTH"].map(|key| (key, "x", false));
    let filters = ["ALLOW_FROM", "IP_WHITELIST", "accessible-from"].map(|key| (key, "10.0.0.0/8", false));
    for (key, value, is_served) in harmless.into_iter().chain(checks).chain(filters) {
        let (app, file, instance) = up_with_flags("").await;
        let edited = json!({"apps": {"web": entry(&app.command, json!({key: value}))}});
        std::fs::write(&file.path, edited.to_string()).unwrap();
        assert!(error(&instance, "rollout-status web").await.contains(key));
        wait_for(key, async || post(instance.address, "web", "/").await.is_good() == is_served).await.unwrap();
    }
}
