//! Long polls to pods that other activators have filled. The sidecar responds when a slot frees, so a
//! queued request gets that slot without waiting in one pod's queue.

use crate::probing::probe;
use crate::revision::Revision;
use crate::revision::pods::Pod;
use http::StatusCode;
use http::header::HeaderValue;
use http_proxy::client::delivery::Delivery;
use http_proxy::message::headers;
use http_proxy::server::worker::Worker;
use policy::admission::admit::PodKey;
use policy::admission::retry::Repeat;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// How long the sidecar may hold a poll.
const LONG_POLL: Duration = Duration::from_secs(5);
/// Added for our own timeout.
const GRACE: Duration = Duration::from_secs(1);
/// The backoff between polls doubles while others take the free slots first.
const PAUSE_FIRST: Duration = Duration::from_millis(1);
const PAUSE_MAX: Duration = Duration::from_millis(8);
/// The pause after a failed poll.
const PAUSE_SILENT: Duration = Duration::from_millis(50);
/// A slower response was really held, so the backoff resets.
const AT_ONCE: Duration = Duration::from_millis(2);

/// Starts a poll for each full pod that has none. Every request calls it when it is queued.
pub(crate) fn watch_full_pods(revision: &Arc<Revision>, worker: &Worker) {
    for (key, pod) in revision.pods.begin_watch() {
        worker.spawn(watch(revision.clone(), key, pod, worker.clone()));
    }
}

async fn watch(revision: Arc<Revision>, key: PodKey, pod: Arc<Pod>, worker: Worker) {
    let mut pause = PAUSE_FIRST;
    while revision.pods.watch_on(key) {
        let sent = Instant::now();
        let free = free_slots(&revision, &pod, &worker).await;
        let Some(free) = free else {
            worker.wheel().sleep(PAUSE_SILENT).await;
            continue;
        };
        let free = u32::try_from(free).unwrap_or(u32::MAX);
        revision.limiter.update(|admission, woken| admission.note_free(key, free, woken));
        if sent.elapsed() > AT_ONCE {
            pause = PAUSE_FIRST;
            // Let the woken requests use their slots before the next poll.
            tokio::task::yield_now().await;
            continue;
        }
        worker.wheel().sleep(pause).await;
        pause = (pause * 2).min(PAUSE_MAX);
    }
}

/// The number of free slots that the sidecar reports.
async fn free_slots(revision: &Revision, pod: &Pod, worker: &Worker) -> Option<u64> {
    let mut request = probe::request(revision, pod);
    request.headers_mut().insert(headers::AWAIT_SLOT, HeaderValue::from(LONG_POLL.as_millis() as u64));
    let mut delivery = Delivery::new(Repeat::AfterReuse);
    let response = tokio::select! {
        sent = worker.pool().deliver(pod.address, request, &mut delivery) => sent.ok()?,
        () = worker.wheel().sleep(LONG_POLL + GRACE) => return None,
    };
    if response.status() != StatusCode::OK {
        return None;
    }
    response.headers().get(headers::FREE)?.to_str().ok()?.parse().ok()
}
