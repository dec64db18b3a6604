//! Sends a request whose version is unproven, and again in the other one if the first is to blame.

use super::{NOT_GRPC, SendResult, is_wrong_version, probe, was_cut_off};
use crate::sidecar::Sidecar;
use http::{StatusCode, Version};
use http_proxy::body::Body;
use http_proxy::body::request::RequestBody;
use http_proxy::client::delivery::Delivery;
use http_proxy::client::{Pool, SendError};
use http_proxy::message::request::RequestHead;
use policy::admission::retry::Attempts;
use policy::admission::version::{Observation, Uploads};
use tokio::time::Instant;

/// The most bytes of a body that are buffered while its version is a guess. Linux's default socket buffers take a little
/// over 4 MiB before the app has read anything.
const UNPROVEN_BYTES_MAX: usize = 6 << 20;
/// The statuses with which a server for HTTP/2 alone may refuse HTTP/1.
const REFUSALS: [u16; 6] = [400, 403, 421, 426, 501, 505];

/// Sends the request in HTTP/1, and again in HTTP/2 if the app turns out to speak only HTTP/2.
pub(super) async fn http1(
    sidecar: &Sidecar,
    pool: &Pool,
    head: &mut RequestHead,
    body: Body,
    delivery: &mut Delivery,
) -> SendResult {
    let mut guess = Guess::new(head, body, delivery);
    let began = Instant::now();
    let result = guess.send(sidecar, pool, delivery).await;
    let was_cut_off = was_cut_off(&result);
    let status = status_of(&result);
    let prefers_http1 = sidecar.settings.prefer_http1;
    let may_be_refusal = prefers_http1 && status.map_or(was_cut_off, |status| REFUSALS.contains(&status.as_u16()));
    if status.is_some() && !may_be_refusal {
        sidecar.app_version.learn(Observation::ServedHttp1);
    } else if is_wrong_version(&result)
        || (was_cut_off && probe::greets_unprompted(sidecar, pool, began.elapsed()).await)
        || (may_be_refusal && refuses_http1(sidecar, pool, guess.head, status).await)
    {
        // The first attempt may still be reading the body.
        drop(result);
        sidecar.app_version.learn(Observation::RefusedHttp1);
        return guess.send_again(sidecar, pool, Version::HTTP_2, delivery).await;
    }
    result
}

/// Sends an upload in HTTP/2, and again in HTTP/1 if the app turns out to keep HTTP/2 for gRPC.
pub(super) async fn http2(
    sidecar: &Sidecar,
    pool: &Pool,
    head: &mut RequestHead,
    body: Body,
    delivery: &mut Delivery,
) -> SendResult {
    let mut guess = Guess::new(head, body, delivery);
    let result = guess.send(sidecar, pool, delivery).await;
    let status = status_of(&result);
    if status.is_some_and(|status| status != NOT_GRPC) {
        sidecar.app_version.learn(Observation::Upload(Uploads::Served));
        return result;
    }
    if status.is_none() && !was_cut_off(&result) {
        return result;
    }
    // As in `refuses_http1`, the version is to blame only if a harmless request fares the same.
    let Some((in_http1, in_http2)) = probe::trials(sidecar, pool, guess.head).await else { return result };
    if in_http2.is_some() && in_http2 != status {
        sidecar.app_version.learn(Observation::Upload(Uploads::Served));
    }
    if in_http2 != status || in_http1.is_none() || in_http1 == status {
        return result;
    }
    drop(result);
    sidecar.app_version.learn(Observation::Upload(Uploads::Refused));
    guess.send_again(sidecar, pool, Version::HTTP_11, delivery).await
}

fn status_of(result: &SendResult) -> Option<StatusCode> {
    result.as_ref().ok().map(|reply| reply.head.status())
}

/// Returns whether the app gave this `status`, or no response, because the request came in HTTP/1.
///
/// The app may also have refused the request itself, which must then not run twice. So the version is to blame only if
/// a harmless request fares the same in HTTP/1, and differently in HTTP/2.
async fn refuses_http1(sidecar: &Sidecar, pool: &Pool, refused: &RequestHead, status: Option<StatusCode>) -> bool {
    probe::http2(sidecar, pool).await;
    if !sidecar.app_version.known().speaks_http2() {
        return false;
    }
    if status == Some(StatusCode::HTTP_VERSION_NOT_SUPPORTED) {
        return true;
    }
    let Some((in_http1, in_http2)) = probe::trials(sidecar, pool, refused).await else { return false };
    if in_http1.is_some() && in_http1 != status {
        sidecar.app_version.learn(Observation::ServedHttp1);
    }
    in_http1 == status && in_http2.is_some() && in_http2 != status
}

/// A request whose version may be wrong. Its body is buffered until this is dropped.
struct Guess<'h> {
    head: &'h mut RequestHead,
    body: RequestBody,
    earlier_attempts: Attempts,
}

impl<'h> Guess<'h> {
    fn new(head: &'h mut RequestHead, body: Body, delivery: &Delivery) -> Guess<'h> {
        Guess { head, body: RequestBody::for_retry(body, |_| UNPROVEN_BYTES_MAX), earlier_attempts: delivery.attempts }
    }

    async fn send(&mut self, sidecar: &Sidecar, pool: &Pool, delivery: &mut Delivery) -> SendResult {
        pool.forward(sidecar.app.get(), self.head, self.body.rewound(), delivery).await
    }

    /// Sends the request in the other version, after the app has refused the first.
    async fn send_again(
        mut self,
        sidecar: &Sidecar,
        pool: &Pool,
        version: Version,
        delivery: &mut Delivery,
    ) -> SendResult {
        if !self.body.is_buffered() {
            // The app has not processed the request, but the body is no longer wholly in the buffer.
            return Err(SendError::unprocessed());
        }
        self.head.translate(version);
        delivery.now = None;
        // The attempts in the wrong version do not count, because the app cannot have read them.
        delivery.attempts = self.earlier_attempts;
        self.send(sidecar, pool, delivery).await
    }
}

impl Drop for Guess<'_> {
    fn drop(&mut self) {
        // No retry follows, so the body need not be buffered any longer.
        self.body.commit();
    }
}
