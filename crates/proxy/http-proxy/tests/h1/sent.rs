//! Sends one request with our client.

use crate::served::Out;
use http::{HeaderMap, Request, Response, StatusCode};
use http_proxy::message::request::RequestHead;
use http_proxy::message::response::ResponseHead;
use http_proxy::protocol::h1::{Connection, Hold, Received, SendError, Unsent};
use std::future::poll_fn;

#[derive(Default)]
pub(crate) struct Options<'a> {
    pub(crate) on_interim: Option<&'a mut (dyn FnMut(StatusCode, HeaderMap) + Send)>,
    /// After a failure it holds what applies to the next attempt.
    pub(crate) hold_body: Option<&'a mut Hold>,
}

type Sent = Result<Response<Received<Out>>, SendError<Out>>;

pub(crate) trait Exchange {
    async fn exchange(self, request: Request<impl Into<Unsent<Out>>>, options: Options<'_>) -> Sent;
}

impl Exchange for Connection<Out> {
    async fn exchange(mut self, request: Request<impl Into<Unsent<Out>>>, options: Options<'_>) -> Sent {
        let Options { mut on_interim, mut hold_body } = options;
        let (parts, body) = request.into_parts();
        let hold = hold_body.as_deref_mut().map(std::mem::take).unwrap_or_default();
        let mut call = self.begin_if_open(&RequestHead::from(&parts), body.into(), hold);
        let mut note = |head: ResponseHead| on_interim.iter_mut().for_each(|note| note(head.status(), head.to_map()));
        match poll_fn(|cx| self.poll_response(&mut call, &mut note, cx)).await {
            Ok(responded) => Ok(self.into_reply(responded).into()),
            Err(error) => {
                if let Some(hold) = hold_body {
                    *hold = self.take_hold();
                }
                Err(error)
            }
        }
    }
}
