//! What the workspace's other crates need of this one beyond its public API. It may change in any release.

pub use crate::admission::budget::{Budget, Charge, Reserve};
pub use crate::admission::memory::of_fields as memory_of_fields;
pub use crate::body::held::HeldMemory;
pub use crate::body::upload::Upload;
pub use crate::client::simple::{SimpleClient, read_body};
pub use crate::client::warm_up::{WARM_UP, WarmUp};
pub use crate::config::head_limit::{head_limit, read_head_limit};
pub use crate::message::secret::{SECRET, Secret};
pub use crate::message::spelling::{describes_client, is_same_name};
pub use crate::message::upgrade::{decline_http2, upgrade_offers};
pub use crate::server::blocked_write::{BlockedWrite, Progress};
pub use crate::server::client_timeouts::ClientTimeouts;

/// The process's limit on the memory that clients can make it hold.
pub mod memory {
    pub use crate::admission::memory::{TLS_BYTES, allow_held_bytes, limit, set_limit, used};

    /// Charges the body of a response that we generated. False if it was dropped for lack of memory.
    /// A connection pays for one such response itself.
    #[inline]
    pub fn charge_response(body: &mut super::Body, client: &super::Downstream) -> bool {
        !client.has_several_requests() || body.charge_if_in_memory()
    }
}

/// The accept loop and the drain of the listeners that are off the request path.
pub mod accept {
    pub use crate::server::accept::{Limits, drive, next, serve};
}

use crate::body::replay::{Filled, PrefixBudget, ReplayBody};
use crate::body::{Body, BodyError};
use crate::message::flags::HeaderFlags;
use crate::message::headers;
use crate::message::trust::Ranges;
use crate::net::peer::Sockets;
use crate::protocol::h1::{FastRequest, Rules};
use crate::server::downstream::Downstream;
use policy::compat::Compat;
use std::future::poll_fn;
use std::sync::{Arc, LazyLock};

/// The budget as buffered bodies take it.
pub fn prefix_budget(budget: &Arc<Budget>) -> PrefixBudget {
    PrefixBudget(budget.clone())
}

/// [`ReplayBody::new`] for any body.
#[inline]
pub fn replay_body(source: Body, budget: &Arc<Budget>) -> ReplayBody {
    ReplayBody::within(source, budget)
}

/// Buffers a body until it ends or has `bytes_max`.
pub async fn read_ahead(body: &ReplayBody, bytes_max: usize) -> Result<Filled, BodyError> {
    poll_fn(|cx| body.poll_fill_within(cx, bytes_max, |_| {})).await
}

/// [`headers::to_app`] without adding the peer to `X-Forwarded-For`.
pub fn to_app_without_peer(fields: &mut http::HeaderMap, flags: HeaderFlags, compat: Compat) {
    headers::to_app_without_peer(fields, flags, compat);
}

/// The same for the fast path.
pub fn without_peer(mut rules: Rules) -> Rules {
    rules.peer = None;
    rules
}

/// Makes the fast path believe internal headers only beside this secret.
pub fn with_secret(mut rules: Rules, secret: &Secret) -> Rules {
    rules.secret = Some(secret.clone());
    rules
}

/// [`FastRequest::to_pod`] for a sidecar that may demand a secret.
#[inline]
pub fn to_sidecar(
    request: &mut FastRequest,
    (host, secret): (&str, Option<&Secret>),
    offer: Option<&http::HeaderValue>,
    held: bool,
) {
    request.address_sidecar(host, secret, offer, held);
}

/// True if the request came with forwarding headers, which may have been removed since.
#[inline]
pub fn was_forwarded(request: &FastRequest) -> bool {
    request.was_forwarded()
}

/// An address as a header's value.
#[inline]
pub fn address_value(address: std::net::IpAddr) -> Option<http::HeaderValue> {
    headers::peer_line(address)
}

/// The size of the head as it will go upstream.
#[inline]
pub fn head_bytes(request: &FastRequest) -> usize {
    request.head_bytes()
}

/// True if a PROXY protocol header has said that the client used TLS to reach the load balancer.
#[inline]
pub fn had_tls_at_balancer(client: &Downstream) -> bool {
    client.had_tls_at_balancer
}

/// True if any client on the internet would be among the ranges, however they are written.
#[inline]
pub fn covers_everybody(ranges: &Ranges) -> bool {
    ranges.covers_everybody()
}

/// True if the peer is a process of our own user on this machine. Makes system calls.
pub fn is_own_user(client: &Downstream) -> bool {
    client.is_own_user()
}

/// The inode and the user of the socket that accepts connections to a loopback address. `None` if
/// there is none, as for a port that NAT forwards, or if the kernel does not say.
pub fn listener(address: std::net::SocketAddr) -> Option<(u32, u32)> {
    static SOCKETS: LazyLock<Sockets> = LazyLock::new(Sockets::default);
    SOCKETS.listener(address)
}

/// Turns the client timeouts off for a peer that applies them to its own client.
#[inline]
pub fn disable_client_timeouts(peer: &Downstream) {
    peer.set_timeouts([0; 2]);
}
