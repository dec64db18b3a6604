//! Programs that implement the released `Service` and `Handler` traits are still served, and the released gRPC
//! client still calls.

use http::{Request, Response};
use http_proxy::body::Body;
use http_proxy::body::incoming::Incoming;
use http_proxy::message::trust::Trust;
use http_proxy::protocol::h1::{self, Guess};
use http_proxy::server::downstream::Downstream;
use http_proxy::server::serve::Settings;
use http_proxy::server::worker::{Worker, Workers};
use plumbing::protocol::h1::{Answered, Called, Conditions, Connection, FastRequest, Handler, Options, Rules};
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

/// Holds each fast request once, and then sends it to an app on a new connection.
#[derive(Clone)]
struct Forwarder(SocketAddr);

impl Service for Forwarder {
    fn whole(&self, _: Arc<Downstream>, _: Request<Incoming>) -> impl Future<Output = Response<Body>> + use<> {
        std::future::ready(teapot())
    }

    fn rules(&self, _: &Downstream) -> Option<Rules> {
        Some(Rules::of([192, 0, 2, 9].into(), &Trust::everybody()))
    }

    async fn plain(&self, _: &Arc<Downstream>, mut request: FastRequest) -> Option<Answered<Body>> {
        let app = self.0;
        let answering = async move {
            let connection = Connection::<Body>::new(TcpStream::connect(app).await.unwrap());
            let status = match connection.call(&mut request).await {
                Called::Answered(source) => source.status(),
                Called::Whole(connection) => {
                    connection.answer(request.method().clone(), Options::default()).await.ok()?.status()
                }
                Called::NotSent | Called::Broken(_) => return None,
            };
            Some(Answered::Whole(Box::new(Response::builder().status(status).body(Body::empty()).unwrap())))
        };
        Some(Answered::Held(Box::pin(std::future::ready(Box::pin(answering) as _))))
    }
}

#[tokio::test]
async fn a_released_service_holds_and_forwards_fast_requests() {
    let app = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let shutdown = Shutdown::new();
    let workers = Workers::only(Worker::here(&shutdown, Budget::unlimited()));
    tokio::spawn(serve(listener, workers, Settings::default(), shutdown, Forwarder(app.local_addr().unwrap())));
    let mut client = TcpStream::connect(address).await.unwrap();
    for response in ["201 Created\r\ncontent-length: 0", "202 Accepted\r\ntransfer-encoding: chunked"] {
        client.write_all(b"POST /a HTTP/1.1\r\nhost: a\r\ncontent-length: 2\r\n\r\nhi").await.unwrap();
        let mut upstream = app.accept().await.unwrap().0;
        let request = read_until(&mut upstream, "\r\n\r\nhi").await;
        assert!(request.starts_with("POST /a ") && request.contains("X-Forwarded-For: 192.0.2.9\r\n"), "{request}");
        upstream.write_all(format!("HTTP/1.1 {response}\r\n\r\n").as_bytes()).await.unwrap();
        assert_eq!(read_until(&mut client, "\r\n\r\n").await[9..12], response[..3]);
    }
}

#[tokio::test]
async fn a_released_grpc_stream_exchanges_messages_until_its_status() {
    use plumbing::protocol::grpc::CallError;
    use plumbing::protocol::grpc::stream::{Event, Opening, Stream};

    let (client, server) = tokio::io::duplex(4096);
    tokio::spawn(async move {
        let mut connection = h2::server::handshake(server).await.unwrap();
        while let Some(Ok((request, respond))) = connection.accept().await {
            tokio::spawn(echo_then_abort(request.into_body(), respond));
        }
    });
    let opening = Opening { authority: "a", path: "/a.B/C", user_agent: "test", message_max: 16 };
    let mut stream = Stream::open(client, opening).await.unwrap();
    assert_eq!(stream.next().await, Ok(Event::Accepted));
    stream.send(b"hello").unwrap();
    assert_eq!(stream.next().await, Ok(Event::Message("hello".into())));
    assert!(stream.ping());
    assert_eq!(stream.next().await, Ok(Event::Pong));
    stream.finish();
    assert_eq!(stream.next().await, Err(CallError::Status { code: 10, message: String::new() }));
}

async fn echo_then_abort(mut request: h2::RecvStream, mut respond: h2::server::SendResponse<bytes::Bytes>) {
    let mut response = respond.send_response(Response::new(()), false).unwrap();
    while let Some(Ok(data)) = request.data().await {
        response.send_data(data, false).unwrap();
    }
    let aborted = [("grpc-status".parse().unwrap(), "10".parse().unwrap())];
    response.send_trailers(aborted.into_iter().collect()).unwrap();
}

async fn read_until(socket: &mut TcpStream, end: &str) -> String {
    let mut text = String::new();
    while !text.ends_with(end) {
        text.push(socket.read_u8().await.unwrap().into());
    }
    text
}
