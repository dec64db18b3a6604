//! A send-only WebSocket client with keep-alive, for Knative's stat link. Activators report
//! through it, and autoscaler replicas forward through it.

use bytes::Bytes;
use futures::{FutureExt, SinkExt, StreamExt};
use std::collections::VecDeque;
use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::time::{Instant, Interval, MissedTickBehavior, Sleep, interval_at, sleep};
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;
use tokio_tungstenite::tungstenite::protocol::{CloseFrame, WebSocketConfig};
use tokio_tungstenite::tungstenite::{Error, Message};
use tokio_tungstenite::{WebSocketStream, client_async_with_config};

/// The connection counts as lost after this long without a pong.
const PONG_TIMEOUT: Duration = Duration::from_secs(10);
const PING_INTERVAL: Duration = PONG_TIMEOUT.checked_div(3).expect("the divisor is not zero");
const READ_BUFFER_BYTES: usize = 4 << 10;
/// Largest message from the server. A stat server sends none, and any that arrive are discarded.
const MESSAGE_BYTES_MAX: usize = 1 << 20;
/// Bound on unsent bytes, including pongs for a server that pings but does not read.
const WRITE_BUFFER_BYTES_MAX: usize = 64 << 20;

pub enum Event {
    /// Everything queued has been written to the socket.
    Flushed,
    /// The caller must [`Client::ping`] to keep the connection alive.
    PingDue,
    /// The server has read everything up to the ping with this payload.
    Pong(Bytes),
}

/// One connection. It makes progress only while one of its methods is awaited.
pub struct Client {
    socket: WebSocketStream<TcpStream>,
    queue: VecDeque<Message>,
    flushed: bool,
    pings: Interval,
    pong_deadline: Pin<Box<Sleep>>,
}

impl Client {
    /// Connects to `host:port`. The caller applies the timeout.
    pub async fn connect(address: &str, path: &str) -> Result<Client, String> {
        let stream = runtime::net::dns::connect(address).await.map_err(|error| error.to_string())?;
        let _ = stream.set_nodelay(true);
        runtime::net::keepalive::on_upstream(&stream);
        let config = WebSocketConfig::default()
            .read_buffer_size(READ_BUFFER_BYTES)
            .max_frame_size(Some(MESSAGE_BYTES_MAX))
            .max_message_size(Some(MESSAGE_BYTES_MAX))
            .max_write_buffer_size(WRITE_BUFFER_BYTES_MAX);
        let handshake = client_async_with_config(format!("ws://{address}{path}"), stream, Some(config));
        let (socket, _) = handshake.await.map_err(|error| format!("WebSocket handshake failed: {error}"))?;
        let mut pings = interval_at(Instant::now() + PING_INTERVAL, PING_INTERVAL);
        pings.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Ok(Client {
            socket,
            queue: VecDeque::new(),
            flushed: true,
            pings,
            pong_deadline: Box::pin(sleep(PONG_TIMEOUT)),
        })
    }

    /// Queues a binary message. Callers bound the queue by waiting for a flush before adding more.
    pub fn send(&mut self, message: Vec<u8>) {
        self.push(Message::binary(message));
    }

    pub fn ping(&mut self, payload: &[u8]) {
        self.push(Message::Ping(Bytes::copy_from_slice(payload)));
    }

    /// Whether everything queued has been written.
    pub fn is_flushed(&self) -> bool {
        self.flushed
    }

    /// Writes everything queued.
    pub async fn flush(&mut self) -> Result<(), String> {
        poll_fn(|cx| self.poll_flush(cx)).await.map_err(|error| error.to_string())
    }

    /// Writes and reads until the next event. Cancel-safe.
    pub async fn event(&mut self) -> Result<Event, String> {
        poll_fn(|cx| self.poll_event(cx)).await
    }

    /// Sends "going away" and waits for the server to close. The caller applies the timeout.
    pub async fn close(&mut self) {
        self.push(close_message(CloseCode::Away));
        if self.flush().await.is_ok() {
            while self.socket.next().await.is_some() {}
        }
    }

    fn push(&mut self, message: Message) {
        self.queue.push_back(message);
        self.flushed = false;
    }

    fn poll_flush(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Error>> {
        loop {
            ready!(self.socket.poll_ready_unpin(cx))?;
            let Some(message) = self.queue.pop_front() else { break };
            self.socket.start_send_unpin(message)?;
        }
        self.socket.poll_flush_unpin(cx).map_ok(|()| self.flushed = true)
    }

    fn poll_event(&mut self, cx: &mut Context<'_>) -> Poll<Result<Event, String>> {
        if !self.flushed && self.poll_flush(cx).map_err(|error| error.to_string())?.is_ready() {
            return Poll::Ready(Ok(Event::Flushed));
        }
        while let Poll::Ready(received) = self.socket.poll_next_unpin(cx) {
            let error = match received {
                Some(Ok(Message::Pong(payload))) => {
                    self.pong_deadline.as_mut().reset(Instant::now() + PONG_TIMEOUT);
                    return Poll::Ready(Ok(Event::Pong(payload)));
                }
                Some(Ok(Message::Close(Some(frame)))) => format!("closed by the server: {frame}"),
                Some(Ok(Message::Close(None))) | None => "closed by the server".to_owned(),
                Some(Ok(_)) => continue,
                Some(Err(error)) => {
                    self.socket.feed(close_message(CloseCode::Protocol)).now_or_never();
                    error.to_string()
                }
            };
            // Send our close frame only if that needs no waiting.
            self.socket.flush().now_or_never();
            return Poll::Ready(Err(error));
        }
        if self.pings.poll_tick(cx).is_ready() {
            return Poll::Ready(Ok(Event::PingDue));
        }
        self.pong_deadline.poll_unpin(cx).map(|()| Err(format!("no pong within {PONG_TIMEOUT:?}")))
    }
}

fn close_message(code: CloseCode) -> Message {
    Message::Close(Some(CloseFrame { code, reason: "".into() }))
}
