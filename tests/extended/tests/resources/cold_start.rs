//! The CPU time of a cold start: the `cold-start` campaign at a reduced size.

use tests::scenarios::local::cold_start::{self, Size};

#[tokio::test]
async fn a_start_costs_little_beside_that_of_a_quick_app() {
    let size = Size { instances: 5, starts: 1 };
    cold_start::run("0-2", size).await.unwrap().assert();
}

#[tokio::test]
async fn a_start_costs_little_beside_that_of_a_slow_app() {
    let size = Size { instances: 5, starts: 1 };
    cold_start::run("300", size).await.unwrap().assert();
}
