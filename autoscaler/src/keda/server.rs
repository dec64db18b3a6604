//! Accepts KEDA's connections.

use super::Settings;
use super::service::Service;
use crate::Autoscaler;
use hyper::server::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use model::service::Snapshot;
use runtime::net::accept::{self, Limits};
use runtime::shutdown::Shutdown;
use runtime::tls::client::Stream;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tower::ServiceExt;
use triggers::grpc::external_scaler_server::ExternalScalerServer;

/// The connection limits. KEDA's operator uses one connection for all ScaledObjects with the same TLS settings.
const LIMITS: Limits = Limits { connections: 512, per_peer: 256, lifetime: Duration::MAX };
/// The most concurrent unary calls per connection, in addition to the streaming calls.
const UNARY_CALLS_MAX: usize = 1024;
const HEAD_BYTES_MAX: u32 = 16 << 10;
/// The size limit of a message. It leaves room for certificates in a trigger's metadata.
const MESSAGE_BYTES_MAX: usize = 64 << 10;
/// Time allowed for the handshakes and the first call.
const FIRST_CALL_TIMEOUT: Duration = Duration::from_secs(10);
/// Interval and timeout of HTTP/2 pings. KEDA sends no pings, so without ours a dead peer would keep its streams.
const PING: Duration = Duration::from_secs(10);
/// Time allowed for a connection to close once the drain has begun.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);

/// Serves until `shutdown` drains. `autoscaler` must get the stats of all revisions in `snapshots`.
pub async fn serve(
    listener: TcpListener,
    autoscaler: Autoscaler,
    snapshots: watch::Receiver<Arc<Snapshot>>,
    settings: Settings,
    shutdown: Shutdown,
) {
    let service = Service::start(autoscaler, snapshots, settings.streams_max, shutdown.clone());
    accept::serve(listener, LIMITS, &shutdown, |stream, peer| {
        let connection =
            Connection { service: service.clone(), settings: settings.clone(), first_call: CancellationToken::new() };
        connection.run(stream, peer, shutdown.clone())
    })
    .await;
}

struct Connection {
    service: Service,
    settings: Settings,
    /// Cancelled when the first call arrives.
    first_call: CancellationToken,
}

impl Connection {
    /// Serves the connection. Drops it if no call arrives in time, or if it does not close in time during a drain.
    async fn run(self, stream: TcpStream, peer: SocketAddr, shutdown: Shutdown) {
        let drain_timeout = async {
            shutdown.draining().await;
            sleep(DRAIN_TIMEOUT).await;
        };
        tokio::select! {
            result = self.serve(stream, &shutdown) => {
                if let Err(error) = result {
                    tracing::debug!(%peer, %error, "a KEDA connection failed");
                }
            }
            Err(_) = timeout(FIRST_CALL_TIMEOUT, self.first_call.cancelled()) => {}
            () = drain_timeout => {}
        }
    }

    async fn serve(&self, stream: TcpStream, shutdown: &Shutdown) -> io::Result<()> {
        let stream: Box<dyn Stream> = match &self.settings.tls {
            Some(tls) => Box::new(tls.accept(stream).await?),
            None => Box::new(stream),
        };
        let first_call = self.first_call.clone();
        let server = ExternalScalerServer::new(self.service.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX);
        let server = server.map_request(move |request: http::Request<hyper::body::Incoming>| {
            first_call.cancel();
            request
        });
        let calls_max = self.settings.streams_max.saturating_add(UNARY_CALLS_MAX);
        let connection = http2::Builder::new(TokioExecutor::new())
            .timer(TokioTimer::new())
            .keep_alive_interval(PING)
            .keep_alive_timeout(PING)
            .max_concurrent_streams(u32::try_from(calls_max).ok())
            .max_header_list_size(HEAD_BYTES_MAX)
            .serve_connection(TokioIo::new(stream), TowerToHyperService::new(server));
        let served = accept::drive(connection, shutdown, http2::Connection::graceful_shutdown).await;
        served.unwrap_or(Ok(())).map_err(io::Error::other)
    }
}
