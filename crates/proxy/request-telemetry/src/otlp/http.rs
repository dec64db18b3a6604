//! OTLP over HTTP/1.1.

use super::connection::RESPONSE_BYTES_MAX;
use super::export::SendError;
use crate::config::Export;
use bytes::Bytes;
use http::header::{CONTENT_TYPE, HOST, HeaderName, HeaderValue, RETRY_AFTER, USER_AGENT};
use http::{HeaderMap, Request};
use http_body_util::{BodyExt, Full, Limited};
use hyper::client::conn::http1::{self, SendRequest};
use hyper_util::rt::TokioIo;
use runtime::tls::client::Stream;
use std::time::{Duration, SystemTime};
use tokio::task::AbortHandle;

const PROTOBUF: HeaderValue = HeaderValue::from_static("application/x-protobuf");

/// One connection, closed on drop.
pub(super) struct Client {
    sender: SendRequest<Full<Bytes>>,
    driver: AbortHandle,
}

impl Client {
    pub(super) async fn open(stream: Box<dyn Stream>) -> Result<Client, SendError> {
        let (sender, connection) = http1::handshake(TokioIo::new(stream)).await.map_err(SendError::transport)?;
        Ok(Client { sender, driver: tokio::spawn(connection).abort_handle() })
    }

    pub(super) async fn post(&mut self, export: &Export, agent: &str, message: Bytes) -> Result<Bytes, SendError> {
        let request = request(export, agent, message)?;
        self.sender.ready().await.map_err(SendError::transport)?;
        let (head, body) = self.sender.send_request(request).await.map_err(SendError::transport)?.into_parts();
        // The status alone decides: retrying after a 200 with a bad body would duplicate data.
        let body = Limited::new(body, RESPONSE_BYTES_MAX).collect().await.unwrap_or_default().to_bytes();
        match head.status.as_u16() {
            200..300 => Ok(body),
            status @ (429 | 502..=504) => {
                Err(SendError::Retryable(format!("status {status}"), retry_after(&head.headers)))
            }
            status => Err(SendError::Permanent(format!("status {status}"))),
        }
    }
}

impl Drop for Client {
    fn drop(&mut self) {
        self.driver.abort();
    }
}

fn request(export: &Export, agent: &str, message: Bytes) -> Result<Request<Full<Bytes>>, SendError> {
    let never = SendError::Permanent;
    let mut request =
        Request::post(&export.endpoint.path).body(Full::new(message)).map_err(|error| never(error.to_string()))?;
    let host = HeaderValue::from_str(&export.endpoint.authority()).map_err(|error| never(error.to_string()))?;
    let head = request.headers_mut();
    head.insert(HOST, host);
    head.insert(CONTENT_TYPE, PROTOBUF);
    head.insert(USER_AGENT, HeaderValue::from_str(agent).map_err(|error| never(error.to_string()))?);
    for (name, value) in fields(export) {
        head.insert(name, value);
    }
    Ok(request)
}

/// The configured export headers. Invalid ones are skipped.
pub(super) fn fields(export: &Export) -> Vec<(HeaderName, HeaderValue)> {
    let pair = |(name, value): &(String, String)| {
        Some((name.parse::<HeaderName>().ok()?, HeaderValue::from_bytes(value.as_bytes()).ok()?))
    };
    export.headers.iter().filter_map(pair).collect()
}

/// `Retry-After`, in seconds or as a date.
fn retry_after(headers: &HeaderMap) -> Option<Duration> {
    let value = headers.get(RETRY_AFTER)?.to_str().ok()?;
    let until_date = || httpdate::parse_http_date(value).ok()?.duration_since(SystemTime::now()).ok();
    value.parse().ok().map(Duration::from_secs).or_else(until_date)
}
