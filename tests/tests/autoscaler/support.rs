//! Calls and files that these tests share.

use autoscaler::scaler::state;
use http_proxy::protocol::grpc::{Call, CallError, unary};
use model::service::Path;
use policy::scaling::active::{Active, Activity};
use policy::scaling::decider::Status;
use policy::scaling::saved::{Saved, SavedLoad};
use policy::scaling::scale::SavedMemory;
use std::time::Duration;
use tests::support::*;

/// Pushes one message of stats, as a sidecar does.
pub(crate) async fn push_stats(to: std::net::SocketAddr, message: &[u8]) -> Result<bytes::Bytes, CallError> {
    call(to, proto::push::PUSH, message).await
}

/// Makes a unary gRPC call on a new connection.
pub(crate) async fn call(to: std::net::SocketAddr, path: &str, message: &[u8]) -> Result<bytes::Bytes, CallError> {
    let call = Call {
        authority: "autoscaler",
        path,
        user_agent: "tests",
        fields: &[],
        message,
        timeout: TIMEOUT,
        answer_max: 1024,
    };
    unary(tokio::net::TcpStream::connect(to).await.unwrap(), &call).await
}

/// Writes a state file in which `default/rev` has had three pods and 25 requests for a minute.
pub(crate) fn write_state(path: &str) {
    let now = runtime::clock::now();
    let saved = Saved {
        at: now,
        load: SavedLoad { seconds: vec![(25.0, 50.0); 60], silent: 0 },
        memory: SavedMemory::default(),
        status: Status { desired: 3, excess_burst_capacity: -1 },
        activity: Activity::restore(Active::Yes, now - Duration::from_secs(500), true),
        ordered: Some(3),
        path: Path::Activator,
    };
    std::fs::write(path, state::text(&[(fixtures::id("rev"), saved)].into()).unwrap()).unwrap();
}

/// Three ready pods that do not respond.
pub(crate) fn three_pods() -> [PodEntry<'static>; 3] {
    ["p1", "p2", "p3"].map(|name| (name, closed_address(), "ready"))
}
