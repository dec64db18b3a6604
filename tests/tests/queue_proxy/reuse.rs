//! An app that closes idle connections.

use std::time::Duration;
use tests::scenarios::reuse;
use tests::support::wire::h1::Conn;
use tests::support::*;
use tokio::io::AsyncWriteExt;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};

/// The campaign `reuse` at a reduced size.
#[tokio::test]
async fn an_app_that_closes_idle_connections_loses_no_get_and_repeats_nothing() {
    let size = reuse::Size { close_calls: 200, brisk: 200, chains: 8 };
    reuse::run(size).await.unwrap().assert();
}

/// Sends a POST that must open a connection to the app, and returns the app's end of that connection.
async fn post_on_a_new_connection(client: &mut Conn, headers: &str, served: &mut mpsc::Receiver<Conn>) -> Conn {
    let request = format!("POST / HTTP/1.1\r\nhost: shop\r\n{headers}content-length: 5\r\n\r\nhello");
    client.send(request.as_bytes()).await.unwrap();
    assert_eq!(client.response().await.expect("the POST went to an old connection").status, 200);
    served.recv().await.unwrap()
}

/// The test closes the app's connections itself, so a busy host can only make a connection older.
#[tokio::test]
async fn a_post_avoids_a_connection_that_the_app_may_be_about_to_close() {
    // `TE` makes the proxy rewrite the hop-by-hop headers.
    for headers in ["", "te: trailers\r\n"] {
        let (sender, mut served) = mpsc::channel(1);
        let app = listen(move |stream| {
            let sender = sender.clone();
            async move {
                let mut connection = Conn::over(stream);
                if connection.request().await.is_some_and(|(head, _)| head.start.starts_with("POST")) {
                    connection.send(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n").await.unwrap();
                    assert!(sender.send(connection).await.is_ok());
                }
            }
        });
        let sidecar = SidecarProcess::start(app.await, &[]);
        let mut client = Conn::open(sidecar.main).await.unwrap();
        let began = Instant::now();
        let first = post_on_a_new_connection(&mut client, headers, &mut served).await;

        // The sidecar knows no timeout yet.
        sleep(Duration::from_millis(195)).await;
        let second = post_on_a_new_connection(&mut client, headers, &mut served).await;

        // The sidecar has learned the timeout when it closes its own end.
        for mut connection in [second, first] {
            connection.stream.shutdown().await.unwrap();
            assert_eq!(connection.more().await.unwrap(), 0);
        }
        let timeout_at_most = began.elapsed();
        let _third = post_on_a_new_connection(&mut client, headers, &mut served).await;
        sleep(timeout_at_most.mul_f64(0.8)).await;
        post_on_a_new_connection(&mut client, headers, &mut served).await;
    }
}
