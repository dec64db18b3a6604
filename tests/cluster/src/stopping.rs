//! An app that measures its time between SIGTERM and SIGKILL. It speaks HTTP/1 and HTTP/2, and ends no request itself.
//!
//! It writes the file `/data/POD` when a request has opened, and after SIGTERM keeps writing the milliseconds since.

use bytes::Bytes;
use http_body_util::combinators::BoxBody;
use http_body_util::{BodyExt, Empty};
use hyper::body::{Body, Frame, Incoming};
use hyper::server::conn::{http1, http2};
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::{TokioExecutor, TokioIo};
use std::future::pending;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};
use tokio::net::{TcpListener, TcpStream};
use tokio::signal::unix::{SignalKind, signal};

pub(crate) async fn serve() -> anyhow::Result<()> {
    let mut term = signal(SignalKind::terminate())?;
    let listener = TcpListener::bind("0.0.0.0:8080").await?;
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(serve_connection(stream));
        }
    });
    term.recv().await;
    let signalled = Instant::now();
    loop {
        note(&signalled.elapsed().as_millis().to_string())?;
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

fn note(text: &str) -> anyhow::Result<()> {
    let file = format!("/data/{}", std::env::var("HOSTNAME")?);
    let draft = format!("{file}.draft");
    std::fs::write(&draft, text)?;
    Ok(std::fs::rename(draft, file)?)
}

async fn serve_connection(stream: TcpStream) -> anyhow::Result<()> {
    let is_http2 = crate::is_http2(&stream).await;
    let stream = TokioIo::new(stream);
    if is_http2 {
        http2::Builder::new(TokioExecutor::new()).serve_connection(stream, service_fn(respond)).await?;
    } else {
        http1::Builder::new().serve_connection(stream, service_fn(respond)).with_upgrades().await?;
    }
    Ok(())
}

async fn respond(request: Request<Incoming>) -> anyhow::Result<Response<BoxBody<Bytes, !>>> {
    let response = Response::builder();
    let Some(kind) = request.uri().path().strip_prefix("/open/") else {
        return Ok(response.body(Empty::new().boxed())?);
    };
    note("open")?;
    let response = match kind {
        "events" => response.header("content-type", "text/event-stream"),
        "grpc" => response.header("content-type", "application/grpc"),
        "websocket" => {
            tokio::spawn(async {
                let _socket = hyper::upgrade::on(request).await;
                pending::<()>().await;
            });
            response.status(101).header("connection", "upgrade").header("upgrade", "websocket")
        }
        _ => pending().await,
    };
    Ok(response.body(Endless.boxed())?)
}

struct Endless;

impl Body for Endless {
    type Data = Bytes;
    type Error = !;

    fn poll_frame(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, !>>> {
        Poll::Pending
    }
}
