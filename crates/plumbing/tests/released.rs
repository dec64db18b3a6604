//! Programs that implement the released `Service` and `Handler` traits are still served.

use http::{Request, Response};
use http_proxy::body::Body;
use http_proxy::body::incoming::Incoming;
use http_proxy::protocol::h1::{self, Guess};
use http_proxy::server::downstream::Downstream;
use http_proxy::server::serve::Settings;
use http_proxy::server::worker::{Worker, Workers};
use plumbing::protocol::h1::{Conditions, Handler};
use plumbing::server::serve::{Service, serve};
use runtime::net::fds::Budget;
use runtime::shutdown::Shutdown;
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

#[derive(Clone)]
struct Teapot;

fn teapot() -> Response<Body> {
    Response::builder().status(418).body(Body::empty()).unwrap()
}

impl Service for Teapot {
    fn whole(
        &self,
        _: Arc<Downstream>,
        _: Request<Incoming>,
    ) -> impl Future<Output = Response<Body>> + Send + 'static + use<> {
        std::future::ready(teapot())
    }
}

impl Handler<Body> for Teapot {
    async fn whole(&self, _: Request<h1::Incoming>) -> Response<Body> {
        teapot()
    }
}

async fn assert_teapot(address: SocketAddr) {
    let mut client = TcpStream::connect(address).await.unwrap();
    client.write_all(b"GET / HTTP/1.1\r\nhost: a\r\nconnection: close\r\n\r\n").await.unwrap();
    let mut response = String::new();
    client.read_to_string(&mut response).await.unwrap();
    assert!(response.starts_with("HTTP/1.1 418"), "{response}");
}

#[tokio::test]
async fn a_released_service_is_served() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let shutdown = Shutdown::new();
    let workers = Workers::only(Worker::here(&shutdown, Budget::unlimited()));
    tokio::spawn(serve(listener, workers, Settings::default(), shutdown, Teapot));
    assert_teapot(address).await;
}

#[tokio::test]
async fn a_released_handler_is_served() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let worker = Worker::here(&Shutdown::new(), Budget::unlimited());
    let serving = async {
        let (socket, _) = listener.accept().await.unwrap();
        let settings = h1::Settings::default();
        let conditions = Conditions { settings: &settings, wheel: worker.wheel(), gone: |_| Guess::Here, plain: None };
        plumbing::protocol::h1::serve(socket, conditions, std::future::pending(), Teapot).await;
    };
    tokio::join!(serving, assert_teapot(address));
}
