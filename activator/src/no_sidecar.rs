//! The sidecar's part of a request, for a pod that has none.

use crate::revision::Revision;
use http::header::{CONNECTION, UPGRADE};
use http::{Request, Response, Version};
use plumbing::body::Body;
use plumbing::forward::{Pool, Received, SendError, Trip};
use plumbing::target;
use policy::world::Protocol;
use std::net::SocketAddr;

/// Sends a request straight to the app, with the client's `Host` and in the app's protocol.
pub(crate) async fn send(
    revision: &Revision,
    pool: &Pool,
    app: SocketAddr,
    request: Request<Body>,
    trip: Trip,
) -> Result<Response<Received>, SendError> {
    let (mut parts, body) = request.into_parts();
    target::to_app(&mut parts, app);
    // An h2c tunnel would carry any number of requests in one slot.
    if parts.headers.get(UPGRADE).is_some_and(|protocol| protocol.as_bytes().eq_ignore_ascii_case(b"h2c")) {
        parts.headers.remove(UPGRADE);
        parts.headers.remove(CONNECTION);
    }
    match revision.frontend(|frontend| frontend.protocol).flatten() {
        Some(Protocol::H2c) if !parts.headers.contains_key(UPGRADE) => target::in_version(&mut parts, Version::HTTP_2),
        Some(Protocol::Http1) => target::in_version(&mut parts, Version::HTTP_11),
        _ => {}
    }
    pool.send_to_app(app, Request::from_parts(parts, body), trip).await
}
