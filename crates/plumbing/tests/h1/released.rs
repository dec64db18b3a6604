//! Programs that implement the released `Service` and `Handler` traits are still served.

use crate::raw::Raw;
use http::{Request, Response};
use plumbing::body::Body;
use plumbing::body::incoming::Incoming;
use plumbing::net::fds::Budget;
use plumbing::protocol::h1::{self, Conditions, Guess, Handler};
use plumbing::runtime::shutdown::Shutdown;
use plumbing::server::downstream::Downstream;
use plumbing::server::serve::{Service, Settings, serve};
use plumbing::server::worker::{Worker, Workers};
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::net::TcpListener;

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
    let mut client = Raw::connect(address).await;
    client.say("GET / HTTP/1.1\r\nhost: a\r\nconnection: close\r\n\r\n").await;
    let (response, _) = client.rest().await;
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
        h1::serve(socket, conditions, std::future::pending(), Teapot).await;
    };
    tokio::join!(serving, assert_teapot(address));
}
