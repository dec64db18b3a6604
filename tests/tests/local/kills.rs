//! SIGKILL of apps, the reaper and `zeroscale`: the `kills` campaign at a reduced size.

use std::time::Duration;
use tests::scenarios::local::crashes::{self, Size};
use tests::scenarios::local::kills;
use tests::scenarios::local::orphans::{self, End};

#[tokio::test]
async fn a_killed_app_fails_its_requests_in_flight_and_no_held_one() {
    kills::app(2, 10).await.unwrap().assert();
}

#[tokio::test]
async fn apps_killed_under_load_fail_only_their_requests_in_flight() {
    for pods in [3, 1] {
        let size = Size { pods, rate: 200, time: Duration::from_secs(6), kills: 3 };
        crashes::run(size).await.unwrap().assert();
    }
}

#[tokio::test]
async fn a_killed_zeroscale_leaves_no_process_and_no_port_behind() {
    kills::zeroscale().await.unwrap().assert();
}

#[tokio::test]
async fn a_killed_reaper_takes_its_processes_with_it_and_is_replaced() {
    kills::reaper().await.unwrap().assert();
}

#[tokio::test]
async fn long_requests_finish_while_their_pods_are_scaled_down() {
    kills::long_requests(Duration::from_secs(4)).await.unwrap().assert();
}

#[tokio::test]
async fn a_daemon_of_an_app_is_gone_when_its_pod_is() {
    orphans::run(End::ScaleDown).await.unwrap().assert();
}

#[tokio::test]
async fn a_daemon_of_an_app_is_gone_when_zeroscale_has_ended() {
    orphans::run(End::Term).await.unwrap().assert();
}

#[tokio::test]
async fn a_daemon_of_an_app_is_gone_after_a_kill_of_zeroscale() {
    orphans::run(End::Kill).await.unwrap().assert();
}
