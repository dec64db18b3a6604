//! The proof that a server which closed its connection did not read a request.
//!
//! A FIN acknowledges all that the server had received, so an unacknowledged request arrived after it. But a FIN ends
//! only the server's sending (RFC 9293, 3.6.1), and an app that has half-closed still reads. The kernel's reaction to
//! the request tells the two apart: it acknowledges data for an open socket, and resets the connection for a closed
//! one (`tcp_rcv_state_process` and `tcp_timewait_state_process` in Linux).
//!
//! A reset alone proves nothing. Linux delays its acknowledgement of a small request, and ignores the one that a reset
//! carries, so a request that was read can look unacknowledged.
//!
//! One case passes as proof and is not safe. An app half-closes, reads a request that crossed its FIN, and aborts the
//! connection before its kernel has acknowledged anything, which takes 40 ms or more. That needs `SO_LINGER` with a
//! zero timeout, or a close in the middle of the request. A socket cannot tell that reset from the kernel's.

use super::unacked;
use rustix::net::Shutdown;
use std::io::ErrorKind;
use std::time::Duration;
use tokio::net::TcpStream;

/// The reaction takes at most one round trip. Without one in this time, there is no proof.
const REACTION_TIMEOUT: Duration = Duration::from_secs(1);
/// No event announces an acknowledgement, so the socket is polled. The interval doubles up to the cap.
const POLL_INTERVAL: Duration = Duration::from_millis(1);
const POLL_INTERVAL_MAX: Duration = Duration::from_millis(16);

/// True if the server did not read the last `written` bytes. A read must have returned EOF, and `write_error` is the
/// first error of a write. The connection is of no use afterwards.
pub(crate) async fn is_proven(socket: &TcpStream, written: u64, write_error: Option<ErrorKind>) -> bool {
    if unacked::bytes(socket) < written {
        return false;
    }
    if let Some(error) = write_error {
        // A read returns EOF after any reset that a write has reported. Only one that followed a FIN is EPIPE.
        return error == ErrorKind::BrokenPipe;
    }
    // An open socket acknowledges our FIN at once, and with it the request.
    let fin = u64::from(rustix::net::shutdown(socket, Shutdown::Write).is_ok());
    tokio::time::timeout(REACTION_TIMEOUT, is_reset_first(socket, written + fin)).await.unwrap_or(false)
}

/// Waits for a reset or an acknowledgement of any of the `sent` bytes.
async fn is_reset_first(socket: &TcpStream, sent: u64) -> bool {
    let mut interval = POLL_INTERVAL;
    loop {
        // In this order, so that an acknowledgement which precedes the reset is seen.
        let error = socket.take_error().ok().flatten();
        if unacked::bytes(socket) < sent {
            return false;
        }
        if let Some(error) = error {
            return matches!(error.kind(), ErrorKind::BrokenPipe | ErrorKind::ConnectionReset);
        }
        tokio::time::sleep(interval).await;
        interval = (interval * 2).min(POLL_INTERVAL_MAX);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    /// A connection after some exchanges, which make the server's kernel delay its acknowledgements.
    async fn reused() -> (TcpStream, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (mut server, _) = listener.accept().await.unwrap();
        for _ in 0..20 {
            client.write_all(&[0; 1000]).await.unwrap();
            server.read_exact(&mut [0; 1000]).await.unwrap();
            server.write_u8(0).await.unwrap();
            client.read_u8().await.unwrap();
        }
        (client, server)
    }

    async fn is_proven_at_eof(mut client: TcpStream, written: usize, write_error: Option<ErrorKind>) -> bool {
        assert_eq!(client.read(&mut [0]).await.unwrap(), 0);
        is_proven(&client, written as u64, write_error).await
    }

    #[tokio::test]
    async fn a_request_to_a_closed_socket_is_unread() {
        for length in [1, 2000, 60_000] {
            let (mut client, server) = reused().await;
            drop(server);
            let written = client.write(&vec![0; length]).await.unwrap();
            assert!(is_proven_at_eof(client, written, None).await, "{length}");
        }
    }

    #[tokio::test]
    async fn a_request_to_a_half_closed_socket_may_be_read() {
        for closes_after_reading in [false, true] {
            let (mut client, mut server) = reused().await;
            server.shutdown().await.unwrap();
            client.write_all(b"hello").await.unwrap();
            server.read_exact(&mut [0; 5]).await.unwrap();
            let _open = (!closes_after_reading).then_some(server);
            assert!(!is_proven_at_eof(client, 5, None).await, "{closes_after_reading}");
        }
    }

    #[tokio::test]
    async fn a_reset_that_a_write_reports_is_no_fin() {
        let (mut client, mut server) = reused().await;
        client.write_all(b"hello").await.unwrap();
        server.read_exact(&mut [0; 5]).await.unwrap();
        server.set_zero_linger().unwrap();
        drop(server);
        client.readable().await.unwrap();
        let error = client.write_all(b"more").await.unwrap_err();
        assert!(!is_proven_at_eof(client, 5, Some(error.kind())).await);
    }
}
