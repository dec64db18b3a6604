//! The load from which `deploy/build` takes the programs' profiles.
//!
//! The compiler optimises code that this load leaves out for size, so it covers each common kind of request.
//! It uses only our own clients, because a build machine has no others.

use crate::clients::{BROWSER_HEADERS, Work};
use crate::load::{self, Pace};
use crate::peers::{self, Features, Peer, Protocol, Running, Setup};
use crate::{crowd, session};
use anyhow::{Context, bail, ensure};
use rustls::{ClientConfig, ClientConnection, StreamOwned};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Of each kind of request.
const TIME: Duration = Duration::from_millis(200);
const CONNECTIONS: usize = 8;

const PLAIN: Features = Features::NONE;
const TLS: Features = Features { tls: true, ..PLAIN };
const OBSERVED: Features = Features { access_log: true, tracing: true, ..PLAIN };
const INGRESS: Features = Features { ingress: true, ..PLAIN };
const TLS_INGRESS: Features = Features { tls: true, ..INGRESS };
const GUARDED_INGRESS: Features = Features { ingress: true, guards: true, ..OBSERVED };

/// Runs the load through that program in `ZEROSCALE_BIN_DIR`, and fails if a request does.
pub(crate) fn run(program: &str) -> anyhow::Result<()> {
    // The plain form gets every kind of request, and the others those of HTTP/1 clients.
    let (plain, other, features): (Peer, Peer, &[Features]) = match program {
        "queue-proxy" => (Peer::QueueProxy, Peer::QueueProxy, &[TLS, OBSERVED]),
        "activator" => (Peer::Activator, Peer::Ingress, &[INGRESS, TLS_INGRESS, GUARDED_INGRESS]),
        "zeroscale" => (Peer::Local, Peer::Up, &[INGRESS, TLS_INGRESS]),
        _ => bail!("there is no training for `{program}`"),
    };
    if let Some(why) = plain.missing() {
        bail!(why);
    }
    let folder = tempfile::tempdir()?;
    let folder = folder.path();
    peers::write_certificate(folder)?;
    // The activator's pods have other loopback addresses.
    let _apps = peers::apps(Ipv4Addr::UNSPECIFIED, folder)?;
    for (peer, features) in features.iter().map(|features| (other, *features)).chain([(plain, PLAIN)]) {
        send_http1(peer, features, folder).with_context(|| format!("HTTP/1 to {} with {features:?}", peer.name()))?;
    }
    if plain == Peer::Local {
        simulate()?;
    }
    send_streams(plain, folder)
}

/// Keeps the simulator, and with it the autoscaler's decisions, from counting as cold.
fn simulate() -> anyhow::Result<()> {
    let scenario = concat!(env!("CARGO_MANIFEST_DIR"), "/../deploy/examples/simulator/shop.yaml");
    let program = peers::ours_binary("zeroscale").context("it is missing")?;
    let output = Command::new(program).args(["simulate", scenario]).output()?;
    ensure!(output.status.success(), "simulate: {}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}

fn send_streams(peer: Peer, folder: &Path) -> anyhow::Result<()> {
    let mut websocket = Work::get("/", 0, CONNECTIONS);
    websocket.request.websocket = true;
    for work in [websocket, Work::h2c_unary(), Work::h2c_64k(), Work::grpc_unary(), Work::grpc_stream()] {
        let proxy = peer.start(Setup { protocol: work.protocol, ..Setup::HTTP1 }, folder)?;
        send(&proxy, &work)?;
        proxy.stop()?;
    }
    Ok(())
}

fn send(proxy: &Running, work: &Work) -> anyhow::Result<()> {
    session::works(proxy, work)?;
    let outcome = work.own(proxy.address, Pace::Closed, 3 * TIME)?;
    ensure!(outcome.errors == 0, "{}: {outcome:?}", work.request.path);
    Ok(())
}

fn send_http1(peer: Peer, features: Features, folder: &Path) -> anyhow::Result<()> {
    // Some of the clients queue.
    let proxy = peer.start(Setup { features, limit: CONNECTIONS as u32 - 1, ..Setup::HTTP1 }, folder)?;
    let tls = features.tls.then(|| crowd::tls_config(folder)).transpose()?;
    for request in http1_requests(features) {
        std::thread::scope(|scope| {
            let client = || repeat(&request, proxy.address, tls.as_ref());
            let clients: Vec<_> = (0..CONNECTIONS).map(|_| scope.spawn(client)).collect();
            clients.into_iter().try_for_each(|client| client.join().ok().context("a client panicked")?)
        })?;
    }
    // A browser's HTTP/2 in front of an HTTP/1 app. Our client for that has no TLS.
    if features == INGRESS {
        let get = Work { protocol: Protocol::Http2, features, ..Work::get("/1k", 1 << 10, CONNECTIONS) };
        let mut upload = get.clone();
        upload.request.body = Some(100_000);
        send(&proxy, &get.with_headers(&BROWSER_HEADERS))?;
        send(&proxy, &upload.with_headers(&[("content-length", "100000")]))?;
    }
    // An instrumented program writes its counts only when it exits by itself.
    proxy.stop()
}

fn http1_requests(features: Features) -> Vec<Vec<u8>> {
    let request = |path: &str, headers: &[(&str, &str)], body: Option<usize>| {
        let request = Work::get(path, 0, 1).with_headers(headers).request;
        load::http1::bytes("r0.example", &load::Request { body, ..request })
    };
    let forwarded = [("X-Forwarded-For", "192.0.2.1"), ("X-Forwarded-Proto", "https")];
    // An allow list refuses the requests of a proxy that is not trusted.
    let forwarded = if features.guards { &[][..] } else { &forwarded };
    let mut requests =
        ["/0", "/1k", "/64k", "/1m", "/chunked", "/events"].map(|path| request(path, &[], None)).to_vec();
    requests.extend([
        request("/1k", &[&BROWSER_HEADERS[..], forwarded].concat(), None),
        request("/1k", &[("Connection", "close")], None),
        request("/sink", &[], Some(10 << 10)),
        request("/sink", &[], Some(1 << 20)),
        b"POST /1k HTTP/1.1\r\nHost: r0.example\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n0\r\n\r\n".to_vec(),
    ]);
    requests
}

trait Duplex: Read + Write {}

impl<S: Read + Write> Duplex for S {}

/// Sends the request for [`TIME`], on a new connection whenever the proxy closes one.
fn repeat(request: &[u8], to: SocketAddr, tls: Option<&Arc<ClientConfig>>) -> anyhow::Result<()> {
    let connect = || -> anyhow::Result<BufReader<Box<dyn Duplex>>> {
        let socket = crowd::connected(to, 0)?;
        let Some(config) = tls else { return Ok(BufReader::new(Box::new(socket))) };
        let session = ClientConnection::new(config.clone(), "localhost".try_into()?)?;
        Ok(BufReader::new(Box::new(StreamOwned::new(session, socket))))
    };
    let mut stream = connect()?;
    let began = Instant::now();
    loop {
        stream.get_mut().write_all(request)?;
        let keeps_alive = read_response(&mut stream)?;
        if began.elapsed() > TIME {
            return Ok(());
        }
        if !keeps_alive {
            stream = connect()?;
        }
    }
}

/// Reads a response, which must have status 200. Returns whether the connection stays open.
fn read_response(stream: &mut impl BufRead) -> anyhow::Result<bool> {
    let head = read_through(stream, "\r\n\r\n")?.to_ascii_lowercase();
    ensure!(head.starts_with("http/1.1 200"), "{head}");
    match head.lines().find_map(|line| line.strip_prefix("content-length: ")) {
        Some(length) => {
            let length: u64 = length.parse()?;
            ensure!(io::copy(&mut stream.take(length), &mut io::sink())? == length, "a body broke off");
        }
        None => drop(read_through(stream, "\r\n0\r\n\r\n")?),
    }
    Ok(!head.contains("connection: close"))
}

fn read_through(stream: &mut impl BufRead, end: &str) -> anyhow::Result<String> {
    let mut text = String::new();
    while !text.ends_with(end) {
        ensure!(stream.read_line(&mut text)? > 0, "a response broke off: {text}");
    }
    Ok(text)
}
