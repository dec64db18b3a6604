//! Listening sockets, bound here or passed in by systemd's socket activation.
//!
//! systemd keeps a passed socket open, so connections wait in its backlog during a restart.

use anyhow::Context;
use listenfd::ListenFd;
use plumbing::net::listen::listen;
use std::io;
use std::net::SocketAddr;
use tokio::net::TcpListener;

/// The sockets that were passed in, in order.
#[derive(Debug)]
pub(crate) struct Sockets(Vec<std::net::TcpListener>);

impl Sockets {
    /// Takes them, and marks them close-on-exec. Call it before starting the guard.
    ///
    /// # Errors
    /// If one is not a listening TCP socket.
    pub(crate) fn inherit() -> anyhow::Result<Sockets> {
        let mut passed = ListenFd::from_env();
        let mut sockets = Vec::new();
        for index in 0..passed.len() {
            let Some(socket) = passed.take_tcp_listener(index).context("socket activation")? else { continue };
            let listens = rustix::net::sockopt::socket_acceptconn(&socket)?;
            anyhow::ensure!(listens, "socket activation: the socket is not listening; set Accept=no");
            socket.set_nonblocking(true)?;
            sockets.push(socket);
        }
        Ok(Sockets(sockets))
    }

    /// The first socket that was passed in, or else one bound to `--listen`.
    ///
    /// # Errors
    /// If the address is not available.
    pub(crate) fn main(&self, address: SocketAddr) -> anyhow::Result<TcpListener> {
        let passed = self.0.first().map(std::net::TcpListener::local_addr).transpose()?;
        self.on(passed.unwrap_or(address)).with_context(|| format!("cannot listen on {address} (--listen)"))
    }

    /// The socket that was passed in for this port, or else one bound to the address.
    ///
    /// # Errors
    /// If the address is not available.
    pub(crate) fn on(&self, address: SocketAddr) -> io::Result<TcpListener> {
        match self.0.iter().find(|socket| socket.local_addr().is_ok_and(|own| own.port() == address.port())) {
            Some(socket) => TcpListener::from_std(socket.try_clone()?),
            None => listen(address),
        }
    }
}
