//! The released ways to open a tunnel.

use crate::body::Guard;
use crate::protocol::h1::{OnUpgrade, Upgraded};
use crate::server::tunnel::{Limits, TunnelOptions, open_tunnel};
use crate::server::worker::Worker;
use runtime::shutdown::Shutdown;
use std::time::Duration;

/// Runs the tunnel as a task of `tunnels`. A drain ends it, for a WebSocket with a close frame; a
/// stop drops it.
pub fn open(
    sides: (OnUpgrade, Upgraded),
    is_websocket: bool,
    limits: Limits,
    worker: &Worker,
    tunnels: &Shutdown,
    guard: Guard,
) {
    open_expecting(sides, is_websocket, (limits, None), worker, tunnels, guard);
}

/// [`open`] with a timeout for the first byte that the pod sends after the handshake.
pub fn open_expecting(
    sides: (OnUpgrade, Upgraded),
    is_websocket: bool,
    (limits, first_byte): (Limits, Option<Duration>),
    worker: &Worker,
    tunnels: &Shutdown,
    guard: Guard,
) {
    let options = TunnelOptions { is_websocket, limits, first_byte, stream: None, revision: None };
    open_tunnel(sides, options, worker, tunnels, guard);
}
