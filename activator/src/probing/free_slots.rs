//! Asks pods that other activators or direct callers have filled for free slots, by long polling.
//!
//! The sidecar responds when a slot becomes free, or when it is the turn of our next request. A queued request
//! therefore gets the first slot at any pod, instead of waiting in one pod's queue.

use crate::probing::probe;
use crate::revision::Revision;
use crate::revision::pods::Pod;
use http::StatusCode;
use http_proxy::message::fields;
use http_proxy::message::name::Name;
use http_proxy::message::offer::Offer;
use http_proxy::message::response::Reply;
use http_proxy::server::worker::Worker;
use policy::admission::admit::PodKey;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// How long the sidecar may hold a poll.
const LONG_POLL_MAX: Duration = Duration::from_secs(5);
/// How much longer the activator waits for the response.
const TIMEOUT_MARGIN: Duration = Duration::from_secs(1);
/// The first backoff between polls. It doubles while other activators take the free slots first.
const BACKOFF_MIN: Duration = Duration::from_millis(1);
const BACKOFF_MAX: Duration = Duration::from_millis(8);
/// The delay after a failed poll.
const FAILURE_DELAY: Duration = Duration::from_millis(50);
/// The longest time in which a sidecar responds if it has a free slot already.
const IMMEDIATE_RESPONSE_MAX: Duration = Duration::from_millis(2);

/// Starts polling each full pod that is not polled yet. Every request calls this when it is queued.
pub(crate) fn poll_full_pods(revision: &Arc<Revision>, worker: &Worker) {
    for (key, pod) in revision.pods.begin_polling() {
        worker.spawn(poll_pod(revision.clone(), key, pod, worker.clone()));
    }
}

/// Polls a pod for as long as it is full and requests are queued.
async fn poll_pod(revision: Arc<Revision>, key: PodKey, pod: Arc<Pod>, worker: Worker) {
    let mut backoff = BACKOFF_MIN;
    while let Some(waited) = revision.limiter.continue_polling(key) {
        let sent = Instant::now();
        let Some(free) = request_free_slots(&revision, &pod, waited, &worker).await else {
            worker.wheel().sleep(FAILURE_DELAY).await;
            // A sidecar that drains fails every poll, and so does one that is gone. Only a request can find out more.
            if revision.pods.get(key).is_none() {
                revision.limiter.update(|admission, woken| admission.note_free(key, 1, woken));
            }
            continue;
        };
        let free = u32::try_from(free).unwrap_or(u32::MAX);
        revision.limiter.update(|admission, woken| admission.note_free(key, free, woken));
        // A poll that the sidecar has held cannot be part of a busy loop, so it needs no backoff.
        if sent.elapsed() > IMMEDIATE_RESPONSE_MAX {
            backoff = BACKOFF_MIN;
            // Let the woken requests use their slots before the next poll.
            tokio::task::yield_now().await;
            continue;
        }
        worker.wheel().sleep(backoff).await;
        backoff = (backoff * 2).min(BACKOFF_MAX);
    }
}

/// Sends one long poll. Returns the number of free slots that the sidecar reports, or `None` if the poll fails.
///
/// The request that would get the pod's next slot has `waited` so far.
async fn request_free_slots(revision: &Revision, pod: &Pod, waited: Duration, worker: &Worker) -> Option<u64> {
    let mut request = probe::request(revision, pod);
    request.append(Name::AwaitSlot, LONG_POLL_MAX.as_millis().to_string().as_bytes());
    // A poll is never handed back, so it needs no random nonce.
    request.append(Name::Offer, Offer::new([b'0'; 16], waited.max(Duration::from_micros(1))).as_bytes());
    let Reply { head, .. } = tokio::select! {
        reply = probe::deliver(revision, pod, request, worker) => reply?,
        () = worker.wheel().sleep(LONG_POLL_MAX + TIMEOUT_MARGIN) => return None,
    };
    if head.status() != StatusCode::OK {
        return None;
    }
    fields::text(head.get(Name::Free)?)?.parse().ok()
}
