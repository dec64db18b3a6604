//! The port that the autoscaler scrapes (9090): the stat of the last second.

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

const METRICS: &str = "/metrics";

/// The autoscaler compares the whole value: no parameter may be added.
const PROTOBUF: HeaderValue = HeaderValue::from_static("application/protobuf");

/// Serves until `shutdown` drains, which is after the main port has closed.
pub(crate) async fn serve(latest: Arc<Latest>, listener: TcpListener, shutdown: Shutdown) {
    side::serve(listener, shutdown, move |request| {
        let answer = answer(&latest, &request);
        async move { answer }
    })
    .await;
}

/// Accepts any method and any `Accept`, as Knative does.
fn answer(latest: &Latest, request: &Request<Incoming>) -> Response<Body> {
    if request.uri().path() != METRICS {
        return side::not_found();
    }
    let WireReport { stat, responses } = latest.get();
    let mut response = Response::new(Body::full(Bytes::from(proto::responses::encode_with(&stat, responses))));
    response.headers_mut().insert(CONTENT_TYPE, PROTOBUF);
    response
}
