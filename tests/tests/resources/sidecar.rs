//! Memory, wake-ups and startup time of the sidecar's test build. `campaign cost` measures the shipped build.

use std::time::Duration;
use tests::scenarios::cost::{self, Limits, SHIPPED};
use tests::support::cpu;

/// A build for tests is several times as large, and maps that into memory; and
/// the machine may be busy with anything.
const HERE: Limits = Limits { resident: 16 << 20, start: Duration::from_millis(100), ..SHIPPED };

#[tokio::test]
async fn memory_follows_the_connections() {
    let _cpu = cpu::reserve();
    cost::memory(HERE, 500).await.unwrap().assert();
}

#[tokio::test]
async fn an_idle_sidecar_wakes_once_a_second() {
    let _cpu = cpu::reserve();
    cost::wake_ups(HERE, Duration::from_secs(8)).await.unwrap().assert();
}

#[tokio::test]
async fn the_sidecar_starts_quickly() {
    let _cpu = cpu::reserve();
    cost::start(HERE, 9).await.unwrap().assert();
}
