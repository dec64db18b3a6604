//! A request's telemetry, as a program written against a release records it.

use super::*;
use http::Response;
use http_proxy::body::Body;
use http_proxy::body::incoming::Incoming;
use http_proxy::message::trust::Trust;
use http_proxy::released::fast_request::{FastRequest, Rules};
use http_proxy::released::handler::Answered;
use http_proxy::released::service::{HttpService, serve_port};
use http_proxy::server::downstream::Downstream;
use http_proxy::server::serve::Settings;
use http_proxy::server::worker::{Worker, Workers};
use runtime::clock::now;
use runtime::net::fds::Budget;
use runtime::shutdown::Shutdown;
use std::sync::Arc;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

fn tracing() -> Observer {
    let config =
        r#"{"requestMetrics":{"protocol":"prometheus"},"tracing":{"protocol":"http/protobuf","samplingRate":1}}"#;
    start(config, Compat::Better).0
}

#[track_caller]
fn assert_is_child(traceparent: &str) {
    assert_eq!(traceparent[..36], PARENT[..36]);
    assert_ne!(traceparent, PARENT);
}

#[test]
fn a_call_replaces_the_traceparent_in_a_header_map() {
    for is_to_pod in [false, true] {
        let mut parts = parts(&[("traceparent", PARENT), ("accept", "*/*")]);
        let mut telemetry = begin(&tracing(), &parts);
        if is_to_pod {
            telemetry.at_pod(&mut parts.headers, &"pod".into(), ([127, 0, 0, 1], 1).into());
        } else {
            telemetry.at_app(&mut parts.headers, now());
        }
        assert_eq!(parts.headers.len(), 2);
        assert_is_child(parts.headers["traceparent"].to_str().unwrap());
    }
}

#[test]
fn a_plain_request_is_counted() {
    let observer = counting(Compat::Better);
    let mut telemetry = observer.begin_plain(&Method::GET, b"shop", false, now());
    telemetry.at_app_plain(now(), 0);
    telemetry.answered_plain(201, now());
    telemetry.finish(outcome(201, End::Whole));
    assert_eq!(statuses(&observer), (vec!["201".into()], vec!["201".into()]));
}

/// Responds to a fast request with the `traceparent` that its app would get.
#[derive(Clone)]
struct Sidecar(Observer);

impl HttpService for Sidecar {
    fn general(&self, _: Arc<Downstream>, _: Request<Incoming>) -> impl Future<Output = Response<Body>> + use<> {
        std::future::ready(Response::new(Body::empty()))
    }

    fn rules(&self, downstream: &Downstream) -> Option<Rules> {
        self.0.supports_fast_path().then(|| Rules::of(downstream.ip(), &Trust::everybody()))
    }

    async fn fast(&self, downstream: &Arc<Downstream>, mut request: FastRequest) -> Option<Answered<Body>> {
        let mut telemetry = self.0.begin_fast(&request, downstream, now());
        telemetry.at_app_fast(&mut request, now());
        telemetry.answered_fast(200, now());
        telemetry.finish(outcome(200, End::Whole));
        let (_, traceparent) = request.headers().find(|(name, _)| name.eq_ignore_ascii_case(b"traceparent"))?;
        Some(Answered::Whole(Box::new(Response::new(Body::full(traceparent.to_vec().into())))))
    }
}

#[tokio::test]
async fn a_fast_request_is_counted_and_traced() {
    let observer = tracing();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
    let shutdown = Shutdown::new();
    let workers = Workers::only(Worker::here(&shutdown, Budget::unlimited()));
    tokio::spawn(serve_port(listener, workers, Settings::default(), shutdown, Sidecar(observer.clone())));
    let request = format!("GET / HTTP/1.1\r\nhost: shop\r\ntraceparent: {PARENT}\r\nconnection: close\r\n\r\n");
    client.write_all(request.as_bytes()).await.unwrap();
    let mut response = String::new();
    client.read_to_string(&mut response).await.unwrap();
    assert_is_child(response.split_once("\r\n\r\n").unwrap().1);
    assert_eq!(statuses(&observer), (vec!["200".into()], vec!["200".into()]));
}
