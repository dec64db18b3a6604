//! Error responses whose reason code is newer than [`Reason`], which is released as an exhaustive enum.

use crate::body::Body;
use crate::message::headers;
use crate::message::reason::Reason;
use crate::server::refuse::Refusal;
use http::{HeaderValue, Response, StatusCode};

pub fn refusal_with_code(code: &'static str, status: StatusCode, text: &'static str) -> Response<Body> {
    let mut response = Refusal::because(Reason::Malformed, text).with_status(status).response();
    response.headers_mut().insert(headers::REASON, HeaderValue::from_static(code));
    response
}
