//! Reads stats from one upgraded connection, and closes it with the appropriate code.

use super::metered::MeteredReader;
use super::{Shared, Sinks, Slot};
use crate::stats::grpc::refused;
use crate::stats::rate::Rate;
use bytes::Bytes;
use futures::{SinkExt, StreamExt};
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use model::compat::Compat;
use model::moment::Moment;
use model::revision::RevisionId;
use model::stat::{Stat, StatBatch};
use proto::stats::WireStatMessages;
use runtime::clock;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::Join;
use tokio::net::TcpStream;
use tokio::net::tcp::OwnedWriteHalf;
use tokio::time::{sleep, timeout, timeout_at};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::error::ProtocolError;
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;
use tokio_tungstenite::tungstenite::protocol::{CloseFrame, Role, WebSocketConfig};
use tokio_tungstenite::tungstenite::{Error, Message};

const READ_BUFFER_BYTES: usize = 1 << 10;
/// Header and mask of a client's control frame.
const CONTROL_HEADER_BYTES: usize = 6;
/// Timeout for writing a pong or a close frame.
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout for the client's reply to our close frame.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);
/// Polling interval while the stats queue is full.
const FULL_PAUSE: Duration = Duration::from_millis(10);
/// Knative's close frame at shutdown.
const RESTARTING: End = End::Close(CloseCode::Restart, "Restarting");

type Transport = Join<MeteredReader, OwnedWriteHalf>;
type Socket<'a> = WebSocketStream<&'a mut Transport>;

struct Connection<'a> {
    shared: &'a Shared,
    rate: Rate,
    /// Whether the sender is another of our replicas.
    forwarded: bool,
}

enum End {
    /// There is nothing left to send.
    Disconnected,
    /// We send this close frame.
    Close(CloseCode, &'static str),
}

pub(super) async fn serve(upgrade: OnUpgrade, forwarded: bool, slot: Arc<Slot>) {
    let Ok(upgraded) = upgrade.await else { return };
    let Ok(parts) = upgraded.downcast::<TokioIo<TcpStream>>() else { return };
    let shared = &slot.0;
    let (read, write) = parts.io.into_inner().into_split();
    let transport = tokio::io::join(MeteredReader::new(read, parts.read_buf, shared.clone()), write);
    let connection = Connection { shared, rate: Rate::new(shared.settings.limits.rate), forwarded };
    tokio::select! {
        () = connection.run(transport) => {}
        () = shared.shutdown.stopping() => {}
    }
}

impl Connection<'_> {
    async fn run(&self, mut transport: Transport) {
        let end = loop {
            let result = self.receive(self.socket(&mut transport).await).await;
            transport.reader_mut().release_all();
            if let Err(end) = result {
                break end;
            }
        };
        let End::Close(code, reason) = end else { return };
        let frame = CloseFrame { code, reason: reason.into() };
        let sent = timeout(WRITE_TIMEOUT, self.socket(&mut transport).await.close(Some(frame))).await;
        if matches!(sent, Ok(Ok(()))) {
            let _ = timeout(CLOSE_TIMEOUT, transport.reader_mut().discard_until_close()).await;
        }
    }

    /// A codec for one message. tungstenite never shrinks its buffer, so a long-lived one would
    /// keep the memory of its largest message outside the budget.
    async fn socket<'t>(&self, transport: &'t mut Transport) -> Socket<'t> {
        let limit = Some(self.shared.settings.limits.message_bytes);
        // The frame limit also applies to control frames, which may always have 125 bytes.
        let config = WebSocketConfig::default()
            .read_buffer_size(READ_BUFFER_BYTES)
            .max_message_size(limit)
            .max_frame_size(limit.max(Some(125)));
        WebSocketStream::from_raw_socket(transport, Role::Server, Some(config)).await
    }

    /// Handles the next data message and the control frames before it.
    async fn receive(&self, mut socket: Socket<'_>) -> Result<(), End> {
        loop {
            match self.read(&mut socket).await? {
                Ok(Message::Binary(message)) => return self.deliver(&message).await,
                Ok(Message::Ping(payload) | Message::Pong(payload)) => {
                    socket.get_mut().reader_mut().release(CONTROL_HEADER_BYTES + payload.len());
                    flush_reply(&mut socket).await?;
                }
                Ok(Message::Close(_)) => return flush_reply(&mut socket).await.and(Err(End::Disconnected)),
                Ok(Message::Text(_) | Message::Frame(_)) => break,
                // Text is ignored even if it is not UTF-8.
                Err(Error::Utf8(_)) if socket.get_ref().reader().frames.at_boundary() => break,
                Err(error) => return Err(reject(&error)),
            }
        }
        refused("text");
        tracing::debug!("ignoring a non-binary message");
        Ok(())
    }

    /// Reads until shutdown or the idle timeout, which any received byte restarts.
    async fn read(&self, socket: &mut Socket<'_>) -> Result<Result<Message, Error>, End> {
        loop {
            let last_read = socket.get_ref().reader().last_read;
            let read = tokio::select! {
                read = timeout_at(last_read + self.shared.settings.limits.silence, socket.next()) => read,
                () = self.shared.shutdown.draining() => return Err(RESTARTING),
            };
            if let Ok(read) = read {
                return read.ok_or(End::Disconnected);
            }
            if socket.get_ref().reader().last_read == last_read {
                refused("silence");
                return Err(End::Close(CloseCode::Away, "idle timeout"));
            }
        }
    }

    /// Passes a message to the scaler. Waiting for the rate limit or the queue applies
    /// backpressure, because nothing is read meanwhile.
    async fn deliver(&self, message: &Bytes) -> Result<(), End> {
        let shared = self.shared;
        while !self.rate.take() {
            refused("rate");
            self.pause(self.rate.wait().max(Duration::from_millis(1))).await?;
        }
        let limits = shared.settings.limits;
        let messages: WireStatMessages = match proto::decode(message, limits.message_bytes) {
            Ok(messages) => messages,
            Err(error) => {
                refused("malformed");
                tracing::debug!(%error, "ignoring a malformed message");
                return Ok(());
            }
        };
        shared.messages.increment(1);
        let Sinks { direct, forwarded } = &shared.sinks;
        let sink = if self.forwarded { forwarded } else { direct };
        for (at, stats) in by_time(messages, clock::now(), shared.settings.compat) {
            while !sink.has_room() {
                self.pause(FULL_PAUSE).await?;
            }
            sink.send(StatBatch { at, stats, poke: false });
        }
        Ok(())
    }

    async fn pause(&self, span: Duration) -> Result<(), End> {
        tokio::select! {
            () = sleep(span) => Ok(()),
            () = self.shared.shutdown.draining() => Err(RESTARTING),
        }
    }
}

/// Writes the pong or close frame that tungstenite has queued.
async fn flush_reply(socket: &mut Socket<'_>) -> Result<(), End> {
    timeout(WRITE_TIMEOUT, socket.flush()).await.ok().and_then(Result::ok).ok_or(End::Disconnected)
}

/// Counts a read error and chooses its close frame.
fn reject(error: &Error) -> End {
    let (bound, code, reason) = match error {
        Error::Io(error) if error.kind() == io::ErrorKind::QuotaExceeded => {
            ("bytes", CloseCode::Again, "receive buffers are full")
        }
        Error::Io(_) | Error::Protocol(ProtocolError::ResetWithoutClosingHandshake) => return End::Disconnected,
        Error::Capacity(_) => ("message-bytes", CloseCode::Size, ""),
        _ => ("protocol", CloseCode::Protocol, ""),
    };
    refused(bound);
    tracing::warn!(%error, bound, "closing a stat connection");
    End::Close(code, reason)
}

/// Groups stats by timestamp. A missing one means now. So does a future one in the default mode,
/// because it would make the window ignore all stats until that time.
fn by_time(
    messages: WireStatMessages,
    now: Moment,
    compat: Compat,
) -> impl Iterator<Item = (Moment, Vec<(RevisionId, Stat)>)> {
    let mut batches: BTreeMap<Moment, Vec<_>> = BTreeMap::new();
    for message in messages.messages {
        let Some(stat) = &message.stat else { continue };
        let taken = if stat.timestamp == 0 { stat.at(now) } else { clock::from_wall(stat.at(now)) };
        let at = match compat {
            Compat::Strict => taken,
            Compat::Better => taken.min(now.truncated_to_second()),
        };
        batches.entry(at).or_default().push((message.revision(), stat.observed()));
    }
    batches.into_iter()
}
