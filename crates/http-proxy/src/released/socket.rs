//! The socket of release 0.1, which is TLS only towards a client.

use crate::net::socket;
use crate::protocol::h1::Upgraded;
use bytes::Bytes;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::{TlsStream, server};

#[derive(Debug)]
pub enum Socket {
    Plain(TcpStream),
    Tls(Box<server::TlsStream<TcpStream>>),
}

trait Stream: AsyncRead + AsyncWrite + Unpin {}

impl<T: AsyncRead + AsyncWrite + Unpin> Stream for T {}

impl Socket {
    pub fn tcp(&self) -> &TcpStream {
        match self {
            Socket::Plain(socket) => socket,
            Socket::Tls(stream) => stream.get_ref().0,
        }
    }

    fn stream(self: Pin<&mut Self>) -> Pin<&mut dyn Stream> {
        match self.get_mut() {
            Socket::Plain(socket) => Pin::new(socket),
            Socket::Tls(stream) => Pin::new(stream),
        }
    }
}

impl AsyncRead for Socket {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        self.stream().poll_read(cx, buf)
    }
}

impl AsyncWrite for Socket {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        self.stream().poll_write(cx, buf)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.stream().poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.stream().poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.stream().poll_shutdown(cx)
    }
}

impl From<TcpStream> for Socket {
    fn from(socket: TcpStream) -> Socket {
        Socket::Plain(socket)
    }
}

impl From<Socket> for socket::Socket {
    fn from(socket: Socket) -> socket::Socket {
        match socket {
            Socket::Plain(socket) => socket::Socket::Plain(socket),
            Socket::Tls(stream) => socket::Socket::Tls(Box::new((*stream).into())),
        }
    }
}

impl Upgraded {
    /// [`Upgraded::into_socket`] for a connection that is plain or from a client.
    ///
    /// # Panics
    /// For a TLS connection to an upstream, which release 0.1 cannot open.
    #[doc(hidden)]
    pub fn into_parts(self) -> (Socket, Bytes) {
        match self.into_socket() {
            (socket::Socket::Plain(socket), early) => (Socket::Plain(socket), early),
            (socket::Socket::Tls(stream), early) => match *stream {
                TlsStream::Server(stream) => (Socket::Tls(Box::new(stream)), early),
                TlsStream::Client(_) => panic!("use `into_socket` for a TLS connection to an upstream"),
            },
        }
    }
}
