//! An app that describes itself and the request. `/MILLIS` takes that long, and `/metrics` is for Prometheus.
//! `STATUS` sets its status, by which load generators can tell two apps apart. `BIND` sets its address.
//! `START_MILLIS` delays its start, and `CALLS` is a URL that it calls for each request.
//! With `IGNORES_DISCONNECTS` it finishes abandoned requests. After `/break` it responds 500.
//! With `HTTP2` it speaks that too. After `/crash` it exits, and does so at each restart of its container.
//! With `LEDGER` it counts its requests in that file, and writes the file once more `STOP_MILLIS` after TERM.
//! Otherwise it exits at once on TERM, so only Zeroscale's drain saves its requests.

use crate::ledger::Ledger;
use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::server::conn::{http1, http2};
use hyper::service::service_fn;
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::{TokioExecutor, TokioIo};
use serde_json::json;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};

const CRASH_MARK: &str = "/tmp/crashed";

static IS_BROKEN: AtomicBool = AtomicBool::new(false);
static RECEIVED: AtomicU64 = AtomicU64::new(0);

pub(crate) async fn serve() -> anyhow::Result<()> {
    anyhow::ensure!(!std::fs::exists(CRASH_MARK)?, "it has crashed before");
    let mut term = signal(SignalKind::terminate())?;
    let ledger = std::env::var_os("LEDGER").map(|file| Ledger::open(file.into())).transpose()?.map(Arc::new);
    tokio::select! {
        failed = listen(8080, ledger.clone()) => failed,
        // In a revision's pod, 9090 is the sidecar's.
        failed = listen(9090, None), if std::env::var_os("K_REVISION").is_none() => failed,
        _ = term.recv() => Ok(()),
    }?;
    if let Some(ledger) = ledger {
        tokio::time::sleep(Duration::from_millis(std::env::var("STOP_MILLIS")?.parse()?)).await;
        ledger.store()?;
    }
    Ok(())
}

async fn listen(port: u16, ledger: Option<Arc<Ledger>>) -> anyhow::Result<()> {
    let start_millis = std::env::var("START_MILLIS").map_or(Ok(0), |millis| millis.parse())?;
    tokio::time::sleep(Duration::from_millis(start_millis)).await;
    let listener = TcpListener::bind((std::env::var("BIND").unwrap_or("0.0.0.0".to_owned()), port)).await?;
    let (listening, in_flight) = (crate::unix_seconds(), Arc::new(()));
    let status = std::env::var("STATUS").map_or(Ok(StatusCode::OK), |status| status.parse())?;
    loop {
        let (stream, peer) = listener.accept().await?;
        let in_flight = Arc::downgrade(&in_flight);
        let ledger = ledger.clone();
        let service = service_fn(move |request: Request<Incoming>| {
            let guard = in_flight.upgrade();
            let header = |name| request.headers().get(name).and_then(|value| value.to_str().ok());
            // The controller asks a running app for its protocol with OPTIONS.
            let ledger = ledger.as_ref().filter(|_| request.method() != "OPTIONS");
            let count = ledger.map(|ledger| ledger.add().expect("the ledger is writable"));
            let description = json!({
                "count": count,
                "received": RECEIVED.fetch_add(1, Ordering::Relaxed),
                "pod": std::env::var("HOSTNAME").ok(),
                "port": port,
                "peer": peer.ip(),
                "listening": listening,
                "concurrency": in_flight.strong_count() - 1,
                "host": header("host"),
                "forwardedFor": header("x-forwarded-for"),
                "forwardedProto": header("x-forwarded-proto"),
                "via": header("k-proxy-request"),
            });
            async move {
                let body = match request.uri().path() {
                    "/metrics" => format!("fixture_info{{pod={}}} 1\n", description["pod"]),
                    _ => description.to_string(),
                };
                if IS_BROKEN.fetch_or(request.uri().path() == "/break", Ordering::Relaxed) {
                    return Ok(Response::builder().status(500).body(Full::default())?);
                }
                if request.uri().path() == "/crash" {
                    std::fs::write(CRASH_MARK, "")?;
                    std::process::exit(1);
                }
                let millis = request.uri().path()[1..].parse().unwrap_or(0);
                request.into_body().collect().await?;
                if let Ok(url) = std::env::var("CALLS") {
                    crate::client::once(url.parse()?).await?;
                }
                tokio::time::sleep(Duration::from_millis(millis)).await;
                drop(guard);
                anyhow::Ok(Response::builder().status(status).body(Full::<Bytes>::from(body))?)
            }
        });
        let ignores_disconnects = std::env::var_os("IGNORES_DISCONNECTS").is_some();
        tokio::spawn(async move {
            if std::env::var_os("HTTP2").is_some() && crate::is_http2(&stream).await {
                return http2::Builder::new(TokioExecutor::new()).serve_connection(TokioIo::new(stream), service).await;
            }
            http1::Builder::new().half_close(ignores_disconnects).serve_connection(TokioIo::new(stream), service).await
        });
    }
}
