//! Cold-start overhead: the `cold-start` campaign at a reduced size.

use tests::scenarios::local::cold_start::{self, Size};
use tests::support::cpu;

/// Busy machines are slow: ten times the figures.
const SLACK: u32 = 10;

#[tokio::test]
async fn a_start_costs_little_beside_that_of_a_quick_app() {
    let _cpu = cpu::reserve();
    let size = Size { instances: 5, starts: 1, slack: SLACK };
    cold_start::run("0-2", size).await.unwrap().assert();
}

#[tokio::test]
async fn a_start_costs_little_beside_that_of_a_slow_app() {
    let _cpu = cpu::reserve();
    let size = Size { instances: 5, starts: 1, slack: SLACK };
    cold_start::run("300", size).await.unwrap().assert();
}
