//! The app of `tests::support::apps` in Rust, on hyper's server.

use bytes::Bytes;
use http::header::{CONNECTION, CONTENT_TYPE, UPGRADE};
use http::{HeaderMap, Request, Response, StatusCode};
use http_body_util::channel::Channel;
use http_body_util::combinators::BoxBody;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use std::net::SocketAddr;
use tests::support::apps::EVENTS;
use tests::support::*;
use tokio::sync::Semaphore;

/// `/next` adds a permit, and each wait takes one.
static TURNS: Semaphore = Semaphore::const_new(0);

type Reply = Response<BoxBody<Bytes, hyper::Error>>;

/// Starts it; it lives as long as the test.
pub(crate) async fn start() -> SocketAddr {
    let builder = hyper::server::conn::http1::Builder::new();
    let serve = move |stream| builder.serve_connection(TokioIo::new(stream), service_fn(reply)).with_upgrades();
    TcpServer::start(ANY_PORT, serve).await.address
}

async fn reply(request: Request<Incoming>) -> Result<Reply, hyper::Error> {
    let path = request.uri().path().to_owned();
    if request.headers().contains_key(UPGRADE) {
        return Ok(switch(request));
    }
    Ok(match path.as_str() {
        "/echo" => whole(request.into_body().collect().await?.to_bytes()),
        "/stream" => stream(),
        "/wait" => {
            TURNS.acquire().await.unwrap().forget();
            whole(Bytes::from("done"))
        }
        "/next" => {
            TURNS.add_permits(1);
            whole(Bytes::from("ok"))
        }
        _ => whole(Bytes::from("ok")),
    })
}

fn whole(body: Bytes) -> Reply {
    Response::new(Full::new(body).map_err(|never| never).boxed())
}

fn stream() -> Reply {
    let (mut sender, body) = Channel::<Bytes, hyper::Error>::new(1);
    tokio::spawn(async move {
        for number in 0..EVENTS {
            let event = format!("data: {number}\n\n");
            if sender.send_data(Bytes::from(event)).await.is_err() {
                return;
            }
            TURNS.acquire().await.unwrap().forget();
        }
    });
    let mut reply = Response::new(body.boxed());
    reply.headers_mut().insert(CONTENT_TYPE, "text/event-stream".parse().unwrap());
    reply
}

/// To a websocket that echoes.
fn switch(mut request: Request<Incoming>) -> Reply {
    let upgrade = hyper::upgrade::on(&mut request);
    tokio::spawn(async move {
        if let Ok(upgraded) = upgrade.await {
            let (reader, writer) = websocket::server(TokioIo::new(upgraded));
            let _ = websocket::echo(reader, writer).await;
        }
    });
    let key = request.headers()["sec-websocket-key"].to_str().unwrap();
    let mut reply = whole(Bytes::new());
    *reply.status_mut() = StatusCode::SWITCHING_PROTOCOLS;
    let mut fields = HeaderMap::new();
    fields.insert(CONNECTION, "Upgrade".parse().unwrap());
    fields.insert(UPGRADE, "websocket".parse().unwrap());
    fields.insert("sec-websocket-accept", websocket::accept_key(key).parse().unwrap());
    *reply.headers_mut() = fields;
    reply
}
