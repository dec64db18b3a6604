//! Clients that send a request and wait without a timeout.

use crate::support::wire::h2c;
use anyhow::Context;
use bytes::Bytes;
use h2::SendStream;
use h2::client::ResponseFuture;
use std::net::{Ipv4Addr, SocketAddr};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};
use tokio::task::JoinSet;

/// Streams on one connection, as many as there may be.
const STREAMS: usize = 250;
/// Connections that are being made at a time.
const AT_ONCE: usize = 100;
/// Addresses that they come from: one has too few ports.
const SOURCES: u8 = 8;

/// By which protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// HTTP/1: a connection each.
    Http1,
    /// HTTP/2 without TLS: 250 on a connection.
    Http2,
}

pub(super) struct Crowd {
    protocol: Protocol,
    front: SocketAddr,
    connections: Vec<TcpStream>,
    clients: Vec<h2c::Client>,
    streams: Vec<(ResponseFuture, SendStream<Bytes>)>,
}

impl Crowd {
    pub(super) fn new(protocol: Protocol, front: SocketAddr) -> Crowd {
        Crowd { protocol, front, connections: Vec::new(), clients: Vec::new(), streams: Vec::new() }
    }

    /// More of them come, until there are so many.
    pub(super) async fn grow_to(&mut self, count: usize) -> anyhow::Result<()> {
        while self.protocol == Protocol::Http1 && self.connections.len() < count {
            let mut opening = JoinSet::new();
            for number in self.connections.len()..count.min(self.connections.len() + AT_ONCE) {
                opening.spawn(ask(self.front, number));
            }
            for opened in opening.join_all().await {
                self.connections.push(opened?);
            }
        }
        while self.protocol == Protocol::Http2 && self.streams.len() < count {
            if self.streams.len() >= self.clients.len() * STREAMS {
                self.clients.push(h2c::Client::open(self.front).await?);
            }
            let client = self.clients.last().context("a connection")?;
            self.streams.push(client.begin(h2c::request("GET", "/"), true).await?);
        }
        Ok(())
    }

    /// Reads all responses; how many are good.
    pub(super) async fn responses(&mut self) -> usize {
        let mut reading = JoinSet::new();
        for stream in self.connections.drain(..) {
            reading.spawn(http1(stream));
        }
        for (response, _) in self.streams.drain(..) {
            reading.spawn(http2(response));
        }
        let mut good = 0;
        while let Some(response) = reading.join_next().await {
            good += usize::from(response.unwrap_or(false));
        }
        good
    }
}

async fn ask(front: SocketAddr, number: usize) -> std::io::Result<TcpStream> {
    let socket = TcpSocket::new_v4()?;
    socket.bind((Ipv4Addr::new(127, 0, 0, 1 + (number % usize::from(SOURCES)) as u8), 0).into())?;
    let mut stream = socket.connect(front).await?;
    stream.write_all(b"GET / HTTP/1.1\r\nhost: shop.example\r\nconnection: close\r\n\r\n").await?;
    Ok(stream)
}

async fn http1(mut stream: TcpStream) -> bool {
    let mut response = Vec::with_capacity(512);
    stream.read_to_end(&mut response).await.is_ok()
        && response.starts_with(b"HTTP/1.1 200")
        && response.ends_with(b"\r\nok")
}

async fn http2(response: ResponseFuture) -> bool {
    let Ok(response) = response.await else { return false };
    let good = response.status() == 200;
    let mut content = response.into_body();
    let mut body = Vec::new();
    while let Some(piece) = content.data().await {
        let Ok(piece) = piece else { return false };
        body.extend_from_slice(&piece);
    }
    good && body == b"ok"
}
