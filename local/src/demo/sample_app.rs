//! The demo's app: an ordinary HTTP server on `PORT`, with simulated startup and response
//! times.

use bytes::Bytes;
use http::{Request, Response};
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use std::net::Ipv4Addr;
use std::process::ExitCode;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};

/// The internal command that runs this app.
pub(crate) const ARGUMENT: &str = "__sample-app";

/// Its argument for an app like a JVM's: slow to start, quick to respond, and with a heap that requests do not need.
pub(super) const SLOW: &str = "slow";
pub(super) const SLOW_STARTUP_TIME: Duration = Duration::from_secs(5);
const SLOW_HEAP_BYTES: usize = 128 << 20;

const STARTUP_TIME: Duration = Duration::from_millis(150);
const RESPONSE_TIME: Duration = Duration::from_millis(40);

pub(crate) fn main() -> ExitCode {
    let port = std::env::var("PORT").ok().and_then(|port| port.parse().ok());
    let Some(port) = port else {
        report!("the sample app needs a port in $PORT");
        return ExitCode::from(crate::EXIT_USAGE);
    };
    let is_slow = std::env::args_os().nth(2).is_some_and(|argument| argument == SLOW);
    let _heap = std::hint::black_box(vec![1_u8; if is_slow { SLOW_HEAP_BYTES } else { 0 }]);
    std::thread::sleep(if is_slow { SLOW_STARTUP_TIME } else { STARTUP_TIME });
    match crate::run::on_runtime(serve(port, if is_slow { Duration::ZERO } else { RESPONSE_TIME })) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            report!("the sample app: {error:#}");
            ExitCode::FAILURE
        }
    }
}

async fn serve(port: u16, response_time: Duration) -> anyhow::Result<()> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await?;
    loop {
        let (stream, _) = listener.accept().await?;
        tokio::spawn(connection(stream, response_time));
    }
}

async fn connection(stream: TcpStream, response_time: Duration) {
    let _ = stream.set_nodelay(true);
    let service = service_fn(|_: Request<Incoming>| async move {
        tokio::time::sleep(response_time).await;
        let body = format!("served by process {}\n", std::process::id());
        Ok::<_, !>(Response::new(Full::new(Bytes::from(body))))
    });
    // A client disconnecting is not an error.
    let _ = http1::Builder::new().serve_connection(TokioIo::new(stream), service).await;
}
