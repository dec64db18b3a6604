//! Reads and discards the body of a probe's response. Closing with unread data
//! resets the connection, and the app would log a broken pipe for every probe.

use http_body::Body;
use hyper::body::Incoming;
use std::future::poll_fn;
use std::pin::Pin;

/// The most bytes that are read before the connection is closed anyway.
const BYTES_MAX: usize = 1 << 20;

pub(super) async fn discard_http1(mut body: Incoming) {
    let mut total = 0;
    while total < BYTES_MAX
        && let Some(Ok(frame)) = poll_fn(|cx| Pin::new(&mut body).poll_frame(cx)).await
    {
        total += frame.data_ref().map_or(0, |data| data.len());
    }
}

pub(super) async fn discard_http2(mut body: h2::RecvStream) {
    let mut total = 0;
    while total < BYTES_MAX
        && let Some(Ok(data)) = body.data().await
    {
        total += data.len();
        let _ = body.flow_control().release_capacity(data.len());
    }
}
