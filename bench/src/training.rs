//! The load from which `deploy/build` takes the sidecar's profile.
//!
//! The compiler optimises code that this load leaves out for size, so it covers each common kind of request.
//! It uses only our own clients, because a build machine has no others.

use crate::clients::{BROWSER_HEADERS, Work};
use crate::load::{self, Pace};
use crate::peers::{self, Features, Peer, Setup};
use crate::{crowd, session};
use anyhow::{Context, bail, ensure};
use rustls::{ClientConfig, ClientConnection, StreamOwned};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Of each kind of request.
const TIME: Duration = Duration::from_millis(200);
const CONNECTIONS: usize = 8;

const FEATURES: [Features; 3] = [
    Features::NONE,
    Features { tls: true, ..Features::NONE },
    Features { access_log: true, tracing: true, ..Features::NONE },
];

/// Runs the load through the sidecar in `ZEROSCALE_BIN_DIR`, and fails if a request does.
pub(crate) fn run() -> anyhow::Result<()> {
    if let Some(why) = Peer::QueueProxy.missing() {
        bail!(why);
    }
    let folder = tempfile::tempdir()?;
    let folder = folder.path();
    peers::write_certificate(folder)?;
    let _apps = peers::apps(Ipv4Addr::LOCALHOST, folder)?;
    for features in FEATURES {
        send_http1(features, folder).with_context(|| format!("HTTP/1 with {features:?}"))?;
    }
    let mut websocket = Work::get("/", 0, CONNECTIONS);
    websocket.request.websocket = true;
    for work in [websocket, Work::h2c_unary(), Work::h2c_64k(), Work::grpc_unary(), Work::grpc_stream()] {
        let sidecar = Peer::QueueProxy.start(Setup { protocol: work.protocol, ..Setup::HTTP1 }, folder)?;
        session::works(&sidecar, &work)?;
        let outcome = work.own(sidecar.address, Pace::Closed, 3 * TIME)?;
        ensure!(outcome.errors == 0, "{}: {outcome:?}", work.request.path);
        sidecar.stop()?;
    }
    Ok(())
}

fn send_http1(features: Features, folder: &Path) -> anyhow::Result<()> {
    let sidecar = Peer::QueueProxy.start(Setup { features, ..Setup::HTTP1 }, folder)?;
    let tls = features.tls.then(|| crowd::tls_config(folder)).transpose()?;
    for request in http1_requests() {
        std::thread::scope(|scope| {
            let client = || repeat(&request, sidecar.address, tls.as_ref());
            let clients: Vec<_> = (0..CONNECTIONS).map(|_| scope.spawn(client)).collect();
            clients.into_iter().try_for_each(|client| client.join().ok().context("a client panicked")?)
        })?;
    }
    // An instrumented program writes its counts only when it exits by itself.
    sidecar.stop()
}

fn http1_requests() -> Vec<Vec<u8>> {
    let request = |path: &str, headers: &[(&str, &str)], body: Option<usize>| {
        let request = Work::get(path, 0, 1).with_headers(headers).request;
        load::http1::bytes("r0.example", &load::Request { body, ..request })
    };
    let forwarded = [("X-Forwarded-For", "192.0.2.1"), ("X-Forwarded-Proto", "https")];
    let mut requests =
        ["/0", "/1k", "/64k", "/1m", "/chunked", "/events"].map(|path| request(path, &[], None)).to_vec();
    requests.extend([
        request("/1k", &[&BROWSER_HEADERS[..], &forwarded].concat(), None),
        request("/1k", &[("Connection", "close")], None),
        request("/sink", &[], Some(10 << 10)),
        request("/sink", &[], Some(1 << 20)),
        b"POST /1k HTTP/1.1\r\nHost: r0.example\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n0\r\n\r\n".to_vec(),
    ]);
    requests
}

trait Duplex: Read + Write {}

impl<S: Read + Write> Duplex for S {}

/// Sends the request for [`TIME`], on a new connection whenever the sidecar closes one.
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
