//! CPU time per request for ordinary traffic: browsers, load balancers and larger bodies.

use super::Row;
use super::rounds::{Rounds, Sharing};
use crate::clients::{BROWSER_HEADERS, Work};
use crate::peers::{Features, Peer, Protocol, Setup};
use crate::session::Session;

const INGRESS: &[Peer] = &[Peer::Ingress, Peer::Nginx, Peer::Haproxy];
const PAIR: &[Peer] = &[Peer::Both, Peer::NginxPair, Peer::HaproxyPair, Peer::MultiplexedHaproxies];

const BALANCER_HEADERS: [(&str, &str); 7] = [
    ("X-Forwarded-For", "192.0.2.7, 198.51.100.4"),
    ("X-Forwarded-Proto", "https"),
    ("X-Forwarded-Port", "443"),
    ("Accept", "application/json"),
    ("Accept-Encoding", "gzip"),
    ("X-Request-Id", "3f1c9a52-7be0-4ac1-9c3e-1f2d3c4b5a69"),
    ("Traceparent", "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-00"),
];
const TOKEN_BYTES: usize = 1500;

macro_rules! row {
    ($name:literal, $about:literal, $peers:expr, $work:expr) => {
        Row {
            name: $name,
            about: $about,
            needs: super::SIDECAR_AND_ACTIVATOR,
            run: |session| run(session, $name, $peers, $work),
        }
    };
}

pub(crate) const INGRESS_ROWS: &[Row] = &[
    row!("browser", "a browser's GET, HTTP/2 over TLS, 64 connections", INGRESS, browser(get(64))),
    row!("browser-page", "the same, 64 KiB, 12 connections of 6 streams", INGRESS, browser(page())),
    row!("browser-upload", "the same, POST of 100 kB, 16 connections", INGRESS, browser(post(100_000, 16))),
    row!(
        "balancer-h2",
        "a load balancer's GET, HTTP/2, 4 connections of 16 streams",
        INGRESS,
        in_http2(balancer(Work { streams: 16, ..get(4) }))
    ),
    row!(
        "balancer-5k",
        "a load balancer's GET with 5 kB of headers, 64 connections",
        INGRESS,
        balancer(get(64)).with_headers(&[("Cookie", &format!("sso={}", noise(3000)))])
    ),
];

pub(crate) const PAIR_ROWS: &[Row] = &[
    row!("browser-pair", "the pair: a browser's GET, HTTP/2 over TLS, 64 connections", PAIR, browser(get(64))),
    row!("balancer-pair", "the pair: a load balancer's GET, 64 connections", PAIR, balancer(get(64))),
    row!("balancer-post-20k", "the same, POST of 20 kB", PAIR, balancer(post(20_000, 64))),
    row!("balancer-post-100k", "the same, POST of 100 kB, 16 connections", PAIR, balancer(post(100_000, 16))),
];

fn get(connections: usize) -> Work {
    Work::get("/1k", 1 << 10, connections)
}

fn page() -> Work {
    Work { streams: 6, ..Work::get("/64k", 64 << 10, 12) }
}

fn post(bytes: usize, connections: usize) -> Work {
    let mut work = get(connections).with_headers(&[("Content-Type", "application/json")]);
    work.request.body = Some(bytes);
    work.features.large_buffers = true;
    work
}

fn browser(mut work: Work) -> Work {
    work.features.tls = true;
    in_http2(work.with_headers(&BROWSER_HEADERS))
}

pub(super) fn balancer(mut work: Work) -> Work {
    work.features.balanced = true;
    let token = format!("Bearer {}", noise(TOKEN_BYTES));
    work.with_headers(&BALANCER_HEADERS).with_headers(&[("Authorization", &token)])
}

fn in_http2(mut work: Work) -> Work {
    work.features.http2_clients = true;
    Work { protocol: Protocol::Http2, ..work }
}

/// Text that compresses as badly as a real token.
fn noise(length: usize) -> String {
    let mut draw = fastrand::Rng::with_seed(1);
    (0..length).map(|_| draw.alphanumeric()).collect()
}

fn run(session: &mut Session, name: &'static str, peers: &[Peer], work: Work) -> anyhow::Result<()> {
    let features = Features { ingress: true, ..work.features };
    let setup = Setup { features, ..Setup::HTTP1 };
    let peers = session.present(&Peer::with_other_haproxy(peers));
    let rounds = Rounds { row: name, peers: &peers, setup, sharing: Sharing::Turns };
    let folder = session.folder().to_owned();
    match work.protocol {
        Protocol::Http1 => {
            let work = work.with_headers(&[("Host", "r0.example")]);
            rounds.saturate(session, |to, time| work.wrk(to, time, &folder))
        }
        Protocol::Http2 => {
            let work = work.with_headers(&[(":authority", "r0.example")]);
            rounds.saturate(session, |to, time| work.h2load(to, time, &folder))
        }
    }
}
