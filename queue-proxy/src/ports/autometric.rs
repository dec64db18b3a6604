//! The port from which the autoscaler scrapes the stat of the last second (9090).

use crate::report::{Latest, WireReport};
use bytes::Bytes;
use http::header::{CONTENT_TYPE, HeaderValue};
use http::{Request, Response};
use http_proxy::body::Body;
use http_proxy::server::side;
use hyper::body::Incoming;
use runtime::shutdown::Shutdown;
use std::sync::Arc;
use tokio::net::TcpListener;

const METRICS_PATH: &str = "/metrics";

/// The content type of a stat. The autoscaler compares the whole value, so no parameter may be added.
const PROTOBUF: HeaderValue = HeaderValue::from_static("application/protobuf");

/// Serves until `shutdown` drains, which is after the main port has closed.
pub(crate) async fn serve(latest: Arc<Latest>, listener: TcpListener, shutdown: Shutdown) {
    side::serve(listener, shutdown, move |request| {
        let response = respond(&latest, &request);
        async move { response }
    })
    .await;
}

/// Responds with the latest stat. Any method and any `Accept` header are accepted, as in Knative.
fn respond(latest: &Latest, request: &Request<Incoming>) -> Response<Body> {
    if request.uri().path() != METRICS_PATH {
        return side::not_found();
    }
    let WireReport { stat, responses } = latest.get();
    let encoded = proto::responses::encode_with(&stat, responses);
    let mut response = Response::new(Body::full(Bytes::from(encoded)));
    response.headers_mut().insert(CONTENT_TYPE, PROTOBUF);
    response
}
