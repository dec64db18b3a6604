//! Clients that disconnect while queued.

use tests::scenarios::waves::{self, Speaks};
use tests::support::cpu;

#[tokio::test]
async fn who_closes_the_connection_leaves_the_queue() {
    let _cpu = cpu::reserve();
    waves::run(Speaks::Http1, 50).await.unwrap().assert();
}

#[tokio::test]
async fn who_resets_the_stream_leaves_the_queue() {
    let _cpu = cpu::reserve();
    waves::run(Speaks::Http2, 50).await.unwrap().assert();
}
