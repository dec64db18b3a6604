//! The socket of release 0.1, which is TLS only towards a client.

use crate::net::socket::{self, MaybeTls};
use crate::protocol::h1::Upgraded;
use bytes::Bytes;
use tokio::net::TcpStream;
use tokio_rustls::{TlsStream, server};

pub type Socket = MaybeTls<server::TlsStream<TcpStream>>;

impl Socket {
    pub fn tcp(&self) -> &TcpStream {
        match self {
            MaybeTls::Plain(socket) => socket,
            MaybeTls::Tls(stream) => stream.get_ref().0,
        }
    }
}

impl From<Socket> for socket::Socket {
    fn from(socket: Socket) -> socket::Socket {
        match socket {
            MaybeTls::Plain(socket) => MaybeTls::Plain(socket),
            MaybeTls::Tls(stream) => MaybeTls::Tls(Box::new((*stream).into())),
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
            (MaybeTls::Plain(socket), early) => (MaybeTls::Plain(socket), early),
            (MaybeTls::Tls(stream), early) => match *stream {
                TlsStream::Server(stream) => (MaybeTls::Tls(Box::new(stream)), early),
                TlsStream::Client(_) => panic!("use `into_socket` for a TLS connection to an upstream"),
            },
        }
    }
}
