//! Reads stats from one upgraded connection, and closes it with the appropriate code.

use super::metered::MeteredReader;
use super::{Shared, Sinks, Slot};
use crate::metrics::count_refusal;
use crate::stats::rate::RateLimiter;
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
use runtime::telemetry::stats::Report;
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
/// The size of the header and the mask of a client's control frame.
const CONTROL_HEADER_BYTES: usize = 6;
/// The largest payload that the protocol allows in a control frame.
const CONTROL_PAYLOAD_BYTES_MAX: usize = 125;
/// Timeout for writing a pong or a close frame.
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout for the client's reply to our close frame.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);
/// Polling interval while the stats queue is full.
const BACKPRESSURE_PAUSE: Duration = Duration::from_millis(10);
/// Knative's close frame at shutdown.
const RESTARTING: End = End::Close(CloseCode::Restart, "Restarting");

type Transport = Join<MeteredReader, OwnedWriteHalf>;
type Socket<'a> = WebSocketStream<&'a mut Transport>;

struct Connection<'a> {
    shared: &'a Shared,
    rate: RateLimiter,
    /// Whether the sender is another of our replicas.
    is_from_replica: bool,
}

/// How a connection ends.
enum End {
    /// The client has closed the connection or cannot be reached, so no close frame is sent.
    Disconnected,
    /// The server sends a close frame with this code and reason.
    Close(CloseCode, &'static str),
}

/// Completes the upgrade, and reads stats until the connection ends or the shutdown stops it.
pub(super) async fn serve(upgrade: OnUpgrade, is_from_replica: bool, slot: Arc<Slot>) {
    let Ok(upgraded) = upgrade.await else { return };
    let Ok(parts) = upgraded.downcast::<TokioIo<TcpStream>>() else { return };
    let shared = &slot.shared;
    let (read, write) = parts.io.into_inner().into_split();
    let transport = tokio::io::join(MeteredReader::new(read, parts.read_buf, shared.clone()), write);
    let connection = Connection { shared, rate: RateLimiter::new(shared.settings.limits.rate), is_from_replica };
    tokio::select! {
        () = connection.run(transport) => {}
        () = shared.shutdown.stopping() => {}
    }
}

impl Connection<'_> {
    /// Handles messages until the connection ends, and then performs the closing handshake if one is needed.
    async fn run(&self, mut transport: Transport) {
        let end = loop {
            let socket = self.new_socket(&mut transport).await;
            let result = self.receive(socket).await;
            transport.reader_mut().release_all();
            if let Err(end) = result {
                break end;
            }
        };
        let End::Close(code, reason) = end else { return };
        let frame = CloseFrame { code, reason: reason.into() };
        let mut socket = self.new_socket(&mut transport).await;
        let sent = timeout(WRITE_TIMEOUT, socket.close(Some(frame))).await;
        drop(socket);
        if matches!(sent, Ok(Ok(()))) {
            let _ = timeout(CLOSE_TIMEOUT, transport.reader_mut().discard_until_close()).await;
        }
    }

    /// Wraps the transport in a WebSocket that is used for only one message.
    ///
    /// tungstenite never shrinks its read buffer. A long-lived socket would therefore keep the memory of its largest
    /// message, which the byte budget no longer counts.
    async fn new_socket<'t>(&self, transport: &'t mut Transport) -> Socket<'t> {
        let limit = self.shared.settings.limits.message_bytes;
        // The frame limit also applies to control frames, which must be accepted at their full size.
        let config = WebSocketConfig::default()
            .read_buffer_size(READ_BUFFER_BYTES)
            .max_message_size(Some(limit))
            .max_frame_size(Some(limit.max(CONTROL_PAYLOAD_BYTES_MAX)));
        WebSocketStream::from_raw_socket(transport, Role::Server, Some(config)).await
    }

    /// Handles the next data message and the control frames before it. A text message is counted and ignored.
    async fn receive(&self, mut socket: Socket<'_>) -> Result<(), End> {
        loop {
            match self.read(&mut socket).await? {
                Ok(Message::Binary(message)) => return self.deliver(&message).await,
                Ok(Message::Ping(payload) | Message::Pong(payload)) => {
                    socket.get_mut().reader_mut().release(CONTROL_HEADER_BYTES + payload.len());
                    flush_reply(&mut socket).await?;
                }
                Ok(Message::Close(_)) => {
                    flush_reply(&mut socket).await?;
                    return Err(End::Disconnected);
                }
                Ok(Message::Text(_) | Message::Frame(_)) => break,
                // Text is ignored even if it is not UTF-8, provided that the next socket starts at a frame boundary.
                Err(Error::Utf8(_)) if socket.get_ref().reader().frames.at_boundary() => break,
                Err(error) => return Err(reject(&error)),
            }
        }
        count_refusal("text");
        tracing::debug!("ignoring a non-binary message");
        Ok(())
    }

    /// Returns the next message or tungstenite's error, as the inner result. The outer result is an error on a drain,
    /// at the end of the stream, and after the idle timeout. Any received byte restarts that timeout.
    async fn read(&self, socket: &mut Socket<'_>) -> Result<Result<Message, Error>, End> {
        loop {
            let idle_since = socket.get_ref().reader().last_read;
            let idle_deadline = idle_since + self.shared.settings.limits.silence;
            let result = tokio::select! {
                result = timeout_at(idle_deadline, socket.next()) => result,
                () = self.shared.shutdown.draining() => return Err(RESTARTING),
            };
            if let Ok(message) = result {
                return message.ok_or(End::Disconnected);
            }
            // Part of a message may have arrived during the wait.
            let is_idle = socket.get_ref().reader().last_read == idle_since;
            if is_idle {
                count_refusal("silence");
                return Err(End::Close(CloseCode::Away, "idle timeout"));
            }
        }
    }

    /// Decodes a message and passes its stats to the scaler. Waiting for the rate limit or the queue applies
    /// backpressure, because nothing is read meanwhile.
    async fn deliver(&self, payload: &Bytes) -> Result<(), End> {
        let shared = self.shared;
        while !self.rate.try_acquire() {
            count_refusal("rate");
            self.pause(self.rate.time_until_token().max(Duration::from_millis(1))).await?;
        }
        let limits = shared.settings.limits;
        let decoded: WireStatMessages = match proto::decode(payload, limits.message_bytes) {
            Ok(decoded) => decoded,
            Err(error) => {
                count_refusal("malformed");
                tracing::debug!(%error, "ignoring a malformed message");
                return Ok(());
            }
        };
        shared.accepted_messages.increment(1);
        let Sinks { direct, forwarded } = &shared.sinks;
        let sink = if self.is_from_replica { forwarded } else { direct };
        let responses = if decoded.messages.len() == 1 { proto::responses::find(payload) } else { None };
        for (at, stats) in group_by_time(decoded, clock::now(), shared.settings.compat) {
            while !sink.has_room() {
                self.pause(BACKPRESSURE_PAUSE).await?;
            }
            sink.send_report(Report { batch: StatBatch { at, stats, poke: false }, responses });
        }
        Ok(())
    }

    /// Sleeps for `duration`, or ends the connection if the drain begins first.
    async fn pause(&self, duration: Duration) -> Result<(), End> {
        tokio::select! {
            () = sleep(duration) => Ok(()),
            () = self.shared.shutdown.draining() => Err(RESTARTING),
        }
    }
}

/// Writes the pong or close frame that tungstenite has queued.
async fn flush_reply(socket: &mut Socket<'_>) -> Result<(), End> {
    match timeout(WRITE_TIMEOUT, socket.flush()).await {
        Ok(Ok(())) => Ok(()),
        Ok(Err(_)) | Err(_) => Err(End::Disconnected),
    }
}

/// Counts a read error under the limit or check (`bound`) that caused it, and chooses how the connection ends.
fn reject(error: &Error) -> End {
    let (bound, code, reason) = match error {
        Error::Io(error) if error.kind() == io::ErrorKind::QuotaExceeded => {
            ("bytes", CloseCode::Again, "receive buffers are full")
        }
        Error::Io(_) | Error::Protocol(ProtocolError::ResetWithoutClosingHandshake) => return End::Disconnected,
        Error::Capacity(_) => ("message-bytes", CloseCode::Size, ""),
        _ => ("protocol", CloseCode::Protocol, ""),
    };
    count_refusal(bound);
    tracing::warn!(%error, bound, "closing a stat connection");
    End::Close(code, reason)
}

/// Groups stats by their timestamps. A stat without a timestamp counts for the current second.
///
/// In the default mode, a stat from the future also counts for the current second. Otherwise its window would ignore
/// all other stats until that time.
fn group_by_time(decoded: WireStatMessages, now: Moment, compat: Compat) -> BTreeMap<Moment, Vec<(RevisionId, Stat)>> {
    let mut batches: BTreeMap<Moment, Vec<_>> = BTreeMap::new();
    for message in decoded.messages {
        let Some(stat) = &message.stat else { continue };
        // A timestamp is on the system clock, whereas `now` is already on the monotonic clock.
        let measured_at = if stat.timestamp == 0 { stat.at(now) } else { clock::from_wall(stat.at(now)) };
        let at = match compat {
            Compat::Strict => measured_at,
            Compat::Better => measured_at.min(now.truncated_to_second()),
        };
        batches.entry(at).or_default().push((message.revision(), stat.observed()));
    }
    batches
}
