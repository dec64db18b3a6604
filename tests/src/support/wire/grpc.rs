//! A client for a bidirectional gRPC call, whose messages the test encodes itself.

use super::h2c::Client;
use bytes::{Buf, Bytes, BytesMut};
use h2::client::ResponseFuture;
use h2::{RecvStream, SendStream};
use http_proxy::protocol::grpc::{CallError, PREFIX_BYTES, bare_request, broken, framed, status};
use std::net::SocketAddr;

/// What the server has done.
#[derive(Debug, PartialEq, Eq)]
pub enum Event {
    /// It has accepted the call.
    Accepted,
    /// It has sent a message.
    Message(Bytes),
}

/// A call on a connection of its own, which closes when the call is dropped.
pub struct Stream {
    request: SendStream<Bytes>,
    head: ResponseFuture,
    body: Option<RecvStream>,
    received: BytesMut,
}

impl Stream {
    /// Calls the method at `path`. The first event shows whether the server accepts the call.
    pub async fn open(address: SocketAddr, path: &str) -> anyhow::Result<Stream> {
        let client = Client::open(address).await?;
        let call = bare_request("server", path, "tests").expect("a valid path");
        let (head, request) = client.begin(call, false).await?;
        Ok(Stream { request, head, body: None, received: BytesMut::new() })
    }

    /// Queues a message, whether or not the server reads.
    pub fn send(&mut self, message: &[u8]) -> Result<(), CallError> {
        self.request.send_data(framed(message), false).map_err(broken)
    }

    /// Waits for the next event, and fails once the call has ended. Cancelling it loses nothing.
    pub async fn next(&mut self) -> Result<Event, CallError> {
        let Some(body) = &mut self.body else {
            let response = (&mut self.head).await.map_err(broken)?;
            status(response.headers())?;
            self.body = Some(response.into_body());
            return Ok(Event::Accepted);
        };
        loop {
            if let Some(message) = take_message(&mut self.received) {
                return Ok(Event::Message(message));
            }
            let Some(data) = body.data().await else { break };
            let data = data.map_err(broken)?;
            body.flow_control().release_capacity(data.len()).map_err(broken)?;
            self.received.extend_from_slice(&data);
        }
        let trailers = body.trailers().await.map_err(broken)?;
        status(&trailers.unwrap_or_default())?;
        Err(CallError::Broken("the server ended the call".to_owned()))
    }
}

fn take_message(received: &mut BytesMut) -> Option<Bytes> {
    let [_is_compressed, length @ ..] = *received.first_chunk::<PREFIX_BYTES>()?;
    let length = u32::from_be_bytes(length) as usize;
    if received.len() < PREFIX_BYTES + length {
        return None;
    }
    received.advance(PREFIX_BYTES);
    Some(received.split_to(length).freeze())
}
