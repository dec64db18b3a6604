//! CPU time per request with what production switches on, under wrk and oha.
//!
//! A row measures the sidecar; its `ingress-` twin measures the activator as an
//! ingress. They are separate because the peers get the same duties as ours.

use super::Row;
use super::cpu::saturate_and_offer;
use super::rounds::{Rounds, Sharing};
use crate::book::{CPU_OHA, Measure};
use crate::clients::Work;
use crate::direct::{EVENT, EVENTS};
use crate::peers::{Features, Peer, Setup};
use crate::process::find;
use crate::session::Session;
use std::time::Duration;

const USER_OHA: Measure = ("user CPU per request, oha", "us");

#[derive(Clone, Copy, PartialEq)]
enum Traffic {
    KeepAlive,
    NewConnections,
    Chunked,
    Events,
    Upload,
    Messages,
}

macro_rules! row {
    ($name:literal, $about:literal, $traffic:ident $(, $feature:ident: $value:expr)*) => {
        Row {
            name: $name,
            about: $about,
            needs: super::SIDECAR_AND_ACTIVATOR,
            run: |session| {
                let ingress = $name.starts_with("ingress");
                let websocket = Traffic::$traffic == Traffic::Messages;
                let features = Features { ingress, websocket, $($feature: $value,)* ..Features::NONE };
                run(session, $name, Traffic::$traffic, features)
            },
        }
    };
}

pub(super) const ROWS: &[Row] = &[
    row!("tls", "TLS, keep-alive", KeepAlive, tls: true),
    row!("tls-new", "TLS, a connection per request", NewConnections, tls: true),
    row!("new", "a connection per request", NewConnections),
    row!("chunked", "1 KiB in four chunks", Chunked),
    row!("sse", "20 server-sent events, 5 ms apart", Events, streaming: true),
    row!("upload", "POST of 1 MiB, 8 connections", Upload, streaming: true),
    row!("websocket", "a WebSocket message of 128 B and its reply", Messages),
    row!("log", "access log", KeepAlive, access_log: true),
    row!("tracing", "tracing at 1 %", KeepAlive, tracing: true),
    row!("log-tracing", "access log and tracing at 1 %", KeepAlive, access_log: true, tracing: true),
    row!("ingress", "GET, 1 KiB, one route", KeepAlive),
    row!("ingress-tls", "TLS, keep-alive", KeepAlive, tls: true),
    row!("ingress-tls-new", "TLS, a connection per request", NewConnections, tls: true),
    row!("ingress-new", "a connection per request", NewConnections),
    row!("ingress-chunked", "1 KiB in four chunks", Chunked),
    row!("ingress-sse", "20 server-sent events, 5 ms apart", Events, streaming: true),
    row!("ingress-upload", "POST of 1 MiB, 8 connections", Upload, streaming: true),
    row!("ingress-websocket", "a WebSocket message of 128 B and its reply", Messages),
    row!("ingress-log", "access log", KeepAlive, access_log: true),
    row!("ingress-tracing", "tracing at 1 %", KeepAlive, tracing: true),
    row!("ingress-guards", "allow list, body limit and rate limit", KeepAlive, guards: true),
    row!("ingress-routes", "1,000 routes, requested in turn", KeepAlive, routes: 1000),
    row!("ingress-workers", "two workers, not pinned", KeepAlive, workers: Some(2)),
];

fn peers(features: Features) -> &'static [Peer] {
    match features {
        Features { access_log: true, tracing: true, .. } => &[Peer::QueueProxy, Peer::Knative],
        Features { ingress: false, .. } => &[Peer::QueueProxy, Peer::Nginx, Peer::Haproxy],
        Features { guards: true, .. } => &[Peer::Ingress, Peer::Nginx],
        Features { routes: 1, workers: None, .. } => &[Peer::Ingress, Peer::Nginx, Peer::Haproxy],
        _ => &[Peer::Ingress, Peer::IngressBaseline, Peer::Nginx, Peer::Haproxy],
    }
}

fn work(traffic: Traffic, features: Features) -> Work {
    let mut work = match traffic {
        Traffic::KeepAlive | Traffic::NewConnections => Work::get("/1k", 1 << 10, 64),
        Traffic::Chunked => Work::get("/chunked", 1 << 10, 64),
        Traffic::Events => Work::get("/events", EVENTS * EVENT.len(), 128),
        Traffic::Upload => Work::get("/sink", 0, 8),
        Traffic::Messages => Work::get("/", 0, 64),
    };
    work.request.body = (traffic == Traffic::Upload).then_some(1 << 20);
    work.request.websocket = traffic == Traffic::Messages;
    work = work.with_headers(&[("Host", "r0.example")]);
    if traffic == Traffic::NewConnections {
        work = work.with_headers(&[("Connection", "close")]);
    }
    Work { features, ..work }
}

fn run(session: &mut Session, name: &'static str, traffic: Traffic, features: Features) -> anyhow::Result<()> {
    let work = work(traffic, features);
    let setup = Setup { features, ..Setup::HTTP1 };
    if traffic == Traffic::Messages {
        // Neither wrk nor oha speaks WebSocket.
        return saturate_and_offer(session, name, peers(features), setup, &work);
    }
    let peers = session.present(&Peer::with_other_haproxy(peers(features)));
    let sharing = if traffic == Traffic::Events { Sharing::OneAfterAnother } else { Sharing::Turns };
    let rounds = Rounds { row: name, peers: &peers, setup, sharing };
    let folder = session.folder().to_owned();
    rounds.saturate(session, |to, time| work.wrk(to, time, &folder))?;
    if find("oha").is_none() {
        return Ok(());
    }
    let time = Duration::from_millis(if session.options.quick { 200 } else { 1000 });
    let running = rounds.start(session, |to, time| work.oha(to, time, &folder))?;
    for round in 0..session.fewest_rounds() {
        for index in session.shuffled(running.len()) {
            rounds.measure(session, &running[index..=index], round, [CPU_OHA, USER_OHA], |to| {
                work.oha(to, time, &folder)
            })?;
        }
    }
    Ok(())
}
