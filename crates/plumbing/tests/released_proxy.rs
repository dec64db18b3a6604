//! A proxy that is written against a release, and names only that release's paths, still carries requests.

use http::{Request, Response, Version};
use http_body_util::BodyExt;
use model::revision::Timeouts;
use plumbing::body::deadline::Deadlines;
use plumbing::body::incoming::Incoming;
use plumbing::body::meter::{Ended, Meter};
use plumbing::body::{Body, Origin};
use plumbing::client::{Answer, SendError, SendOptions};
use plumbing::fds::Budget;
use plumbing::message::reason::Reason;
use plumbing::message::trust::Trust;
use plumbing::message::view::{Headers, RequestHead};
use plumbing::protocol::h1::{self, Answered, Connection, FastRequest, Options, Relay, Rules};
use plumbing::server::downstream::Downstream;
use plumbing::server::serve::{HttpService, Settings, serve_port};
use plumbing::server::tunnel::{self, Limits};
use plumbing::server::worker::{Worker, Workers};
use plumbing::shutdown::Shutdown;
use std::future::{pending, poll_fn};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

const PATIENT: Timeouts =
    Timeouts { total: Duration::from_secs(3600), response_start: None, idle: None, upgrade: None };

/// Sends every request to one pod. A fast request takes the general path until a connection is pooled.
#[derive(Clone)]
struct Proxy {
    pod: SocketAddr,
    relayed: mpsc::UnboundedSender<(Ended, usize)>,
    tunnels: Shutdown,
}

fn edit(request: &mut impl RequestHead) {
    let (path, query) = request.path_and_query();
    let target = format!("/v2{path}{query}");
    let seen = format!("{} {}", request.method(), request.host());
    let secret = request.header("x-secret").unwrap_or(b"none").to_vec();
    request.set_target(&target);
    request.set_header("x-seen", seen.as_bytes());
    request.append_header("x-was-secret", &secret);
    request.remove_headers(|name| name.eq_ignore_ascii_case(b"x-secret"));
}

impl Proxy {
    async fn forward(&self, worker: &Worker, request: Request<Body>) -> Response<Body> {
        let deadlines = Deadlines::start(worker.wheel(), &PATIENT);
        match worker.pool().send(self.pod, request, SendOptions::default()).await {
            Ok(response) => response.map(|body| Body::carried(body, Origin::Pod, deadlines, Box::new(()))),
            Err(_) => Response::builder().status(502).body(Body::empty()).unwrap(),
        }
    }

    async fn upgrade(&self, worker: &Worker, request: Request<Incoming>) -> Response<Body> {
        let client = request.body().on_upgrade().unwrap();
        let sent = worker.pool().send_to_app(self.pod, request.map(Body::incoming), SendOptions::default()).await;
        let mut response = sent.ok().unwrap();
        let app = response.body_mut().take_upgraded().unwrap();
        tunnel::open((client, app), false, Limits { idle: None, life: None }, worker, &self.tunnels, Box::new(()));
        response.map(|_| Body::empty())
    }
}

impl HttpService for Proxy {
    fn general(
        &self,
        downstream: Arc<Downstream>,
        request: Request<Incoming>,
    ) -> impl Future<Output = Response<Body>> + use<> {
        let proxy = self.clone();
        async move {
            if request.headers().contains_key("upgrade") {
                return proxy.upgrade(&downstream.worker, request).await;
            }
            let (mut parts, body) = request.into_parts();
            edit(&mut parts);
            proxy.forward(&downstream.worker, Request::from_parts(parts, Body::incoming(body))).await
        }
    }

    fn rules(&self, downstream: &Downstream) -> Option<Rules> {
        Some(Rules::to_pods(downstream.ip(), &Trust::everybody()))
    }

    async fn fast(&self, downstream: &Arc<Downstream>, mut request: FastRequest) -> Option<Answered<Body>> {
        let worker = &downstream.worker;
        let now = Instant::now();
        edit(&mut request);
        request.shrink();
        let deadlines = request.limits(worker.wheel(), &PATIENT, now);
        // A retry addresses a request a second time.
        request.to_pod("lost-pod", None, true);
        request.to_pod("pod", None, true);
        let is_retryable = request.is_retryable();
        let response = match worker.pool().call(self.pod, request, is_retryable, now).await {
            Answer::Plain(mut source, home) => {
                source.set_header("x-path", b"fast");
                let meter = Counter { bytes: 0, report: self.relayed.clone() };
                return Some(Answered::Relay(Box::new(Relay::new(source, home, deadlines, meter))));
            }
            Answer::Whole(result, _) => {
                result.ok()?.map(|body| Body::carried(body, Origin::Pod, deadlines, Box::new(())))
            }
            Answer::NotSent(request) => {
                let (parts, body) = request.into_general();
                self.forward(worker, Request::from_parts(parts, Body::full(body))).await
            }
        };
        Some(Answered::Whole(Box::new(response)))
    }
}

struct Counter {
    bytes: usize,
    report: mpsc::UnboundedSender<(Ended, usize)>,
}

impl Meter for Counter {
    fn passed(&mut self, bytes: usize) {
        self.bytes += bytes;
    }

    fn ended(&mut self, how: Ended, _: Instant) {
        let _ = self.report.send((how, self.bytes));
    }
}

/// Returns a client of a new proxy, its pod's listener, and the ends of the responses that it relays.
async fn start() -> (TcpStream, TcpListener, mpsc::UnboundedReceiver<(Ended, usize)>) {
    let pod = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let shutdown = Shutdown::new();
    let workers = Workers::only(Worker::here(&shutdown, Budget::unlimited()));
    let (relayed, ends) = mpsc::unbounded_channel();
    let proxy = Proxy { pod: pod.local_addr().unwrap(), relayed, tunnels: shutdown.clone() };
    tokio::spawn(serve_port(listener, workers, Settings::default(), shutdown, proxy));
    (TcpStream::connect(address).await.unwrap(), pod, ends)
}

/// Reads up to `end`, and returns that text in lower case.
async fn read_until(socket: &mut TcpStream, end: &str) -> String {
    let mut text = String::new();
    while !text.ends_with(end) {
        text.push(socket.read_u8().await.unwrap().into());
    }
    text.to_lowercase()
}

#[track_caller]
fn assert_has(head: &str, lines: &[&str]) {
    for line in lines {
        assert_eq!(head.lines().filter(|other| other == line).count(), 1, "{line:?} in {head}");
    }
}

const GET: &[u8] = b"GET /a?b HTTP/1.1\r\nhost: shop\r\nx-secret: 1\r\n\r\n";
const OK: &[u8] = b"HTTP/1.1 200 OK\r\ncontent-length: 5\r\n\r\nhello";

#[tokio::test]
async fn fast_requests_are_edited_addressed_and_relayed() {
    let (mut client, pod, mut ends) = start().await;
    let edited = ["get /v2/a?b http/1.1", "x-seen: get shop", "x-was-secret: 1", "x-forwarded-for: 127.0.0.1"];
    client.write_all(GET).await.unwrap();
    let mut upstream = pod.accept().await.unwrap().0;
    assert_has(&read_until(&mut upstream, "\r\n\r\n").await, &edited);
    upstream.write_all(OK).await.unwrap();
    assert!(!read_until(&mut client, "hello").await.contains("x-path"));

    client.write_all(GET).await.unwrap();
    let head = read_until(&mut upstream, "\r\n\r\n").await;
    assert_has(&head, &edited);
    assert_has(&head, &["host: pod", "k-original-host: shop", "k-proxy-request: activator"]);
    assert!(!head.contains("x-secret") && !head.contains("lost-pod"), "{head}");
    upstream.write_all(OK).await.unwrap();
    assert_has(&read_until(&mut client, "hello").await, &["http/1.1 200 ok", "x-path: fast"]);
    assert_eq!(ends.recv().await, Some((Ended::Whole, 5)));

    // The handler gets a response that a proxy has generated as a whole.
    client.write_all(GET).await.unwrap();
    read_until(&mut upstream, "\r\n\r\n").await;
    upstream
        .write_all(b"HTTP/1.1 503 No\r\nx-zeroscale-reason: draining\r\ncontent-length: 4\r\n\r\nlate")
        .await
        .unwrap();
    let response = read_until(&mut client, "late").await;
    assert!(response.starts_with("http/1.1 503") && !response.contains("x-path"), "{response}");

    client.write_all(GET).await.unwrap();
    read_until(&mut upstream, "\r\n\r\n").await;
    upstream.write_all(&OK[..OK.len() - 2]).await.unwrap();
    read_until(&mut client, "hel").await;
    drop(upstream);
    assert_eq!(ends.recv().await, Some((Ended::Broken, 3)));
}

#[tokio::test]
async fn a_general_request_streams_in_both_directions() {
    let (mut client, pod, _ends) = start().await;
    client.write_all(b"PUT /a HTTP/1.1\r\nhost: shop\r\ntransfer-encoding: chunked\r\n\r\n3\r\none\r\n").await.unwrap();
    let mut upstream = pod.accept().await.unwrap().0;
    let head = read_until(&mut upstream, "one").await;
    assert_has(&head, &["put /v2/a http/1.1", "x-seen: put shop", "x-was-secret: none"]);
    client.write_all(b"3\r\ntwo\r\n0\r\n\r\n").await.unwrap();
    read_until(&mut upstream, "two\r\n0\r\n\r\n").await;
    upstream.write_all(b"HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n5\r\nthree\r\n").await.unwrap();
    assert!(read_until(&mut client, "three").await.starts_with("http/1.1 200"));
    upstream.write_all(b"4\r\nfour\r\n0\r\n\r\n").await.unwrap();
    read_until(&mut client, "four\r\n0\r\n\r\n").await;
}

#[tokio::test]
async fn an_upgrade_becomes_a_tunnel() {
    let (mut client, pod, _ends) = start().await;
    client.write_all(b"GET / HTTP/1.1\r\nhost: a\r\nconnection: upgrade\r\nupgrade: chat\r\n\r\n").await.unwrap();
    let mut upstream = pod.accept().await.unwrap().0;
    read_until(&mut upstream, "\r\n\r\n").await;
    upstream.write_all(b"HTTP/1.1 101 Go\r\nconnection: upgrade\r\nupgrade: chat\r\n\r\nping").await.unwrap();
    assert!(read_until(&mut client, "ping").await.starts_with("http/1.1 101"));
    client.write_all(b"pong").await.unwrap();
    assert_eq!(read_until(&mut upstream, "pong").await, "pong");
}

fn get() -> Request<Body> {
    Request::get("/").header("host", "a").body(Body::empty()).unwrap()
}

/// Accepts a connection, reads a request's head, and writes `response`.
async fn respond(pod: &TcpListener, response: &[u8]) -> TcpStream {
    let mut upstream = pod.accept().await.unwrap().0;
    read_until(&mut upstream, "\r\n\r\n").await;
    upstream.write_all(response).await.unwrap();
    upstream
}

#[tokio::test]
async fn a_body_that_nobody_reads_releases_its_guard_at_its_deadline() {
    let pod = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let shutdown = Shutdown::new();
    let worker = Worker::here(&shutdown, Budget::unlimited());
    let sending = worker.pool().send(pod.local_addr().unwrap(), get(), SendOptions::default());
    let (response, _upstream) = tokio::join!(sending, respond(&pod, &OK[..OK.len() - 5]));
    let deadlines = Deadlines::start(worker.wheel(), &Timeouts { total: Duration::from_millis(20), ..PATIENT });
    assert_eq!(deadlines.next().1, Reason::TotalTimeout);
    let (guard, released) = oneshot::channel::<()>();
    let body = Body::carried(response.ok().unwrap().into_body(), Origin::Pod, deadlines, Box::new(guard));
    released.await.unwrap_err();
    assert!(matches!(body.collect().await, Err(plumbing::body::BodyError::Limit(Reason::TotalTimeout))));
}

#[tokio::test]
async fn the_pool_says_why_a_request_has_failed() {
    let pod = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let shutdown = Shutdown::new();
    let worker = Worker::here(&shutdown, Budget::unlimited());
    let send = || worker.pool().send(pod.local_addr().unwrap(), get(), SendOptions::default());

    let (result, _upstream) = tokio::join!(send(), respond(&pod, b"nonsense\r\n\r\n"));
    assert_eq!(result.err().unwrap().into_reason().0, Reason::BadAnswer);

    let empty_settings = [0, 0, 0, 4, 0, 0, 0, 0, 0];
    let (result, _upstream) = tokio::join!(send(), respond(&pod, &empty_settings));
    let Err(SendError::OtherVersion { head }) = result else { panic!("the server speaks HTTP/2") };
    assert_eq!((head.uri.path(), head.version), ("/", Version::HTTP_11));
}

#[tokio::test]
async fn a_connection_passes_on_interim_responses_and_gives_an_unsent_request_back() {
    let pod = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = pod.local_addr().unwrap();
    let mut interims = Vec::new();
    let mut note = |status: http::StatusCode, fields: http::HeaderMap| interims.push((status, fields["link"].clone()));
    let options = Options { on_interim: Some(&mut note), ..Options::default() };
    let sending = Connection::new(TcpStream::connect(address).await.unwrap()).send(get(), options);
    let hinted = [b"HTTP/1.1 103 Early Hints\r\nlink: </a>\r\n\r\n", OK].concat();
    let (response, _upstream) = tokio::join!(sending, respond(&pod, &hinted));
    assert_eq!(response.ok().unwrap().into_body().collect().await.unwrap().to_bytes(), "hello");
    assert_eq!(interims, [(http::StatusCode::from_u16(103).unwrap(), "</a>".parse().unwrap())]);

    let closed = TcpStream::connect(address).await.unwrap();
    drop(pod.accept().await.unwrap());
    closed.readable().await.unwrap();
    let result = Connection::new(closed).send(get(), Options::default()).await;
    let Err(h1::SendError::NotSent { unsent, .. }) = result else { panic!("the connection was closed") };
    assert_eq!(unsent.into_request().ok().unwrap().headers()["host"], "a");
}

/// Holds each fast request once, and then responds with its target.
struct Holder;

impl h1::Handler<Body> for Holder {
    async fn whole(&self, _: Request<h1::Incoming>) -> Response<Body> {
        Response::new(Body::full("general".into()))
    }

    async fn plain(&self, request: FastRequest) -> Option<Answered<Body>> {
        let response = Response::new(Body::full(request.target().to_owned().into()));
        let answering = std::future::ready(Some(Answered::Whole(Box::new(response))));
        Some(Answered::Held(Box::pin(std::future::ready(Box::pin(answering) as _))))
    }
}

#[tokio::test]
async fn a_held_connection_resumes_and_is_handed_over_for_http2() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let worker = Worker::here(&Shutdown::new(), Budget::unlimited());
    let settings = h1::Settings::default();
    let gone = |_| h1::Guess::Here;
    let rules = || Some(Rules::of(address.ip(), &Trust::everybody()));
    let conditions = || h1::Conditions { settings: &settings, wheel: worker.wheel(), gone, plain: rules() };
    let serve_next = async || h1::serve(listener.accept().await.unwrap().0, conditions(), pending(), Holder).await;

    let mut client = TcpStream::connect(address).await.unwrap();
    client.write_all(GET).await.unwrap();
    let h1::End::Held(mut held) = serve_next().await else { panic!("the request is held") };
    let answering = poll_fn(|cx| held.poll_turn(worker.wheel(), &gone, cx)).await.unwrap();
    let (end, ()) = tokio::join!(h1::resume((held, answering), conditions(), pending(), Holder), async {
        read_until(&mut client, "/a?b").await;
        client.write_all(b"GET / HTTP/1.0\r\n\r\n").await.unwrap();
        read_until(&mut client, "general").await;
        drop(client);
    });
    assert!(matches!(end, h1::End::Closed));

    let preface = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
    let mut client = TcpStream::connect(address).await.unwrap();
    client.write_all(preface).await.unwrap();
    let h1::End::Http2(upgraded) = serve_next().await else { panic!("the client speaks HTTP/2") };
    let (mut socket, read) = upgraded.into_parts();
    assert_eq!(read, preface[..]);
    socket.write_all(b"frames").await.unwrap();
    assert_eq!(read_until(&mut client, "frames").await, "frames");
}
