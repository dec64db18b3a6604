//! The process's one limit on the memory that peers can make it hold, and the parts that draw on it.
//!
//! | Memory | When it is scarce |
//! | --- | --- |
//! | client connections | new ones close after a request; then none is accepted |
//! | TLS handshakes | the connection is closed |
//! | large request heads, and unfinished ones | the largest are refused first |
//! | unread HTTP/2 data | flow-control windows shrink; then the stream with the most is reset |
//! | request bodies that are kept for another attempt | new ones are not kept |
//! | data waiting for a slow receiver | reads are smaller |
//! | bodies of our own responses | they are left out |
//!
//! Only bytes that are held count, and no window that is merely promised. The activator adds parts for its held,
//! running and unauthenticated requests. The amounts are estimates from measurements, not the allocator's figures.

use super::budget::{Budget, Charge, Reserve};
use bytes::Bytes;
use http::HeaderMap;
use runtime::net::fds::Room;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

/// What a head or an HTTP/2 connection may hold uncharged, so that ordinary requests are never refused.
const FREE_BYTES: usize = 8 << 10;
/// The same for a head whose client has paused. Its connection pays for that much.
const FREE_STALLED_BYTES: usize = 1 << 10;
/// A header map's overhead for one field.
const FIELD_BYTES: usize = 128;
/// The highest limit on a request head: the largest that an unused [`HEADS`] admits, with a margin for its fields.
pub(crate) const HEAD_LIMIT_MAX: usize = 4 << 20;

const CONNECTION_BYTES: usize = 2 << 10;
/// What TLS adds to a connection.
pub const TLS_BYTES: usize = 8 << 10;
const HTTP2_BYTES: usize = 12 << 10;
/// The state of an HTTP/2 stream whose response waits for the client's window.
const STREAM_BYTES: usize = 3 << 10;

/// What a connection keeps for each stream that was open at the same time as the others.
const STREAM_SLOT_BYTES: usize = 512;
/// The slots that [`HTTP2_BYTES`] covers.
const FREE_STREAM_SLOTS: usize = 16;
/// The buffer that a head was read into, and the one for the input after it.
const READ_AHEAD_BYTES: usize = 48 << 10;

/// The largest maximum with which a budget's sums cannot overflow.
const UNLIMITED: usize = usize::MAX / 16;

/// Its maximum is four fifths of the limit. The rest is the reserve for parts that hold little, so
/// that a flood at one service leaves the others room.
pub(super) static PROCESS: Budget = Budget::with_reserve(UNLIMITED, Reserve { min: 0, max: UNLIMITED, divisor: 32 });

static CONNECTIONS: Budget = Budget::of_memory(UNLIMITED, Reserve::NONE);
static HANDSHAKES: Budget = Budget::of_memory(UNLIMITED, Reserve::NONE);
static HEADS: Budget = Budget::of_memory(32 << 20, Reserve::NONE);
static UNREAD: Budget = Budget::of_memory(UNLIMITED, Reserve::NONE);
static OWN_RESPONSES: Budget = Budget::of_memory(8 << 20, Reserve::NONE);
/// The number of [`Blocked`] transfers.
static BLOCKED: AtomicUsize = AtomicUsize::new(0);

/// Sets the limit for the whole process. Without one, only the parts' own limits apply.
pub fn set_limit(bytes: usize) {
    PROCESS.set_max(bytes.min(UNLIMITED) / 5 * 4);
}

/// The limit for the whole process.
pub fn limit() -> usize {
    PROCESS.max() / 4 * 5
}

/// What all parts hold.
pub fn used() -> usize {
    PROCESS.used()
}

/// Pays for a client's connection.
pub(crate) struct Connection {
    _charge: Charge<&'static Budget>,
}

impl Connection {
    pub(crate) fn new(is_tls: bool) -> Connection {
        Connection::of(if is_tls { CONNECTION_BYTES + TLS_BYTES } else { CONNECTION_BYTES })
    }

    /// What a connection takes in addition once it speaks HTTP/2.
    pub(crate) fn http2() -> Connection {
        Connection::of(HTTP2_BYTES)
    }

    fn of(bytes: usize) -> Connection {
        let mut charge = Charge::new(&CONNECTIONS);
        charge.overdraw(bytes);
        Connection { _charge: charge }
    }

    /// The room for further connections. They never take the whole limit, or their requests could not be served.
    pub(crate) fn room() -> Room {
        let tenth = limit() / 10;
        if CONNECTIONS.used() >= 7 * tenth || used() >= 10 * tenth {
            Room::Full
        } else if CONNECTIONS.used() >= 6 * tenth || used() >= 9 * tenth {
            Room::Scarce
        } else {
            Room::Free
        }
    }
}

/// Pays for the stream tables of a client's HTTP/2 connection, which stay at their largest size.
pub(crate) struct StreamSlots(Charge<&'static Budget>);

impl StreamSlots {
    pub(crate) fn new() -> StreamSlots {
        StreamSlots(Charge::new(&CONNECTIONS))
    }

    /// Pays for `slots` in all. False if the process cannot hold them.
    #[inline]
    pub(crate) fn cover(&mut self, slots: usize) -> bool {
        let bytes = slots.saturating_sub(FREE_STREAM_SLOTS) * STREAM_SLOT_BYTES;
        bytes <= self.0.amount() || self.0.resize(bytes)
    }
}

/// Pays for HTTP/1 input that was read before anything asked for it. It has no fields, because every connection has
/// room for one.
pub(crate) struct ReadAhead(());

impl ReadAhead {
    /// `None` if there is no memory.
    pub(crate) fn new() -> Option<ReadAhead> {
        PROCESS.take(READ_AHEAD_BYTES).then(|| ReadAhead(()))
    }
}

impl Drop for ReadAhead {
    fn drop(&mut self) {
        PROCESS.give(READ_AHEAD_BYTES);
    }
}

/// Whether request bodies may be kept for another attempt. That yields to all other uses of memory.
#[inline]
pub(crate) fn has_spare() -> bool {
    used() <= PROCESS.max() / 2
}

/// Pays for what is kept of a request body that has been sent.
pub(crate) struct KeptBody(Charge<&'static Budget>);

impl KeptBody {
    pub(crate) fn new() -> KeptBody {
        KeptBody(Charge::new(&PROCESS))
    }

    /// False, without a change, if it would then hold more than `bytes_max`.
    pub(crate) fn add(&mut self, bytes: usize, bytes_max: usize) -> bool {
        let fits = self.0.amount() + bytes <= bytes_max;
        if fits {
            self.0.overdraw(bytes);
        }
        fits
    }
}

/// Pays for the messages that a TLS handshake buffers. A client may send one of 64 KiB and never finish it.
pub(crate) struct Handshake {
    received: usize,
    charge: Charge<&'static Budget>,
}

impl Handshake {
    pub(crate) fn new() -> Handshake {
        Handshake { received: 0, charge: Charge::new(&HANDSHAKES) }
    }

    /// Counts more input. False if the process cannot hold it.
    pub(crate) fn receive(&mut self, bytes: usize) -> bool {
        self.received += bytes;
        self.charge.resize(self.received.saturating_sub(TLS_BYTES / 2))
    }
}

/// The body of a response that we generated, paid for until it is sent. `None` if there is no memory.
///
/// An HTTP/2 client can leave hundreds of them unread on one connection.
pub(crate) fn own_response(body: Bytes) -> Option<Bytes> {
    struct Paid {
        body: Bytes,
        _charge: Charge<&'static Budget>,
    }

    impl AsRef<[u8]> for Paid {
        fn as_ref(&self) -> &[u8] {
            &self.body
        }
    }

    let mut charge = Charge::new(&OWN_RESPONSES);
    charge.resize(STREAM_BYTES + body.len()).then(|| Bytes::from_owner(Paid { body, _charge: charge }))
}

/// The memory of a parsed head with `length` bytes on the wire.
pub fn of_head(length: usize, fields: usize) -> usize {
    length + fields * FIELD_BYTES
}

/// The memory of parsed trailers.
pub(crate) fn of_fields(fields: &HeaderMap) -> usize {
    of_head(fields.iter().map(|(name, value)| name.as_str().len() + value.len()).sum(), fields.len())
}

/// Pays for a large head, which keeps it.
#[derive(Clone, Debug)]
pub(crate) struct HeadCharge(#[expect(dead_code, reason = "held for its drop")] Arc<Charge<&'static Budget>>);

/// The budget for heads is used up.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Exhausted;

impl HeadCharge {
    /// `None` for a head of ordinary size. One head may take a quarter of what is left, so large
    /// heads cannot crowd out smaller ones.
    #[inline]
    pub(crate) fn new(bytes: usize) -> Result<Option<HeadCharge>, Exhausted> {
        if bytes <= FREE_BYTES {
            return Ok(None);
        }
        let mut charge = Charge::new(&HEADS);
        let excess = bytes - FREE_BYTES;
        let fits = excess <= HEADS.max().saturating_sub(HEADS.used()) / 4 && charge.resize(excess);
        if fits { Ok(Some(HeadCharge(Arc::new(charge)))) } else { Err(Exhausted) }
    }

    /// Replaces the charge for a head that is still arriving.
    pub(crate) fn renew(charge: &mut Option<HeadCharge>, bytes: usize) -> Result<(), Exhausted> {
        *charge = None;
        *charge = HeadCharge::new(bytes)?;
        Ok(())
    }

    /// The same for a head whose client has paused. Even a small one is charged then, because no request pays for it.
    pub(crate) fn renew_stalled(charge: &mut Option<HeadCharge>, bytes: usize) -> Result<(), Exhausted> {
        HeadCharge::renew(charge, bytes + FREE_BYTES - FREE_STALLED_BYTES)
    }
}

/// Pays for the unread data of one HTTP/2 connection.
pub(crate) struct Unread(Charge<&'static Budget>);

impl Unread {
    pub(crate) fn new() -> Unread {
        Unread(Charge::new(&UNREAD))
    }

    /// False if the process cannot hold that much.
    #[inline]
    pub(crate) fn resize(&mut self, bytes: usize) -> bool {
        self.0.resize(bytes.saturating_sub(FREE_BYTES))
    }
}

/// The size of an HTTP/2 stream's window, given its usual size and its least. It shrinks as the limit comes near, so
/// that this many streams could still fill theirs at once.
#[inline]
pub(crate) fn window(usual: u32, least: u32, streams: usize) -> u32 {
    (PROCESS.available() / streams).clamp(least as usize, usual as usize) as u32
}

/// Counts a transfer whose receiver is not taking data. Only those keep their buffers.
pub(crate) struct Blocked {
    _buffers: Charge<&'static Budget>,
}

impl Blocked {
    pub(crate) fn new() -> Blocked {
        // A request's own charge covers buffers of the smallest size.
        let mut buffers = Charge::new(&PROCESS);
        buffers.overdraw(2 * (transfer_limit().unwrap_or(LARGEST_TRANSFER_BYTES) - SMALLEST_TRANSFER_BYTES));
        BLOCKED.fetch_add(1, Relaxed);
        Blocked { _buffers: buffers }
    }

    /// Keeps `place` filled while the transfer is blocked.
    #[inline]
    pub(crate) fn set(place: &mut Option<Blocked>, is_blocked: bool) {
        if place.is_some() != is_blocked {
            *place = is_blocked.then(Blocked::new);
        }
    }
}

impl Drop for Blocked {
    fn drop(&mut self) {
        BLOCKED.fetch_sub(1, Relaxed);
    }
}

/// A blocked transfer holds two buffers of at most this size.
const LARGEST_TRANSFER_BYTES: usize = 120 << 10;
const SMALLEST_TRANSFER_BYTES: usize = 4 << 10;

/// The most that a transfer may read or gather at a time; `None` unless blocked ones bring the limit near. This bounds
/// their memory without ending any of them.
#[inline]
pub(crate) fn transfer_limit() -> Option<usize> {
    if BLOCKED.load(Relaxed) < 16 { None } else { limit_while_blocked() }
}

fn limit_while_blocked() -> Option<usize> {
    match used() / (PROCESS.max() / 4).max(1) {
        ..2 => None,
        2 => Some(16 << 10),
        _ => Some(SMALLEST_TRANSFER_BYTES),
    }
}
