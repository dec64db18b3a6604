//! The `idle` and `burst-memory` campaigns at a reduced size.

use std::time::Duration;
use tests::scenarios::local::burst_memory::{self, Kind};
use tests::scenarios::local::idle;

#[tokio::test]
#[ignore = "waits for several saves"]
async fn nothing_is_written_while_used_services_sleep() {
    idle::run(idle::Size { services: 3, time: Duration::from_secs(35) }).await.unwrap().assert();
}

#[tokio::test]
#[ignore = "floods a core"]
async fn the_memory_of_a_burst_is_given_back() {
    for kind in [Kind::Uploads, Kind::WebSockets] {
        burst_memory::run(kind, 2000).await.unwrap().assert();
    }
}
