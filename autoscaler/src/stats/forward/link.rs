//! The WebSocket connection to another replica.

use futures::FutureExt;
use http_proxy::protocol::websocket::client::{Client, Event};
use std::time::Duration;
use tokio::time::timeout;

/// Knative's timeout for connecting to one address, including the handshake.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);
const WRITE_TIMEOUT: Duration = Duration::from_secs(3);

pub(super) struct Link {
    client: Client,
}

impl Link {
    /// Connects to the first address that accepts the upgrade. If none does, returns the last address's error.
    pub(super) async fn open(addresses: &[String]) -> Result<Link, String> {
        let mut last_error = "the owner has no address".to_owned();
        for address in addresses {
            match timeout(CONNECT_TIMEOUT, Client::connect(address, super::PATH)).await {
                Ok(Ok(client)) => return Ok(Link { client }),
                Ok(Err(error)) => last_error = format!("{address}: {error}"),
                Err(_) => last_error = format!("{address}: no connection within {CONNECT_TIMEOUT:?}"),
            }
        }
        Err(last_error)
    }

    pub(super) async fn send(&mut self, message: Vec<u8>) -> Result<(), String> {
        self.client.send(message);
        timeout(WRITE_TIMEOUT, self.client.flush()).await.map_err(|_| "write timed out")?
    }

    /// Closes the connection. A close frame is sent only if it can be written without waiting.
    pub(super) fn close(mut self) {
        self.client.close().now_or_never();
    }
}

/// Sends pings until the connection is lost, and returns the error. Never resolves if there is no connection.
///
/// This function is cancel-safe.
pub(super) async fn keep_alive(link: &mut Option<Link>) -> String {
    let Some(Link { client }) = link else { return std::future::pending().await };
    loop {
        match client.event().await {
            Ok(Event::PingDue) => client.ping(&[]),
            Ok(Event::Flushed | Event::Pong(_)) => {}
            Err(error) => return error,
        }
    }
}
