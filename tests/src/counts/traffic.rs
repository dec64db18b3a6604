//! The client and the app on either side of the counted proxy. Each message is
//! written in one piece, so that the proxy always needs the same number of reads.

use super::proxy::Running;
use super::workload::{Payload, Transport, Workload};
use crate::support::wire::dual::{self, Reply};
use crate::support::wire::{h2c, tls};
use crate::support::*;
use anyhow::ensure;
use std::net::SocketAddr;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::client::TlsStream;

const TARGET: &str = "/catalogue/shoes?size=44";
const CHUNK_BYTES: usize = 256;

pub(super) async fn start_app(workload: &Workload) -> SocketAddr {
    if let (Transport::Http2, Payload::Sized(bytes)) = (workload.transport, workload.response) {
        return dual::app(move |_| async move { Reply::ok(vec![b'a'; bytes]) }).await;
    }
    let response = message("HTTP/1.1 200 OK\r\nserver: app\r\ncontent-type: text/plain\r\n", workload.response);
    listen(move |mut stream| {
        let response = response.clone();
        async move {
            let _ = stream.set_nodelay(true);
            while read_message(&mut stream).await.is_ok() && stream.write_all(response.as_bytes()).await.is_ok() {}
        }
    })
    .await
}

pub(super) enum Client {
    KeepAlive(TcpStream, String),
    ConnectionPerRequest(SocketAddr, String),
    Http2(h2c::Client),
    Tls(Box<TlsStream<TcpStream>>, String),
}

impl Client {
    pub(super) async fn connect(workload: &Workload, running: &Running) -> anyhow::Result<Client> {
        let proxy = running.address;
        let method = if matches!(workload.request, Payload::None) { "GET" } else { "POST" };
        let headers: String = workload.headers.iter().flat_map(|(name, value)| [*name, ": ", *value, "\r\n"]).collect();
        let request =
            message(&format!("{method} {TARGET} HTTP/1.1\r\nhost: shop.example\r\n{headers}"), workload.request);
        Ok(match workload.transport {
            Transport::KeepAlive => Client::KeepAlive(TcpStream::connect(proxy).await?, request),
            Transport::ConnectionPerRequest => Client::ConnectionPerRequest(proxy, request),
            Transport::Http2 => Client::Http2(h2c::Client::open(proxy).await?),
            Transport::Tls => {
                let stream = TcpStream::connect(proxy).await?;
                let handshake = tls::connector(running.certificate.der()).connect("shop.example".try_into()?, stream);
                Client::Tls(Box::new(handshake.await?), request)
            }
        })
    }

    /// Sends requests one after the other.
    pub(super) async fn send(&mut self, count: u64) -> anyhow::Result<()> {
        for _ in 0..count {
            match self {
                Client::KeepAlive(stream, request) => exchange(stream, request).await?,
                Client::Tls(stream, request) => exchange(stream, request).await?,
                Client::ConnectionPerRequest(proxy, request) => {
                    exchange(&mut TcpStream::connect(*proxy).await?, request).await?;
                }
                Client::Http2(client) => {
                    let response = client.fetch(h2c::request("GET", TARGET)).await?;
                    ensure!(response.status == 200, "{response:?}");
                }
            }
        }
        Ok(())
    }
}

async fn exchange(stream: &mut (impl AsyncRead + AsyncWrite + Unpin), request: &str) -> anyhow::Result<()> {
    stream.write_all(request.as_bytes()).await?;
    let response = read_message(stream).await?;
    ensure!(response.starts_with("HTTP/1.1 200 "), "{response}");
    Ok(())
}

fn message(head: &str, payload: Payload) -> String {
    match payload {
        Payload::None => format!("{head}\r\n"),
        Payload::Sized(bytes) => format!("{head}content-length: {bytes}\r\n\r\n{}", "a".repeat(bytes)),
        Payload::Chunked(bytes) => {
            let chunk = format!("{CHUNK_BYTES:x}\r\n{}\r\n", "a".repeat(CHUNK_BYTES));
            format!("{head}transfer-encoding: chunked\r\n\r\n{}0\r\n\r\n", chunk.repeat(bytes / CHUNK_BYTES))
        }
    }
}

async fn read_message(stream: &mut (impl AsyncRead + Unpin)) -> anyhow::Result<String> {
    let mut bytes = Vec::with_capacity(16 << 10);
    while !is_complete(str::from_utf8(&bytes)?) {
        ensure!(stream.read_buf(&mut bytes).await? > 0, "the proxy closed the connection");
    }
    Ok(String::from_utf8(bytes)?)
}

fn is_complete(message: &str) -> bool {
    let Some((head, body)) = message.split_once("\r\n\r\n") else { return false };
    match head.lines().find_map(|line| line.strip_prefix("Content-Length: ")?.parse::<usize>().ok()) {
        Some(length) => body.len() >= length,
        None => !head.contains("Transfer-Encoding: chunked") || body.ends_with("0\r\n\r\n"),
    }
}
