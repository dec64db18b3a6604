//! The WebSocket connection to another replica.

use futures::FutureExt;
use http_proxy::protocol::websocket::client::{Client, Event};
use std::time::Duration;
use tokio::time::timeout;

/// Knative's timeout for connecting to one address, including the handshake.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);
const WRITE_TIMEOUT: Duration = Duration::from_secs(3);

pub(super) struct Link(Client);

impl Link {
    /// Connects to the first address that accepts the upgrade.
    pub(super) async fn open(addresses: &[String]) -> Result<Link, String> {
        let mut why = "the owner has no address".to_owned();
        for address in addresses {
            match timeout(CONNECT_TIMEOUT, Client::connect(address, super::PATH)).await {
                Ok(Ok(client)) => return Ok(Link(client)),
                Ok(Err(error)) => why = format!("{address}: {error}"),
                Err(_) => why = format!("{address}: no connection within {CONNECT_TIMEOUT:?}"),
            }
        }
        Err(why)
    }

    pub(super) async fn send(&mut self, message: Vec<u8>) -> Result<(), String> {
        self.0.send(message);
        timeout(WRITE_TIMEOUT, self.0.flush()).await.map_err(|_| "write timed out")?
    }

    /// Sends a close frame if that needs no waiting.
    pub(super) fn close(mut self) {
        self.0.close().now_or_never();
    }
}

/// Keeps the connection alive, if there is one, and returns why it was lost. Cancel-safe.
pub(super) async fn keep_alive(link: &mut Option<Link>) -> String {
    let Some(Link(client)) = link else { return std::future::pending().await };
    loop {
        match client.event().await {
            Ok(Event::PingDue) => client.ping(&[]),
            Ok(Event::Flushed | Event::Pong(_)) => {}
            Err(why) => return why,
        }
    }
}
