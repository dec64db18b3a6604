//! One request to an HTTP/2 server, and its retries.

use super::connect::{PAUSE, PAUSE_CAP};
use super::delivery::{Delivery, RETRY_BYTES_MAX};
use super::http2::Http2;
use super::{Pool, Received, SendError, pass_on};
use crate::body::Body;
use crate::body::request::RequestBody;
use crate::message::grpc_status;
use crate::message::name::Name;
use crate::message::request::RequestHead;
use crate::message::response::Reply;
use crate::protocol::cause::Cause;
use crate::protocol::h1::{Break, Hold};
use crate::protocol::http2::{Error, Incoming, Pipe, Reason, Receiving, Responded, Stopped, Unprocessed, for_server};
use http::{Method, StatusCode};
use http_body::Body as _;
use policy::admission::retry;
use std::future::{Future, poll_fn};
use std::net::SocketAddr;
use std::task::Poll;
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio::time::Instant;

/// How long refusals are retried, from the first. A time rather than a count, so
/// that the activator's retries do not multiply the sidecar's.
const REFUSALS_TIMEOUT: Duration = Duration::from_secs(1);
/// Retries after retired connections. These are immediate, since the server is
/// making progress.
const RETIREMENTS_MAX: u32 = 1000;

impl Http2 {
    #[inline(always)]
    pub(super) fn send(
        &self,
        address: SocketAddr,
        head: &mut RequestHead,
        body: Body,
        delivery: &mut Delivery,
        pool: &Pool,
    ) -> impl Future<Output = Result<Reply<Received>, SendError>> {
        // gRPC ends a call's messages with a DATA frame, even if there are none.
        let is_empty_call = body.is_end_stream() && head.method == Method::POST && grpc_status::is_call(head);
        for_server(head, &body);
        if is_empty_call {
            head.remove(Name::ContentLength);
        }
        let body = RequestBody::for_retry(body, |_| RETRY_BYTES_MAX);
        let has_body = !body.is_empty() || is_empty_call;
        self.send_until_final(address, head, body, has_body, delivery, pool)
    }

    async fn send_until_final(
        &self,
        address: SocketAddr,
        head: &RequestHead,
        body: RequestBody,
        has_body: bool,
        delivery: &mut Delivery,
        pool: &Pool,
    ) -> Result<Reply<Received>, SendError> {
        let mut first_refusal = None;
        let mut pause = PAUSE;
        let mut retirements = 0;
        let mut may_retry_refusal = || first_refusal.get_or_insert_with(Instant::now).elapsed() < REFUSALS_TIMEOUT;
        loop {
            let (link, stream) = self.link(address, delivery.patience(), delivery.tls.as_deref(), pool).await?;
            delivery.note_connected();
            // Servers may close the whole connection over such a head.
            if let Some(limit) = link.exceeded_head_limit(head) {
                return Err(SendError::broken(Cause::RequestHeadTooLarge { limit }, Break::RequestBody));
            }
            let opened = poll_fn(|cx| link.poll_open(cx, head, has_body)).await;
            let (error, unprocessed) = match opened {
                Ok((receiving, sending)) => {
                    let pipe = sending.map(|sending| Pipe::new(sending, body.rewound()));
                    match response(receiving, pipe, head, delivery).await {
                        Ok((reply, upload)) => {
                            body.commit();
                            return Ok(Reply { head: reply.head, body: Received::http2(reply.body, upload, stream) });
                        }
                        Err(Failure::Body) => {
                            return Err(SendError::broken("the request body failed", Break::RequestBody));
                        }
                        Err(Failure::Stream(error, unprocessed)) => (error, unprocessed),
                    }
                }
                Err(error) => {
                    stream.retire_connection();
                    if error == Error::Closed && (delivery.connect_retry.is_zero() || !may_retry_refusal()) {
                        return Err(SendError::NotSent { cause: error.to_string().into() });
                    }
                    (error, Some(Unprocessed::Refused))
                }
            };
            let failure = match (unprocessed, error) {
                (Some(_), _) => retry::Failure::Unread,
                (None, Error::GivenUp(Reason::HEAD_TOO_LARGE)) => {
                    return Err(SendError::broken(Cause::ResponseHeadTooLarge, Break::Answer));
                }
                (None, Error::Closed | Error::GoneAway(_)) => {
                    stream.retire_connection();
                    // Go repeats no stream that the server may have processed, whatever its connection's age.
                    retry::Failure::Dropped { was_reused: false }
                }
                // A reset of this stream alone is the server's reply to the request.
                (None, _) => return Err(SendError::broken(error.to_string(), Break::BeforeAnswer)),
            };
            drop(stream);
            let wheel = &self.connector.wheel;
            let retries = Box::pin(delivery.retries(failure, body.is_buffered(), wheel)).await;
            match unprocessed {
                None if retries => {}
                None => return Err(SendError::broken(error.to_string(), Break::BeforeAnswer)),
                Some(Unprocessed::Retired) if retries && retirements < RETIREMENTS_MAX => retirements += 1,
                Some(Unprocessed::Refused) if retries && may_retry_refusal() => {
                    wheel.sleep(pause).await;
                    pause = (pause * 2).min(PAUSE_CAP);
                }
                Some(_) => return Err(SendError::unprocessed()),
            }
        }
    }
}

/// Why a stream got no response.
enum Failure {
    /// The request body failed, which is not the server's fault.
    Body,
    Stream(Error, Option<Unprocessed>),
}

/// Sends the body and waits for the response head. The rest of the body, if
/// any, is sent by a task of its own.
async fn response(
    mut receiving: Receiving,
    mut pipe: Option<Pipe>,
    request: &RequestHead,
    delivery: &mut Delivery,
) -> Result<(Reply<Incoming>, Option<JoinHandle<()>>), Failure> {
    let Responded { head, length } = poll_fn(|cx| {
        let head = receiving.poll_response(cx);
        for interim in receiving.take_interim() {
            if interim.head.status() == StatusCode::CONTINUE {
                delivery.hold = Hold::No;
            }
            if let Some(client) = &delivery.interim {
                pass_on(client, request, interim.head);
            }
        }
        if head.is_pending()
            && !delivery.hold.is_held(cx)
            && let Some(Poll::Ready(sent)) = pipe.as_mut().map(|pipe| pipe.poll_all(cx))
        {
            pipe = None;
            if matches!(sent, Err(Stopped::Body(_))) {
                return Poll::Ready(Err(Failure::Body));
            }
        }
        head.map_err(|error| Failure::Stream(error, receiving.unprocessed()))
    })
    .await?;
    // A held body stays unread if the server has turned the request down.
    let upload = pipe.filter(|_| matches!(delivery.hold, Hold::No) || head.status().is_success()).map(tokio::spawn);
    let body = match request.method == Method::CONNECT && head.status() == StatusCode::OK {
        true => Incoming::shut(Some(receiving)),
        false => Incoming::new(Some(receiving), length),
    };
    Ok((Reply { head, body }, upload))
}
