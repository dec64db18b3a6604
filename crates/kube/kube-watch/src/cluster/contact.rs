//! Whether this process reaches the API server. A watch cannot tell: to it, a lost network looks like a quiet cluster.

use futures::StreamExt;
use http::Request;
use http_body_util::{BodyExt, BodyStream, StreamBody};
use kube::Client;
use kube::client::Body;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

const CHECK_EVERY: Duration = Duration::from_secs(1);
const TIMEOUT: Duration = Duration::from_secs(2);

/// Keeps `contact` current. Any response counts, and `/livez` is exempt from the server's rate limits.
pub(super) async fn follow(client: &Client, contact: &watch::Sender<bool>) {
    loop {
        let mut request = Request::new(Body::empty());
        *request.uri_mut() = http::Uri::from_static("/livez");
        let exchange = async { client.send(request).await?.into_body().collect().await };
        let is_reached = matches!(timeout(TIMEOUT, exchange).await, Ok(Ok(_)));
        if contact.send_if_modified(|was_reached| std::mem::replace(was_reached, is_reached) != is_reached) {
            tracing::warn!(is_reached, "contact with the API server changed");
        }
        sleep(CHECK_EVERY).await;
    }
}

/// A client whose watches end when contact returns. After an outage, TCP's backoff would keep
/// a watch silent for about as long again, while a new one resumes at once.
pub(super) fn restarting(client: Client, contact: watch::Receiver<bool>) -> Client {
    let namespace = client.default_namespace().to_owned();
    let service = tower::service_fn(move |request: Request<Body>| {
        let client = client.clone();
        let mut contact = contact.clone();
        contact.mark_unchanged();
        // An overloaded server can seem lost too, and would never finish a list that was restarted each time.
        let is_watch = kube_api::client::transport::is_watch(&request);
        let mut regained =
            Box::pin(
                async move { while contact.changed().await.is_ok() && !(is_watch && *contact.borrow_and_update()) {} },
            );
        async move {
            let response = tokio::select! {
                response = client.send(request) => response?,
                () = &mut regained => return Err(kube::Error::Service("the call began during an outage".into())),
            };
            Ok(response.map(|body| StreamBody::new(BodyStream::new(body).take_until(regained))))
        }
    });
    Client::new(service, namespace)
}
