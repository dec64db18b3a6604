//! Memory, wake-ups and CPU time at the start of the sidecar's test build. `campaign cost` measures the shipped build.

use std::time::Duration;
use tests::scenarios::cost::{self, Limits, SHIPPED};

/// A build for tests is several times as large, and maps that into memory. It is not optimised either.
const HERE: Limits = Limits { resident: 16 << 20, start_cpu: Duration::from_millis(100), ..SHIPPED };

#[tokio::test]
async fn memory_follows_the_connections() {
    cost::memory(HERE, 500).await.unwrap().assert();
}

#[tokio::test]
async fn an_idle_sidecar_wakes_once_a_second() {
    cost::wake_ups(HERE, Duration::from_secs(8)).await.unwrap().assert();
}

#[tokio::test]
async fn the_sidecar_starts_with_little_cpu_time() {
    cost::start(HERE, 9).await.unwrap().assert();
}
