//! Serves `GET /record` as an endless stream of JSON lines. `Ask::parse` reads the query.

use crate::Autoscaler;
use crate::scaler::recording::Ask;
use crate::scaler::recording::stream::Recording;
use bytes::Bytes;
use http::header::{CONTENT_TYPE, HeaderValue};
use http::{Response, StatusCode};
use http_body_util::{Either, Full};

pub const PATH: &str = "/record";

/// An error message or a streamed recording.
pub type Body = Either<Full<Bytes>, Recording>;

/// Starts a recording. Responds with 400 to an invalid query, and with 503 if the autoscaler refuses.
pub fn answer(autoscaler: &Autoscaler, query: &str) -> Response<Body> {
    let ask = match Ask::parse(query) {
        Ok(ask) => ask,
        Err(message) => return error_response(StatusCode::BAD_REQUEST, &message),
    };
    match autoscaler.record(ask) {
        Ok(recording) => {
            let mut response = Response::new(Either::Right(recording));
            response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/x-ndjson"));
            response
        }
        Err(refused) => error_response(StatusCode::SERVICE_UNAVAILABLE, refused.as_str()),
    }
}

fn error_response(code: StatusCode, message: &str) -> Response<Body> {
    let mut response = Response::new(Either::Left(Full::from(format!("{message}\n"))));
    *response.status_mut() = code;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("text/plain; charset=utf-8"));
    response
}
