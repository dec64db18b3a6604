//! `--metric cpu` and `--metric memory`.

use super::support::{until_pods, until_why};
use crate::support::{body, python, run};
use std::time::Duration;
use tests::support::local::Instance;
use tests::support::local::client::Request;
use tokio::task::JoinSet;

/// Each request costs 5.5 ms of CPU time on any machine, because the work of serving it counts too.
const BURN: &str = "
end = time.process_time()
def burn(path):
    global end
    end += 0.0055
    while time.process_time() < end:
        sum(range(2000))
    return 200, 'done'
serve(listen(), burn)";

/// Sends requests at a steady rate, however long they take, while waiting for `until`. Each must succeed.
async fn under_load(instance: &Instance, per_second: u32, until: impl Future<Output = ()>) {
    let mut ticks = tokio::time::interval(Duration::from_secs(1) / per_second);
    let mut requests = JoinSet::new();
    let address = instance.address;
    let load = async {
        loop {
            ticks.tick().await;
            requests.spawn(async move { Request::get("").body(0).send(address).await.unwrap() });
        }
    };
    tokio::select! {
        _ = load => {}
        () = until => {}
    }
    for response in requests.join_all().await {
        assert!(response.is_good() && response.text.ends_with("done"), "{}", response.text);
    }
}

#[tokio::test]
async fn cpu_follows_a_step_up_and_down_from_zero_and_back() {
    // Under a shell, so that the usage is that of a child process.
    let mut command = python(BURN);
    command.splice(0..0, ["sh", "-c", "\"$@\"; exit", "sh"].map(Into::into));
    let instance =
        Instance::start("--name app --metric cpu --target 50 --cpu-request 100m --window 6s --max-scale 10", &command)
            .await
            .unwrap();
    until_pods(&instance, 0).await;
    // The target is 50 millicores per pod, and the steps need about 22, 130 and 22.
    under_load(&instance, 4, until_pods(&instance, 1)).await;
    let step_up = async {
        until_pods(&instance, 3).await;
        until_why(&instance, "cpu").await;
    };
    under_load(&instance, 23, step_up).await;
    under_load(&instance, 4, until_pods(&instance, 1)).await;
    instance.until_zero().await.unwrap();
}

#[tokio::test]
async fn memory_above_its_target_adds_pods() {
    let hold = "
held = []
def hold(path):
    if path != '/':
        held[:] = [b'x' * (int(path[1:]) << 20)]
    return 200, 'done'
serve(listen(), hold)";
    let instance = run("--name app --metric memory --target 80Mi --window 6s --max-scale 10", hold).await;
    body(&instance, "/100").await;
    under_load(&instance, 2, until_pods(&instance, 2)).await;
    instance.until_zero().await.unwrap();
}
