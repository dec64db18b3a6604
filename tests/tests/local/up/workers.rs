//! Workers and triggers in the files of `up`.

use super::*;
use crate::support::{free_port, installed};
use std::process::Command;

#[tokio::test]
#[ignore = "needs Redis"]
async fn one_file_holds_a_redis_that_stays_up_and_its_worker() {
    if !installed(&["redis-server", "--version"]) {
        return;
    }
    let port = free_port().to_string();
    let redis = |line: &str| {
        let output = Command::new("redis-cli")
            .args(["-p", &port, "--no-auth-warning", "-a", "s3cret"])
            .args(line.split(' '))
            .output();
        String::from_utf8(output.unwrap().stdout).unwrap().trim().to_owned()
    };
    let worker = |name, script: &str| {
        annotated(service(name, &["sh", "-c", script].map(OsString::from)), json!({"zeroscale.dev/worker": true}))
    };
    let server = |databases| {
        worker(
            "redis",
            &format!(
                "exec redis-server --bind 127.0.0.1 --port {port} --requirepass s3cret --save '' --databases {databases}"
            ),
        )
    };
    let mailer = worker("mailer", &format!("exec redis-cli -p {port} -a s3cret -r -1 blmove jobs done left right 0"));
    let mailer = with_container(mailer, json!({"env": [{"name": "QUEUE", "value": format!("127.0.0.1:{port}")}]}));
    let object = |list: &str| {
        let metadata = json!({"addressFromEnv": "QUEUE", "listName": list});
        let trigger = json!({"type": "redis", "metadata": metadata, "authenticationRef": {"name": "redis"}});
        let spec = json!({"scaleTargetRef": {"name": "mailer"}, "pollingInterval": 1, "cooldownPeriod": 1, "triggers": [trigger]});
        json!({"apiVersion": "keda.sh/v1alpha1", "kind": "ScaledObject", "metadata": {"name": "jobs"}, "spec": spec})
    };
    let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "redis"}, "stringData": {"password": "s3cret"}});
    let file = File::with(yaml(&[&object("other"), &server(1), &mailer, &secret]));
    let instance = file.up("--sleep-after 1s").await;
    wait_for("Redis", async || redis("rpush jobs 1 2") == "2").await.unwrap();
    until_status_has(&instance, "redis inactive").await;
    assert_eq!((redis("llen done").as_str(), post(instance.address, "mailer", "/").await.status), ("0", 404));

    file.save(yaml(&[&object("jobs"), &server(1), &mailer, &secret]));
    wait_for("the jobs are done", async || redis("llen done") == "2").await.unwrap();
    wait_for("only Redis runs", async || instance.status().await.unwrap().pods("ready") == 1).await.unwrap();

    file.save(yaml(&[&object("jobs"), &server(2), &mailer, &secret]));
    wait_for("the new Redis", async || redis("select 1") == "OK").await.unwrap();
    let log = instance.output();
    assert!(
        !log.contains("Address already in use") && !log.contains("skipping") && !log.contains("mailer-00002"),
        "{log}"
    );
}
