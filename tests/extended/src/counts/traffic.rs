//! The client and the app on either side of the counted proxy. Each message is
//! written in one piece, so that the proxy always needs the same number of reads.

use super::proxy::Running;
use super::workload::{Payload, Transport, Workload};
use anyhow::ensure;
use std::net::SocketAddr;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;
use tests::support::wire::dual::{self, Reply};
use tests::support::wire::{h2c, tls};
use tests::support::*;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadBuf};
use tokio::net::TcpStream;
use tokio::sync::Notify;
use tokio_rustls::client::TlsStream;

const TARGET: &str = "/catalogue/shoes?size=44";
const CHUNK_BYTES: usize = 256;
/// Binary WebSocket frames of five bytes. The client's mask is zero.
const MESSAGE: &[u8] = b"\x82\x85\0\0\0\0hello";
const REPLY: &[u8] = b"\x82\x05world";
const EVENT_CHUNK: &[u8] = b"d\r\ndata: hello\n\n\r\n";

pub(super) struct App {
    /// One for each pod.
    pub(super) addresses: Vec<SocketAddr>,
    /// Makes the app send one event or one held response, so that no read of the proxy gets two.
    next_event: Arc<Notify>,
}

impl App {
    pub(super) async fn start(workload: &Workload) -> App {
        let next_event = Arc::new(Notify::new());
        if let (Transport::Http2, Payload::Sized(bytes)) = (workload.transport, workload.response) {
            let address = dual::app(move |_| async move { Reply::ok(vec![b'a'; bytes]) }).await;
            return App { addresses: vec![address], next_event };
        }
        let Workload { transport, response, .. } = *workload;
        let mut addresses = Vec::new();
        for number in 1..=workload.pods {
            let status = if number % 50 == 0 { "404 Not Found" } else { "200 OK" };
            let events = next_event.clone();
            let address = listen(move |stream| {
                let events = events.clone();
                // Each connection ends with an error, when the proxy closes it.
                async move { _ = serve(stream, transport, (status, response), &events).await }
            });
            addresses.push(address.await);
        }
        App { addresses, next_event }
    }
}

async fn serve(
    mut stream: TcpStream,
    transport: Transport,
    (status, body): (&str, Payload),
    next_event: &Notify,
) -> anyhow::Result<()> {
    stream.set_nodelay(true)?;
    let response = match transport {
        Transport::WebSocket => {
            "HTTP/1.1 101 Switching Protocols\r\nconnection: upgrade\r\nupgrade: websocket\r\n\r\n".to_owned()
        }
        Transport::Events => {
            "HTTP/1.1 200 OK\r\ncontent-type: text/event-stream\r\ntransfer-encoding: chunked\r\n\r\n".to_owned()
        }
        _ => message(&format!("HTTP/1.1 {status}\r\nserver: app\r\ncontent-type: text/plain\r\n"), body),
    };
    read_message(&mut stream).await?;
    stream.write_all(response.as_bytes()).await?;
    loop {
        let next = match transport {
            Transport::WebSocket => expect(&mut stream, MESSAGE).await.map(|()| REPLY)?,
            Transport::Events => {
                next_event.notified().await;
                EVENT_CHUNK
            }
            Transport::Queued => {
                read_message(&mut stream).await?;
                next_event.notified().await;
                response.as_bytes()
            }
            _ => read_message(&mut stream).await.map(|_| response.as_bytes())?,
        };
        stream.write_all(next).await?;
    }
}

pub(super) enum Client {
    KeepAlive(TcpStream, String),
    Queued(Vec<TcpStream>, String, App),
    ConnectionPerRequest(SocketAddr, String),
    Http2(h2c::Client, &'static [(&'static str, &'static str)]),
    Tls(Box<TlsStream<TcpStream>>, String),
    WebSocket(TcpStream),
    Events(TcpStream, App),
}

impl Client {
    pub(super) async fn connect(workload: &Workload, running: &Running, app: App) -> anyhow::Result<Client> {
        let proxy = running.address;
        let method = if matches!(workload.request, Payload::None) { "GET" } else { "POST" };
        let headers: String = workload.headers.iter().flat_map(|(name, value)| [*name, ": ", *value, "\r\n"]).collect();
        let request =
            message(&format!("{method} {TARGET} HTTP/1.1\r\nhost: shop.example\r\n{headers}"), workload.request);
        Ok(match workload.transport {
            Transport::KeepAlive => Client::KeepAlive(TcpStream::connect(proxy).await?, request),
            Transport::Queued => {
                let mut streams = Vec::new();
                for _ in 0..3 {
                    let mut stream = TcpStream::connect(proxy).await?;
                    stream.write_all(request.as_bytes()).await?;
                    streams.push(stream);
                }
                app.next_event.notify_one();
                Client::Queued(streams, request, app)
            }
            Transport::ConnectionPerRequest => Client::ConnectionPerRequest(proxy, request),
            Transport::Http2 => Client::Http2(h2c::Client::open(proxy).await?, &[]),
            Transport::Tls => Client::Tls(Box::new(open_tls(running).await?), request),
            Transport::Browser => Client::Http2(h2c::Client::over(open_tls(running).await?).await?, workload.headers),
            Transport::WebSocket => Client::WebSocket(open_stream(proxy, &request, 101).await?),
            Transport::Events => Client::Events(open_stream(proxy, &request, 200).await?, app),
        })
    }

    /// Sends requests one after the other.
    pub(super) async fn send(&mut self, count: u64) -> anyhow::Result<()> {
        for _ in 0..count {
            match self {
                Client::KeepAlive(stream, request) => exchange(stream, request).await?,
                Client::Queued(streams, request, app) => {
                    let served = first_with_input(streams).await;
                    read_success(&mut streams[served]).await?;
                    streams[served].write_all(request.as_bytes()).await?;
                    // The proxy then wakes once for each, which costs most. A busy host can only lower the count.
                    tokio::time::sleep(Duration::from_millis(2)).await;
                    app.next_event.notify_one();
                }
                Client::Tls(stream, request) => exchange(stream, request).await?,
                Client::ConnectionPerRequest(proxy, request) => {
                    exchange(&mut TcpStream::connect(*proxy).await?, request).await?;
                }
                Client::Http2(client, headers) => {
                    let mut request = h2c::request("GET", TARGET);
                    for (name, value) in *headers {
                        request.headers_mut().insert(*name, value.parse()?);
                    }
                    let response = client.fetch(request).await?;
                    ensure!(response.status == 200, "{response:?}");
                }
                Client::WebSocket(stream) => {
                    stream.write_all(MESSAGE).await?;
                    expect(stream, REPLY).await?;
                }
                Client::Events(stream, app) => {
                    app.next_event.notify_one();
                    expect(stream, EVENT_CHUNK).await?;
                }
            }
        }
        Ok(())
    }
}

async fn open_tls(running: &Running) -> anyhow::Result<TlsStream<TcpStream>> {
    let stream = TcpStream::connect(running.address).await?;
    stream.set_nodelay(true)?;
    Ok(tls::connector(running.certificate.der()).connect("shop.example".try_into()?, stream).await?)
}

/// Sends the request and reads the response's head.
async fn open_stream(proxy: SocketAddr, request: &str, status: u16) -> anyhow::Result<TcpStream> {
    let mut stream = TcpStream::connect(proxy).await?;
    stream.write_all(request.as_bytes()).await?;
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        head.push(stream.read_u8().await?.into());
    }
    ensure!(head.starts_with(&format!("HTTP/1.1 {status} ")), "{head}");
    Ok(stream)
}

async fn expect(stream: &mut TcpStream, expected: &[u8]) -> anyhow::Result<()> {
    let mut bytes = vec![0; expected.len()];
    stream.read_exact(&mut bytes).await?;
    ensure!(bytes == expected, "received {}", bytes.escape_ascii());
    Ok(())
}

async fn exchange(stream: &mut (impl AsyncRead + AsyncWrite + Unpin), request: &str) -> anyhow::Result<()> {
    stream.write_all(request.as_bytes()).await?;
    read_success(stream).await
}

async fn first_with_input(streams: &[TcpStream]) -> usize {
    std::future::poll_fn(|cx| {
        let found = streams.iter().position(|stream| stream.poll_peek(cx, &mut ReadBuf::new(&mut [0])).is_ready());
        found.map_or(Poll::Pending, Poll::Ready)
    })
    .await
}

async fn read_success(stream: &mut (impl AsyncRead + Unpin)) -> anyhow::Result<()> {
    let response = read_message(stream).await?;
    let is_apps_own_404 = response.starts_with("HTTP/1.1 404 ") && response.contains("server: app");
    ensure!(response.starts_with("HTTP/1.1 200 ") || is_apps_own_404, "{response}");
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
