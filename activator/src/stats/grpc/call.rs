//! Opens one `Report` call on its own tonic channel.

use super::generated::stats_client::StatsClient;
use super::outbox::SENT_MAX;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryFutureExt, TryStreamExt};
use hyper_util::rt::TokioIo;
use proto::report::Batch;
use std::error::Error;
use std::path::Path;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::mpsc::{self};
use tokio_stream::wrappers::ReceiverStream;
use tonic::metadata::MetadataMap;
use tonic::transport::{Channel, Endpoint};
use tonic::{Request, Status};
use tower::ServiceBuilder;

const USER_AGENT: &str = concat!("zeroscale-activator/", env!("CARGO_PKG_VERSION"));
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// The interval and the timeout of HTTP/2 pings.
const KEEP_ALIVE: Duration = Duration::from_secs(3);
/// The largest receipt that is accepted. A receipt holds a single number.
const RECEIPT_BYTES_MAX: usize = 64;

pub(super) enum Event {
    /// The autoscaler accepted the call.
    Accepted,
    /// The autoscaler received all batches up to this number.
    Receipt(u64),
}

/// A call in progress; dropping it cancels the call.
pub(super) struct Call {
    batches: mpsc::Sender<Batch>,
    events: BoxStream<'static, Result<Event, Status>>,
}

impl Call {
    /// Connects and starts the call. It does not wait for the autoscaler's response, which saves a queued poke one
    /// round trip.
    pub(super) async fn open(address: &str, token_file: Option<&Path>) -> Result<Call, String> {
        let channel = connect(address.to_owned()).await.map_err(|error| root_cause(&error))?;
        let mut client = StatsClient::new(channel).max_decoding_message_size(RECEIPT_BYTES_MAX);
        let (batches, queued) = mpsc::channel(SENT_MAX);
        let mut request = Request::new(ReceiverStream::new(queued));
        let token = runtime::config::token::headers(token_file)?;
        *request.metadata_mut() = MetadataMap::from_headers(token.into_iter().collect());
        let events = async move {
            let receipts = client.report(request).await?.into_inner();
            let accepted = stream::iter([Ok(Event::Accepted)]);
            Ok(accepted.chain(receipts.map_ok(|receipt| Event::Receipt(receipt.number))))
        };
        Ok(Call { batches, events: events.try_flatten_stream().boxed() })
    }

    /// Queues a batch on the call. The channel has room for as many batches as may be without a receipt.
    pub(super) fn send(&self, batch: Batch) -> Result<(), String> {
        match self.batches.try_send(batch) {
            // If the call has ended, `next` reports why.
            Ok(()) | Err(TrySendError::Closed(_)) => Ok(()),
            Err(TrySendError::Full(_)) => Err("the autoscaler acknowledged batches that were not sent".to_owned()),
        }
    }

    /// Waits for the next event, or returns why the call has ended. This method is cancel-safe.
    pub(super) async fn next(&mut self) -> Result<Event, String> {
        let event = self.events.next().await.ok_or("the server ended the call")?;
        event.map_err(|status| match status.source() {
            Some(transport) => root_cause(transport),
            None => format!("rpc error: code = {} desc = {}", i32::from(status.code()), status.message()),
        })
    }
}

async fn connect(address: String) -> Result<Channel, tonic::transport::Error> {
    let endpoint = Endpoint::from_shared(format!("http://{address}"))?
        .user_agent(USER_AGENT)?
        .http2_keep_alive_interval(KEEP_ALIVE)
        .keep_alive_timeout(KEEP_ALIVE)
        .keep_alive_while_idle(true);
    let connector = ServiceBuilder::new()
        .timeout(CONNECT_TIMEOUT)
        .map_response(|stream: TcpStream| {
            let _ = stream.set_nodelay(true);
            runtime::net::keepalive::on_upstream(&stream);
            TokioIo::new(stream)
        })
        .service_fn(move |_| runtime::net::dns::connect(address.clone()));
    endpoint.connect_with_connector(connector).await
}

/// Returns the message of the innermost source, because tonic's own message is only "transport error".
fn root_cause(error: &dyn Error) -> String {
    error.source().map_or_else(|| error.to_string(), root_cause)
}
