//! Closes a client's connection without losing a response, in HTTP/1 and HTTP/2.
//!
//! Input that meets a closed socket causes a reset, and the reset discards all that is not yet delivered. So the
//! socket is half-closed, and stays open until the client has acknowledged our data and has stopped sending.

use crate::net::socket::Socket;
use crate::net::unacked;
use crate::protocol::h1::limits::{LINGER_QUIET_MAX, LINGER_TIME_MAX};
use crate::scheduling::wheel::{TICK, Wheel};
use std::future::poll_fn;
use std::io::ErrorKind;
use std::time::Duration;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::time::Instant;

/// No event announces an acknowledgement, so the socket is polled. The interval doubles from one tick up to this.
const POLL_INTERVAL_MAX: Duration = Duration::from_millis(320);
/// The size of one read of discarded input.
const DISCARD_BYTES: usize = 16 << 10;

/// What the client may still send.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Input {
    /// At most a further request. Its reset then tells the client that nobody read it.
    Finished,
    /// The rest of an upload, or HTTP/2's control frames. A client whose write fails may not read its response.
    Expected,
}

/// Half-closes, and discards input until dropping the socket can lose nothing, or for [`LINGER_TIME_MAX`].
pub(crate) async fn gracefully(socket: &mut Socket, input: Input, wheel: &Wheel) {
    let began = Instant::now();
    let deadline = began + LINGER_TIME_MAX;
    tokio::select! {
        biased;
        _ = socket.shutdown() => {}
        () = wheel.sleep_until(deadline) => return,
    }
    let tcp = socket.tcp();
    let mut quiet_at = if input == Input::Expected { began + LINGER_QUIET_MAX } else { began };
    let mut is_sending = true;
    let mut interval = TICK;
    loop {
        match discard(tcp) {
            Read::Nothing => {}
            Read::Data => quiet_at = Instant::now() + LINGER_QUIET_MAX,
            Read::End => is_sending = false,
            Read::Reset => return,
        }
        let now = Instant::now();
        let is_quiet = !is_sending || (now >= quiet_at && !socket.has_unread());
        // Our FIN counts as one byte, and the kernel delivers it by itself.
        if now >= deadline || (is_quiet && unacked::bytes(tcp) <= 1) {
            return;
        }
        let next_look = if is_sending { quiet_at.max(now + interval) } else { now + interval };
        tokio::select! {
            biased;
            _ = poll_fn(|cx| tcp.poll_read_ready(cx)), if is_sending => {}
            () = wheel.sleep_until(next_look.min(deadline)) => interval = (interval * 2).min(POLL_INTERVAL_MAX),
        }
    }
}

enum Read {
    Nothing,
    Data,
    End,
    Reset,
}

/// Reads once. TLS records need no decryption to be discarded.
fn discard(socket: &TcpStream) -> Read {
    match socket.try_read(&mut [0; DISCARD_BYTES]) {
        Ok(1..) => Read::Data,
        // After a FIN, a read no longer reports a reset. The socket then has no peer.
        Ok(0) if socket.peer_addr().is_ok() => Read::End,
        Err(error) if error.kind() == ErrorKind::WouldBlock => Read::Nothing,
        Ok(0) | Err(_) => Read::Reset,
    }
}
