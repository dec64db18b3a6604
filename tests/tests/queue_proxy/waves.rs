//! Clients that disconnect while queued.

use tests::scenarios::waves::{self, Protocol};

#[tokio::test]
async fn a_closed_connection_leaves_the_queue() {
    waves::run(Protocol::Http1, 50).await.unwrap().assert();
}

#[tokio::test]
async fn a_reset_stream_leaves_the_queue() {
    waves::run(Protocol::Http2, 50).await.unwrap().assert();
}
