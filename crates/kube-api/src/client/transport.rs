//! What every call of the API server passes through, also those that libraries make: a deadline,
//! the repetition of a refused page, and the removal of what must not be decoded or logged.

use super::decode::without_managed_fields;
use super::pages;
use bytes::Bytes;
use http::{Request, Response, StatusCode};
use http_body_util::BodyExt;
use http_body_util::combinators::UnsyncBoxBody;
use kube::client::Body;
use kube::{Client, Config};
use serde::Deserialize;
use serde_json::json;
use serde_json::value::RawValue;
use std::time::Duration;

/// Longer than the 10 s that an admission webhook may take by default.
pub const CALL_DEADLINE: Duration = Duration::from_secs(15);
/// Of the message of a failed call, which may come from anybody's webhook.
const MESSAGE_BYTES_MAX: usize = 1024;

/// A client whose calls end within `deadline`. For a watch it covers only the response's head;
/// the watcher has a timeout for the rest.
pub fn client(mut config: Config, deadline: Duration) -> kube::Result<Client> {
    // kube would repeat a call for minutes after 429, 503 and 504. Each caller has its own retry.
    config.default_retry = false;
    Ok(around(Client::try_from(config)?, deadline))
}

/// [`client`] around one that has no retries.
pub(super) fn around(inner: Client, deadline: Duration) -> Client {
    let namespace = inner.default_namespace().to_owned();
    let service = tower::service_fn(move |request| within(deadline, call(inner.clone(), request)));
    Client::new(service, namespace)
}

/// Fails like an API call if `work` takes longer than `deadline`.
pub async fn within<T>(deadline: Duration, work: impl Future<Output = kube::Result<T>>) -> kube::Result<T> {
    let timed_out = |_| kube::Error::Service(format!("timed out after {}", model::duration::text(deadline)).into());
    tokio::time::timeout(deadline, work).await.map_err(timed_out)?
}

pub fn is_watch(request: &Request<Body>) -> bool {
    request.uri().query().is_some_and(|query| query.split('&').any(|pair| pair == "watch=true"))
}

async fn call(client: Client, request: Request<Body>) -> kube::Result<Response<UnsyncBoxBody<Bytes, kube::Error>>> {
    let is_watch = is_watch(&request);
    let (head, body) = pages::send(&client, request).await?.into_parts();
    let body = if head.status.is_client_error() || head.status.is_server_error() {
        Body::from(failure(head.status, &body.collect_bytes().await?).into_bytes()).boxed_unsync()
    } else if is_watch {
        let mut partial = Vec::new();
        body.map_frame(move |frame| frame.map_data(|data| events(&mut partial, &data))).boxed_unsync()
    } else {
        Body::from(without_managed_fields(&body.collect_bytes().await?).into_bytes()).boxed_unsync()
    };
    Ok(Response::from_parts(head, body))
}

/// The Status of a failed call. kube would make any other body, such as a proxy's page, the error's message.
fn failure(code: StatusCode, body: &[u8]) -> String {
    #[derive(Default, Deserialize)]
    #[serde(default)]
    struct Status {
        kind: String,
        reason: String,
        message: String,
    }
    let given = serde_json::from_slice(body).ok().filter(|status: &Status| status.kind == "Status");
    let Status { reason, mut message, .. } = given.unwrap_or_default();
    message.truncate(message.floor_char_boundary(MESSAGE_BYTES_MAX));
    if message.is_empty() {
        message = format!("the API server responded with {code}");
    }
    json!({"status": "Failure", "code": code.as_u16(), "reason": reason, "message": message}).to_string()
}

/// The watch events that `data` completes, one a line. `partial` keeps the start of the next.
fn events(partial: &mut Vec<u8>, data: &[u8]) -> Bytes {
    #[derive(Deserialize)]
    struct Event<'a> {
        r#type: &'a str,
        #[serde(borrow)]
        object: &'a RawValue,
    }
    let mut complete = String::new();
    for piece in data.split_inclusive(|byte| *byte == b'\n') {
        partial.extend_from_slice(piece);
        if piece.ends_with(b"\n") {
            let line = std::mem::take(partial);
            let line = String::from_utf8_lossy(&line);
            match serde_json::from_str(&line) {
                // With the type after the object, serde would buffer the object, and lose its raw text.
                Ok(Event { r#type, object }) => {
                    let object = without_managed_fields(object.get().as_bytes());
                    complete.extend([r#"{"type":""#, r#type, r#"","object":"#, &object, "}\n"]);
                }
                Err(_) => complete.push_str(&line),
            }
        }
    }
    complete.into()
}
