//! Asks the app which versions it speaks, by greetings and by harmless requests.

use crate::sidecar::Sidecar;
use http::{Method, StatusCode, Version};
use http_proxy::body::Body;
use http_proxy::client::delivery::Delivery;
use http_proxy::client::{Greeting, Pool};
use http_proxy::message::request::RequestHead;
use policy::admission::retry::Repeat;
use policy::admission::version::Observation;
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// The pause after the first probe that has found no HTTP/2. It doubles with each further one, up to 64 s.
const BACKOFF: Duration = Duration::from_secs(1);
const DOUBLINGS_MAX: u32 = 6;
/// The extra time that an app gets to send SETTINGS unprompted, beyond the time that it took to cut off a request.
const REJECTION_MARGIN: Duration = Duration::from_millis(200);
/// How long an app may take for a request that tests a version.
const TRIAL_TIMEOUT: Duration = Duration::from_secs(2);

/// Spaces the probes that find no HTTP/2, because the app may log each as a bad request.
#[derive(Debug, Default)]
pub(super) struct Backoff {
    doublings: u32,
    next: Option<Instant>,
}

/// Learns whether the app speaks HTTP/2, unless it is too early for another probe.
pub(super) async fn http2(sidecar: &Sidecar, pool: &Pool) {
    let app = &sidecar.app_version;
    let mut backoff = app.probes.lock().await;
    // Another request may have probed while this request waited for the lock.
    if app.known().speaks_http2() || backoff.next.is_some_and(|due| Instant::now() < due) {
        return;
    }
    match pool.probe_protocol(sidecar.app.get(), Version::HTTP_2).await {
        Greeting::Http2 => {
            *backoff = Backoff::default();
            return app.learn(Observation::GreetedInHttp2);
        }
        Greeting::Http1 => app.learn(Observation::GreetedInHttp1),
        Greeting::Rejected | Greeting::Silent => {}
    }
    backoff.next = Some(Instant::now() + BACKOFF * (1 << backoff.doublings));
    backoff.doublings = (backoff.doublings + 1).min(DOUBLINGS_MAX);
}

/// Returns whether the app cut off an HTTP/1 request because it speaks only HTTP/2.
///
/// An HTTP/2 server may close an HTTP/1 connection before its SETTINGS arrive, so this opens a new connection and sends
/// nothing. An app that then sends SETTINGS unprompted speaks nothing else, and has not processed the request.
pub(super) async fn greets_unprompted(sidecar: &Sidecar, pool: &Pool, time_to_close: Duration) -> bool {
    if !sidecar.settings.probe_version_after_close {
        return false;
    }
    let greeting = pool.probe_protocol(sidecar.app.get(), Version::HTTP_11);
    let sends_settings = timeout(time_to_close + REJECTION_MARGIN, greeting).await == Ok(Greeting::Http2);
    // Another request may have proven HTTP/1 in the meantime.
    sends_settings && !sidecar.app_version.known().speaks_http1()
}

/// Returns the results of a [`trial`] in HTTP/1 and in HTTP/2, or `None` if the app takes too long.
pub(super) async fn trials(
    sidecar: &Sidecar,
    pool: &Pool,
    original: &RequestHead,
) -> Option<(Option<StatusCode>, Option<StatusCode>)> {
    let both = async {
        let in_http1 = trial(sidecar, pool, original, Version::HTTP_11).await;
        let in_http2 = trial(sidecar, pool, original, Version::HTTP_2).await;
        (in_http1, in_http2)
    };
    timeout(TRIAL_TIMEOUT, both).await.ok()
}

/// Sends `OPTIONS /` with the host of `original`, and returns the status.
async fn trial(sidecar: &Sidecar, pool: &Pool, original: &RequestHead, version: Version) -> Option<StatusCode> {
    let mut head = RequestHead::new(Method::OPTIONS, "/");
    head.version = version;
    head.address(original.host_bytes());
    // An app may choose its server for a connection by the first request, so gRPC's connections are left alone.
    let mut delivery = Delivery { is_to_app: true, is_exclusive: true, ..Delivery::new(Repeat::AfterReuse) };
    let reply = pool.forward(sidecar.app.get(), &mut head, Body::empty(), &mut delivery).await;
    Some(reply.ok()?.head.status())
}
