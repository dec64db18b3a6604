//! A stalled HTTP/2 client does not block others on the same upstream connection.

use bytes::Bytes;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tests::support::wire::dual::{self, Call, Reply};
use tests::support::wire::h2c::{Client, read, request};
use tests::support::*;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

const MIB: usize = 1 << 20;
/// Answers that one client does not read.
const SLOW: usize = 12;

/// `/large` is 2 MiB, `/some` 1 MiB, all else a few bytes. Counts connections.
async fn app(connections: Arc<AtomicUsize>) -> std::net::SocketAddr {
    let large = Bytes::from(vec![b'x'; 2 * MIB]);
    listen(move |stream| {
        connections.fetch_add(1, Ordering::SeqCst);
        let large = large.clone();
        dual::serve(stream, move |call: Call| {
            let large = large.clone();
            async move {
                match call.path.as_str() {
                    "/large" => Reply::ok(large),
                    "/some" => Reply::ok(large.slice(..MIB)),
                    _ => Reply::ok("ok"),
                }
            }
        })
    })
    .await
}

#[tokio::test]
async fn a_stalled_reader_does_not_block_others_on_the_upstream_connection() {
    for through in [Through::Sidecar, Through::Both] {
        let connections = Arc::new(AtomicUsize::new(0));
        let variables = [("ZEROSCALE_SEND_TIMEOUT", "1h"), ("ZEROSCALE_APP_PROTOCOL", "h2c")];
        let chain = Chain::start(through, app(connections.clone()).await, &variables);
        // A new connection takes only a few streams at a time.
        for _ in 0..40 {
            Client::open(chain.main).await.unwrap().fetch(request("GET", "/")).await.unwrap();
        }
        let before = connections.load(Ordering::SeqCst);
        // One that has all of its connection to itself, and many on another.
        let mut slow = Vec::new();
        for client in [Client::open(chain.main).await.unwrap(), Client::open(chain.main).await.unwrap()] {
            let count = if slow.is_empty() { 1 } else { SLOW };
            for _ in 0..count {
                slow.push((client.begin(request("GET", "/large"), true).await.unwrap().0, client.clone()));
            }
        }
        let mut unread = Vec::new();
        for (response, client) in slow {
            // The head has come: the app is at it. Nothing of the body is read.
            let response = timeout(TIMEOUT, response).await.expect("a head").unwrap();
            assert_eq!(response.status(), 200);
            unread.push((response.into_body(), client));
        }
        // Whatever may be under way on its account is.
        sleep(Duration::from_millis(200)).await;
        let mut quick = JoinSet::new();
        for _ in 0..4 {
            let main = chain.main;
            quick.spawn(async move {
                let client = Client::open(main).await.unwrap();
                for turn in 0..25 {
                    let (path, length) = if turn % 5 == 0 { ("/some", MIB) } else { ("/", 2) };
                    let response = client.fetch(request("GET", path)).await.expect("a whole answer");
                    assert_eq!((response.status, response.body.len()), (200, length), "{through:?}");
                }
            });
        }
        quick.join_all().await;
        assert_eq!(connections.load(Ordering::SeqCst), before, "{through:?}: all share one");
        // Those who begin to read have all of it.
        let mut read_at_last = JoinSet::new();
        for (mut body, client) in unread {
            read_at_last.spawn(async move {
                let mut length = 0;
                while let Some(piece) = body.data().await {
                    let piece = piece.unwrap();
                    body.flow_control().release_capacity(piece.len()).unwrap();
                    length += piece.len();
                }
                assert_eq!(length, 2 * MIB, "{through:?}");
                drop(client);
            });
        }
        timeout(TIMEOUT, read_at_last.join_all()).await.expect("all of it");
        let after = Client::open(chain.main).await.unwrap();
        let (response, _stream) = after.begin(request("GET", "/"), true).await.unwrap();
        assert_eq!(read(response).await.unwrap().body, b"ok");
    }
}
