//! OTLP over gRPC.

use super::connection::RESPONSE_BYTES_MAX;
use super::export::SendError;
use super::http::fields;
use super::messages::{RetryInfo, RpcStatus};
use crate::config::Export;
use bytes::Bytes;
use http_proxy::protocol::grpc::{Call, CallError, Link};
use prost::Message;
use runtime::tls::client::Stream;
use std::time::Duration;

/// CANCELLED, DEADLINE_EXCEEDED, ABORTED, OUT_OF_RANGE, UNAVAILABLE and DATA_LOSS.
const RETRYABLE: [u32; 6] = [1, 4, 10, 11, 14, 15];
/// Retryable only with `RetryInfo`: without it, the message may simply be too large.
const RESOURCE_EXHAUSTED: u32 = 8;

/// Calls a method with one message.
pub(super) async fn call(
    link: &mut Link<Box<dyn Stream>>,
    export: &Export,
    agent: &str,
    method: &str,
    message: &[u8],
) -> Result<Bytes, SendError> {
    let call = Call {
        authority: &export.endpoint.authority(),
        path: method,
        user_agent: agent,
        fields: &fields(export),
        message,
        timeout: export.timeout,
        answer_max: RESPONSE_BYTES_MAX,
    };
    link.call(&call).await.map_err(|error| {
        let CallError::Status { code, .. } = error else { return SendError::transport(error) };
        let delay = link.status_details().and_then(|status| retry_delay(&status));
        if RETRYABLE.contains(&code) || (code == RESOURCE_EXHAUSTED && delay.is_some()) {
            SendError::Retryable(error.to_string(), delay)
        } else {
            SendError::Permanent(error.to_string())
        }
    })
}

fn retry_delay(status: &[u8]) -> Option<Duration> {
    let details = RpcStatus::decode(status).ok()?.details;
    let info = details.iter().find(|detail| detail.type_url.ends_with("/google.rpc.RetryInfo"))?;
    let delay = RetryInfo::decode(&info.value[..]).ok()?.retry_delay.unwrap_or_default();
    Some(Duration::new(delay.seconds.try_into().ok()?, delay.nanos.try_into().ok()?))
}
