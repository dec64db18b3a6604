//! HTTP/2 without TLS through activator and sidecar, to an app that speaks it.

use bytes::Bytes;
use http::header::HeaderValue;
use http::{HeaderMap, Request, Response, Version};
use http_body_util::channel::{Channel, Sender};
use http_body_util::combinators::BoxBody;
use http_body_util::{BodyExt, Empty, Full};
use hyper::body::{Body, Frame, Incoming};
use hyper::client::conn::http2::SendRequest;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use model::service::HoldSlot;
use std::net::SocketAddr;
use tests::support::*;
use tokio::net::TcpStream;
use tokio::time::timeout;

/// Echoes each frame of the body as it comes; ends with a trailer. `/hang`
/// never answers. Counts what is inside.
async fn echo_app(inside: Counter) -> SocketAddr {
    http2_app(move |request| echo(request, inside.clone())).await
}

/// An app on hyper that speaks only HTTP/2.
async fn http2_app<F>(respond: impl Fn(Request<Incoming>) -> F + Clone + Send + 'static) -> SocketAddr
where
    F: Future<Output = Result<Response<BoxBody<Bytes, hyper::Error>>, !>> + Send + 'static,
{
    let server = hyper::server::conn::http2::Builder::new(TokioExecutor::new());
    TcpServer::start(ANY_PORT, move |stream| server.serve_connection(TokioIo::new(stream), service_fn(respond.clone())))
        .await
        .address
}

async fn echo(request: Request<Incoming>, inside: Counter) -> Result<Response<BoxBody<Bytes, hyper::Error>>, !> {
    let guard = inside.enter();
    if request.uri().path() == "/hang" {
        std::future::pending::<()>().await;
    }
    let authority = request.uri().authority().map(|host| host.to_string()).unwrap_or_default();
    let mut trailers = HeaderMap::new();
    trailers.insert("grpc-status", HeaderValue::from_static("0"));
    let body = request.into_body().with_trailers(async move {
        drop(guard);
        Some(Ok(trailers))
    });
    let mut response = Response::new(body.boxed());
    response.headers_mut().insert("x-authority", authority.parse().unwrap());
    Ok(response)
}

async fn client<B>(address: SocketAddr) -> SendRequest<B>
where
    B: Body + Send + Unpin + 'static,
    B::Data: Send,
    B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
{
    let stream = TcpStream::connect(address).await.unwrap();
    let (sender, driver) =
        hyper::client::conn::http2::handshake(TokioExecutor::new(), TokioIo::new(stream)).await.unwrap();
    tokio::spawn(driver);
    sender
}

fn request<B>(path: &str, body: B) -> Request<B> {
    let uri = format!("http://shop.example{path}");
    Request::post(uri).version(Version::HTTP_2).body(body).unwrap()
}

#[tokio::test]
async fn a_unary_call_keeps_host_body_and_trailers_even_from_zero() {
    let pod = TestSidecar::start(echo_app(Counter::default()).await, 1).await;
    let activator = TestActivator::start(1).await;
    let mut sender = client(activator.address).await;
    let call = tokio::spawn(async move { sender.send_request(request("/call", Full::<Bytes>::from("hello"))).await });
    until("it is held", || activator.held() == 1).await;
    activator.ready(&[("p", pod.address)]).await;
    let response = timeout(TIMEOUT, call).await.unwrap().unwrap().unwrap();
    assert_eq!(response.status(), 200);
    assert_eq!(response.headers()["x-authority"], "shop.example");
    let body = timeout(TIMEOUT, response.into_body().collect()).await.unwrap().unwrap();
    assert_eq!(body.trailers().unwrap()["grpc-status"], "0");
    assert_eq!(body.to_bytes(), "hello");
    until("the slot is free again", || activator.in_flight() == 0).await;
}

#[tokio::test]
async fn a_stream_flows_both_ways_at_once_and_holds_its_slot_until_it_ends() {
    let pod = TestSidecar::start(echo_app(Counter::default()).await, 1).await;
    let activator = TestActivator::start(1).await;
    activator.ready(&[("p", pod.address)]).await;
    let (mut write, body): (Sender<Bytes>, Channel<Bytes>) = Channel::new(4);
    let mut sender = client(activator.address).await;
    let response = sender.send_request(request("/stream", body));
    write.send_data(Bytes::from("one")).await.unwrap();
    let mut response = timeout(TIMEOUT, response).await.unwrap().unwrap().into_body();
    let mut next = async || -> Option<Frame<Bytes>> {
        timeout(TIMEOUT, response.frame()).await.expect("the echo comes").map(Result::unwrap)
    };
    assert_eq!(next().await.unwrap().into_data().unwrap(), "one");
    // More than the kept prefix, both ways.
    for _ in 0..20 {
        write.send_data(Bytes::from(vec![b'x'; 4096])).await.unwrap();
        let mut seen = 0;
        while seen < 4096 {
            seen += next().await.unwrap().into_data().unwrap().len();
        }
    }
    assert_eq!(activator.in_flight(), 1);
    drop(write);
    let last = next().await.unwrap();
    assert_eq!(last.into_trailers().unwrap()["grpc-status"], "0");
    until("the slot is free again", || activator.in_flight() == 0).await;
}

#[tokio::test]
async fn queued_uploads_leave_flow_control_window_for_the_active_one() {
    let pod = TestSidecar::start(echo_app(Counter::default()).await, 1).await;
    let activator = TestActivator::start(1).await;
    activator.ready(&[("p", pod.address)]).await;
    let body = Bytes::from(vec![b'x'; 3 << 20]);
    for address in [pod.address, activator.address] {
        let sender = client(address).await;
        let upload = |_| {
            let call = sender.clone().send_request(request("/upload", Full::new(body.clone())));
            tokio::spawn(async move { call.await.unwrap().into_body().collect().await.unwrap().to_bytes().len() })
        };
        let calls: Vec<_> = (0..8).map(upload).collect();
        for call in calls {
            assert_eq!(timeout(TIMEOUT, call).await.expect("its turn comes").unwrap(), body.len());
        }
    }
}

/// A client that says when, and why, it gives up.
async fn bare_client(address: SocketAddr) -> h2::client::SendRequest<Bytes> {
    let stream = TcpStream::connect(address).await.unwrap();
    let (sender, driver) = h2::client::handshake(stream).await.unwrap();
    tokio::spawn(driver);
    sender.ready().await.unwrap()
}

#[tokio::test]
async fn a_reset_upload_never_looks_complete() {
    let (seen, mut ends) = tokio::sync::mpsc::unbounded_channel();
    let begun = Counter::default();
    let counter = begun.clone();
    let app = http2_app(move |request| {
        let seen = seen.clone();
        counter.enter();
        async move {
            seen.send(request.into_body().collect().await.is_ok()).unwrap();
            Ok(Response::default())
        }
    })
    .await;
    let pod = TestSidecar::start(app, 1).await;
    for (n, reason) in [h2::Reason::NO_ERROR, h2::Reason::CANCEL].into_iter().enumerate() {
        let mut sender = bare_client(pod.address).await;
        let (_answer, mut body) = sender.send_request(request("/upload", ()), false).unwrap();
        body.send_data(Bytes::from("half"), false).unwrap();
        until("the app has it", || begun.received() == n + 1).await;
        body.send_reset(reason);
        assert!(!timeout(TIMEOUT, ends.recv()).await.unwrap().unwrap(), "{reason}");
    }
}

#[tokio::test]
async fn a_refused_stream_is_retried() {
    let app = listen(|stream| async move {
        let Ok(mut connection) = h2::server::handshake(stream).await else { return };
        let mut refuses = true;
        while let Some(Ok((_, mut response))) = connection.accept().await {
            if std::mem::replace(&mut refuses, false) {
                response.send_reset(h2::Reason::REFUSED_STREAM);
                continue;
            }
            response.send_response(Response::new(()), true).unwrap();
        }
    })
    .await;
    let pod = TestSidecar::start(app, 10).await;
    let mut sender = bare_client(pod.address).await;
    let (response, _) = sender.send_request(request("/", ()), true).unwrap();
    assert_eq!(timeout(TIMEOUT, response).await.unwrap().unwrap().status(), 200);
}

#[tokio::test]
async fn a_stream_that_its_client_resets_frees_its_place_waiting_or_running() {
    let inside = Counter::default();
    let pod = TestSidecar::with(echo_app(inside.clone()).await, 1, |config| config.hold_slot = HoldSlot::Never).await;
    let activator = TestActivator::start(1).await;
    let mut sender = client(activator.address).await;
    let waiting = tokio::spawn(sender.send_request(request("/hang", Empty::<Bytes>::new())));
    until("it is held", || activator.held() == 1).await;
    waiting.abort();
    until("its place is free", || activator.held() == 0).await;
    activator.ready(&[("p", pod.address)]).await;
    let running = tokio::spawn(sender.send_request(request("/hang", Empty::<Bytes>::new())));
    until("it is at the app", || inside.in_flight() == 1).await;
    running.abort();
    until("app and slot are free", || inside.in_flight() == 0 && activator.in_flight() == 0).await;
}

#[tokio::test]
async fn many_streams_of_one_connection_share_the_limit_in_order() {
    let inside = Counter::default();
    let pod = TestSidecar::start(echo_app(inside.clone()).await, 3).await;
    let activator = TestActivator::start(3).await;
    activator.ready(&[("p", pod.address)]).await;
    let mut sender = client(activator.address).await;
    let calls: Vec<_> = (0..200)
        .map(|n| {
            let response = sender.send_request(request("/call", Full::<Bytes>::from(format!("call {n}"))));
            tokio::spawn(async move { response.await.unwrap().into_body().collect().await.unwrap().to_bytes() })
        })
        .collect();
    for (n, call) in calls.into_iter().enumerate() {
        assert_eq!(timeout(TIMEOUT, call).await.unwrap().unwrap(), format!("call {n}"));
    }
    until("all slots are free again", || activator.in_flight() == 0 && activator.held() == 0).await;
}
