//! Clients that leave, in whatever state: noticed at once, and what was done
//! for them ends.

use crate::clock::{NEVER, TIMEOUT, advance, without_timers};
use crate::raw::Raw;
use crate::served::{full, server_with, settings, streamed};
use http::{Request, Response};
use http_body_util::BodyExt;
use http_proxy::protocol::h1::{DisconnectHint, Incoming};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::{Notify, mpsc};

/// How long the server may take to notice, on a paused clock.
const NOTICED: Duration = Duration::from_millis(50);

/// Tells when it is dropped.
struct Held(mpsc::UnboundedSender<()>);

impl Drop for Held {
    fn drop(&mut self) {
        let _ = self.0.send(());
    }
}

/// How a handler treats the body of its request.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Reading {
    Nothing,
    OneFrame,
    AllOfIt,
    /// Answers, and leaves the answer unfinished.
    Answering,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Leaves {
    Reset,
    Close,
}

/// Lets a client leave, and waits until the server has noticed.
async fn leave(request: &str, reading: Reading, leaves: Leaves) {
    // The test's output names the case that hangs.
    println!("{:?} {reading:?} {leaves:?}", &request[..request.len().min(100)]);
    let started = Arc::new(Notify::new());
    let starting = started.clone();
    let (sender, mut dropped) = mpsc::unbounded_channel();
    let gone = Arc::new(AtomicBool::new(false));
    let asked = gone.clone();
    let handler = move |request: Request<Incoming>| {
        let held = Held(sender.clone());
        starting.notify_one();
        async move {
            let mut body = request.into_body();
            match reading {
                Reading::Nothing => {}
                Reading::OneFrame => drop(body.frame().await),
                Reading::AllOfIt => while let Some(Ok(_)) = body.frame().await {},
                Reading::Answering => {
                    let (frames, body) = streamed();
                    frames.data("first");
                    tokio::spawn(async move {
                        frames.dropped().await;
                        drop(held);
                    });
                    return Response::new(body);
                }
            }
            tokio::time::sleep(NEVER).await;
            drop(held);
            full("")
        }
    };
    let owner = move |_: DisconnectHint| asked.load(Ordering::Relaxed);
    let server = server_with(settings(), owner, handler).await;
    let mut client = Raw::connect(server.address).await;
    client.say(request).await;
    started.notified().await;
    advance(Duration::from_millis(80)).await;
    assert!(dropped.try_recv().is_err(), "{request:?} {reading:?}: dropped before the client left");
    gone.store(true, Ordering::Relaxed);
    match leaves {
        Leaves::Reset => client.reset(),
        Leaves::Close => drop(client),
    }
    advance(NOTICED).await;
    dropped.recv().await.unwrap();
}

#[tokio::test]
async fn a_client_that_leaves_is_noticed_whatever_its_request_and_the_handler_do() {
    let large = format!("POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 9000000\r\n\r\n{}", "x".repeat(150_000));
    let requests = [
        "GET / HTTP/1.1\r\nHost: h\r\n\r\n",
        "POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 4\r\n\r\nbody",
        "POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 4000\r\n\r\nbody",
        "POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n4\r\nbody\r\n",
        "POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n4\r\nbody\r\n0\r\n\r\n",
        "POST / HTTP/1.1\r\nHost: h\r\nExpect: 100-continue\r\nContent-Length: 4000\r\n\r\n",
        "GET / HTTP/1.1\r\nHost: h\r\n\r\nGET /next HTTP/1.1\r\nHost: h\r\n\r\n",
        &large,
    ];
    for request in requests {
        for reading in [Reading::Nothing, Reading::OneFrame, Reading::AllOfIt, Reading::Answering] {
            for leaves in [Leaves::Reset, Leaves::Close] {
                without_timers(leave(request, reading, leaves)).await;
            }
        }
    }
}

#[tokio::test]
async fn the_owner_decides_whether_an_ended_client_is_gone() {
    static STARTED: Notify = Notify::const_new();
    static KEPT: Notify = Notify::const_new();
    let (sender, mut dropped) = mpsc::unbounded_channel();
    let handler = move |_| {
        let held = Held(sender.clone());
        async move {
            STARTED.notify_one();
            KEPT.notified().await;
            drop(held);
            full("answered")
        }
    };
    let treat_as_gone = |hint| {
        assert_eq!(hint, DisconnectHint::Ended);
        true
    };
    let server = server_with(settings(), treat_as_gone, handler.clone()).await;
    let mut client = Raw::connect(server.address).await;
    client.say("GET / HTTP/1.1\r\nHost: h\r\n\r\n").await;
    STARTED.notified().await;
    client.half_close().await;
    tokio::time::timeout(TIMEOUT, dropped.recv()).await.unwrap().unwrap();
    assert_eq!(client.rest().await.0, "", "the handler was dropped before it responded");
    let keep_serving = |hint| {
        assert_eq!(hint, DisconnectHint::Ended);
        KEPT.notify_one();
        false
    };
    let server = server_with(settings(), keep_serving, handler).await;
    let mut client = Raw::connect(server.address).await;
    client.say("GET / HTTP/1.1\r\nHost: h\r\n\r\n").await;
    client.half_close().await;
    assert!(client.rest().await.0.ends_with("answered"));
}

#[tokio::test]
async fn a_connection_that_idles_ends_with_its_client() {
    let mut server = server_with(settings(), |_| false, |_| async { full("ok") }).await;
    for leaves in [Leaves::Reset, Leaves::Close] {
        let mut client = Raw::connect(server.address).await;
        client.say("GET / HTTP/1.1\r\nHost: h\r\n\r\n").await;
        client.until("ok").await;
        match leaves {
            Leaves::Reset => client.reset(),
            Leaves::Close => drop(client),
        }
        let ended = without_timers(server.ended.recv()).await;
        assert_eq!(ended.as_deref(), Some("closed"));
    }
}
