//! Listening sockets, bound here or passed in by systemd's socket activation.
//!
//! systemd keeps a passed socket open, so connections wait in its backlog during a restart.

use anyhow::Context;
use listenfd::ListenFd;
use runtime::net::listen::listen;
use std::collections::BTreeSet;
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

    /// All that were passed in, or else one bound to `--listen`.
    pub(crate) fn all(&self, address: SocketAddr) -> anyhow::Result<Vec<TcpListener>> {
        if self.passed.is_empty() {
            return Ok(vec![bind_main(address)?]);
        }
        Ok(self.passed.iter().map(duplicate).collect::<io::Result<_>>()?)
    }

    /// The address of the first socket that was passed in, or else that of `--listen`.
    pub(crate) fn main_address(&self, address: SocketAddr) -> io::Result<SocketAddr> {
        self.passed.first().map_or(Ok(address), std::net::TcpListener::local_addr)
    }

    /// Opens the main socket for a later [`Sockets::on`], and returns its address.
    pub(crate) fn reserve(&mut self, address: SocketAddr) -> anyhow::Result<SocketAddr> {
        if !self.passed.is_empty() {
            return Ok(self.main_address(address)?);
        }
        Ok(self.reserved.insert(bind_main(address)?.into_std()?).local_addr()?)
    }

    /// Ends [`Sockets::reserve`], so that the port closes with its last user.
    pub(crate) fn release(&mut self) {
        self.reserved = None;
    }

    pub(crate) fn passed_ports(&self) -> BTreeSet<u16> {
        self.passed.iter().flat_map(|socket| socket.local_addr()).map(|address| address.port()).collect()
    }

    /// The sockets that were passed in for this port, or else one bound to the address.
    pub(crate) fn on(&self, address: SocketAddr) -> io::Result<Vec<TcpListener>> {
        let has_port =
            |socket: &&std::net::TcpListener| socket.local_addr().is_ok_and(|own| own.port() == address.port());
        let open = self.passed.iter().chain(&self.reserved).filter(has_port);
        let sockets: Vec<_> = open.map(duplicate).collect::<io::Result<_>>()?;
        Ok(if sockets.is_empty() { vec![listen(address)?] } else { sockets })
    }
}

fn bind_main(address: SocketAddr) -> anyhow::Result<TcpListener> {
    listen(address).with_context(|| format!("cannot listen on {address} (--listen)"))
}

fn duplicate(socket: &std::net::TcpListener) -> io::Result<TcpListener> {
    TcpListener::from_std(socket.try_clone()?)
}
