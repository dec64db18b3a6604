//! Listening sockets, bound here or passed in by systemd's socket activation.
//!
//! systemd keeps a passed socket open, so connections wait in its backlog during a restart.

use anyhow::Context;
use listenfd::ListenFd;
use runtime::net::listen::listen;
use std::io;
use std::net::SocketAddr;
use tokio::net::TcpListener;

#[derive(Debug)]
pub(crate) struct Sockets {
    /// Those that were passed in, in order.
    passed: Vec<std::net::TcpListener>,
    /// See [`Sockets::reserve`].
    reserved: Option<std::net::TcpListener>,
}

impl Sockets {
    /// Takes them, and marks them close-on-exec. Call it before starting the reaper.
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
        Ok(Sockets { passed: sockets, reserved: None })
    }

    /// The first socket that was passed in, or else one bound to `--listen`.
    pub(crate) fn main(&mut self, address: SocketAddr) -> anyhow::Result<TcpListener> {
        self.on(self.main_address(address)?).with_context(|| format!("cannot listen on {address} (--listen)"))
    }

    /// Where [`Sockets::main`] listens.
    pub(crate) fn main_address(&self, address: SocketAddr) -> io::Result<SocketAddr> {
        self.passed.first().map_or(Ok(address), std::net::TcpListener::local_addr)
    }

    /// Opens [`Sockets::main`] for a later [`Sockets::on`], and returns its address.
    pub(crate) fn reserve(&mut self, address: SocketAddr) -> anyhow::Result<SocketAddr> {
        let socket = self.main(address)?.into_std()?;
        Ok(self.reserved.insert(socket).local_addr()?)
    }

    /// Ends [`Sockets::reserve`], so that the port closes with its last user.
    pub(crate) fn release(&mut self) {
        self.reserved = None;
    }

    /// The socket that was passed in for this port, or else one bound to the address.
    pub(crate) fn on(&mut self, address: SocketAddr) -> io::Result<TcpListener> {
        if let Some(socket) =
            self.reserved.as_ref().filter(|socket| socket.local_addr().is_ok_and(|own| own == address))
        {
            return TcpListener::from_std(socket.try_clone()?);
        }
        match self.passed.iter().find(|socket| socket.local_addr().is_ok_and(|own| own.port() == address.port())) {
            Some(socket) => TcpListener::from_std(socket.try_clone()?),
            None => listen(address),
        }
    }
}
