//! Memory per held request and the wake signal: the `held` and `wake-signal` campaigns at a
//! reduced size.

use tests::scenarios::held::{self, Protocol, Size};
use tests::scenarios::wake_signal;

/// The limits of the full size.
fn size(protocol: Protocol, top: usize, kib: u64) -> Size {
    Size { protocol, low: 300, top, bytes_max: kib * 1024 }
}

#[tokio::test]
async fn a_held_http1_request_costs_little_and_gets_its_response() {
    held::run(size(Protocol::Http1, 1500, 6)).await.unwrap().assert();
}

#[tokio::test]
async fn a_held_http2_request_costs_little_and_gets_its_response() {
    held::run(size(Protocol::Http2, 10_000, 4)).await.unwrap().assert();
}

#[test]
fn the_poke_for_a_first_request_leaves_immediately() {
    wake_signal::run(300).unwrap().assert();
}
