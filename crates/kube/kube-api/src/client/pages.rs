//! Repeats a refused page of a list, as client-go does.
//!
//! kube's watcher would start the list over, so a throttled API server might never let it end a long one.

use http::header::RETRY_AFTER;
use http::{Request, Response, StatusCode};
use kube::Client;
use kube::client::Body;
use std::time::Duration;

/// As in client-go.
const REPEATS_MAX: usize = 10;
/// The least pause, and that for a failure without `Retry-After`.
const PAUSE: Duration = Duration::from_secs(1);

/// Sends any request, and repeats only one for a later page of a list.
pub(super) async fn send(client: &Client, request: Request<Body>) -> kube::Result<Response<Body>> {
    if !is_later_page(&request) {
        return client.send(request).await;
    }
    let (head, _) = request.into_parts();
    for _ in 0..REPEATS_MAX {
        let pause = match client.send(Request::from_parts(head.clone(), Body::empty())).await {
            Ok(response) if is_refusal(response.status()) => retry_after(&response).max(PAUSE),
            Ok(response) => return Ok(response),
            Err(_) => PAUSE,
        };
        tokio::time::sleep(pause).await;
    }
    client.send(Request::from_parts(head, Body::empty())).await
}

fn is_later_page(request: &Request<Body>) -> bool {
    request.uri().query().is_some_and(|query| query.split('&').any(|pair| pair.starts_with("continue=")))
}

/// A 410 is none: the list has expired, and must start over.
fn is_refusal(status: StatusCode) -> bool {
    status == StatusCode::TOO_MANY_REQUESTS || status.is_server_error()
}

fn retry_after(response: &Response<Body>) -> Duration {
    let seconds = response.headers().get(RETRY_AFTER).and_then(|value| value.to_str().ok()?.parse().ok());
    Duration::from_secs(seconds.unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use tokio::time::Instant;

    const LATER: &str = "/api/v1/pods?&limit=200&continue=abc";

    /// Its first `count` calls get `status`, or lose their connection without one.
    fn failing(count: usize, status: Option<u16>, retry_after: &'static str) -> Client {
        let calls = Arc::new(AtomicUsize::new(0));
        let service = tower::service_fn(move |_: Request<Body>| {
            let status = if calls.fetch_add(1, Ordering::Relaxed) < count { status } else { Some(200) };
            let response = status.map(|status| Response::builder().status(status).header(RETRY_AFTER, retry_after));
            std::future::ready(response.map(|builder| builder.body(Body::empty()).unwrap()).ok_or("connection reset"))
        });
        Client::new(service, "system")
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_later_page_is_repeated_and_only_while_that_can_help() {
        for (uri, client, expected_status, expected_seconds) in [
            (LATER, failing(0, None, ""), 200, 0),
            (LATER, failing(2, Some(429), "3"), 200, 6),
            (LATER, failing(2, Some(429), "0"), 200, 2),
            (LATER, failing(10, Some(503), "tomorrow"), 200, 10),
            (LATER, failing(1, None, ""), 200, 1),
            (LATER, failing(11, Some(429), "1"), 429, 10),
            (LATER, failing(1, Some(410), "1"), 410, 0),
            (LATER, failing(1, Some(403), "1"), 403, 0),
            ("/api/v1/pods?&limit=200", failing(1, Some(429), "1"), 429, 0),
            ("/api/v1/pods?&watch=true", failing(1, Some(429), "1"), 429, 0),
        ] {
            let began = Instant::now();
            let response = send(&client, Request::get(uri).body(Body::empty()).unwrap()).await.unwrap();
            assert_eq!((response.status().as_u16(), began.elapsed().as_secs()), (expected_status, expected_seconds));
        }
    }
}
