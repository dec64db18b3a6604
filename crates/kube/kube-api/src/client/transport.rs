//! What every call of the API server passes through, also those that libraries make: a deadline,
//! the repetition of a refused page, and the removal of what must not be decoded or logged.

use super::decode::without_managed_fields;
use super::pages;
use bytes::Bytes;
use http::{Request, Response, StatusCode};
use http_body_util::BodyExt;
use http_body_util::combinators::UnsyncBoxBody;
use hyper_timeout::TimeoutConnector;
use hyper_util::client::legacy;
use hyper_util::client::legacy::connect::dns::Name;
use hyper_util::client::legacy::connect::{Connect, HttpConnector};
use hyper_util::rt::{TokioExecutor, TokioTimer};
use kube::client::{Body, ConfigExt};
use kube::{Client, Config};
use runtime::net::dns;
use serde::Deserialize;
use serde_json::json;
use serde_json::value::RawValue;
use std::net::SocketAddr;
use std::time::Duration;
use tower::util::BoxCloneSyncService;
use tower::{BoxError, ServiceBuilder, service_fn};

/// Longer than the 10 s that an admission webhook may take by default.
pub const CALL_DEADLINE: Duration = Duration::from_secs(15);
/// Of the message of a failed call, which may come from anybody's webhook.
const MESSAGE_BYTES_MAX: usize = 1024;

/// A client whose calls end within `deadline`. For a watch it covers only the response's head;
/// the watcher has a timeout for the rest.
pub fn client(config: Config, deadline: Duration) -> kube::Result<Client> {
    let mut connector = TimeoutConnector::new(config.rustls_https_connector_with_connector(tcp())?);
    connector.set_connect_timeout(config.connect_timeout);
    connector.set_read_timeout(config.read_timeout);
    connector.set_reset_reader_on_write(config.reset_reader_on_write);
    connector.set_write_timeout(config.write_timeout);
    client_over(connector, config, deadline)
}

/// Returns a connector that looks up names through [`dns`].
pub(super) fn tcp() -> HttpConnector<BoxCloneSyncService<Name, std::vec::IntoIter<SocketAddr>, std::io::Error>> {
    let resolver = service_fn(|name: Name| async move { dns::lookup(name.as_str(), 0).await.map(Vec::into_iter) });
    let mut tcp = HttpConnector::new_with_resolver(BoxCloneSyncService::new(resolver));
    tcp.enforce_http(false);
    tcp
}

/// [`client`] with the caller's connector.
///
/// kube's own client would look up the server's name on the blocking pool, and would repeat a call for minutes after
/// 429, 503 and 504. Each caller has its own retry.
pub(super) fn client_over(
    connector: impl Connect + Clone + Send + Sync + 'static,
    config: Config,
    deadline: Duration,
) -> kube::Result<Client> {
    let pool = legacy::Client::builder(TokioExecutor::new()).pool_timer(TokioTimer::new()).build(connector);
    let authorised = ServiceBuilder::new()
        .layer(config.base_uri_layer())
        .option_layer(config.auth_layer()?)
        .layer(config.extra_headers_layer()?)
        .map_err(BoxError::from)
        .service(pool);
    let inner = Client::new(authorised, &config.default_namespace);
    let service = service_fn(move |request| within(deadline, call(inner.clone(), request)));
    Ok(Client::new(service, config.default_namespace))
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
