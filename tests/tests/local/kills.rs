//! SIGKILL of apps, the reaper and `zeroscale`: the `kills` campaign at a reduced size.

use std::time::Duration;
use tests::scenarios::local::crashes::{self, Size};
use tests::scenarios::local::kills;
use tests::scenarios::local::orphans::{self, End};
use tests::support::cpu;

/// Busy machines are slow: ten times the figures.
const SLACK: u32 = 10;

#[tokio::test]
async fn a_killed_app_fails_its_requests_in_flight_and_no_held_one() {
    let _cpu = cpu::reserve();
    kills::app(2, 10, SLACK).await.unwrap().assert();
}

#[tokio::test]
async fn apps_killed_under_load_fail_only_their_requests_in_flight() {
    let _cpu = cpu::reserve();
    for pods in [3, 1] {
        let size = Size { pods, rate: 200, time: Duration::from_secs(6), kills: 3, slack: SLACK };
        crashes::run(size).await.unwrap().assert();
    }
}

#[tokio::test]
async fn a_killed_zeroscale_leaves_no_process_and_no_port_behind() {
    kills::zeroscale(SLACK).await.unwrap().assert();
}

#[tokio::test]
async fn a_killed_reaper_takes_its_processes_with_it_and_is_replaced() {
    kills::reaper(SLACK).await.unwrap().assert();
}

#[tokio::test]
async fn long_requests_finish_while_their_pods_are_scaled_down() {
    kills::long_requests(Duration::from_secs(12), SLACK).await.unwrap().assert();
}

#[tokio::test]
async fn a_daemon_of_an_app_is_gone_when_its_pod_is() {
    orphans::run(End::ScaleDown, SLACK).await.unwrap().assert();
}

#[tokio::test]
async fn a_daemon_of_an_app_is_gone_when_zeroscale_has_ended() {
    orphans::run(End::Term, SLACK).await.unwrap().assert();
}

#[tokio::test]
async fn a_daemon_of_an_app_is_gone_after_a_kill_of_zeroscale() {
    orphans::run(End::Kill, SLACK).await.unwrap().assert();
}
