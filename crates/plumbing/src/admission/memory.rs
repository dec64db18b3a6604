//! The process's limits on memory that peers can make it hold, whichever service they address.
//!
//! | Memory | When it is scarce |
//! | --- | --- |
//! | large request heads, complete or not | the largest are refused first |
//! | unread HTTP/2 request data | the stream with the most is reset |
//! | HTTP/2 flow-control windows | new ones are smaller |
//! | data waiting for a slow receiver | reads are smaller |

use super::budget::{Budget, Charge};
use http::HeaderMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

/// What a head or an HTTP/2 connection may hold uncharged, so that ordinary requests are never refused.
const FREE_BYTES: usize = 8 << 10;
/// A header map's overhead for one field.
const FIELD_BYTES: usize = 128;
/// The highest limit on a request head: the largest that an unused [`HEADS`] admits, with a margin for its fields.
pub(crate) const HEAD_LIMIT_MAX: usize = 4 << 20;

static HEADS: Budget = Budget::new(32 << 20);
/// Unread data of requests that are not held.
const UNREAD_RUNNING_BYTES: usize = 32 << 20;
static UNREAD: Budget = Budget::new(UNREAD_RUNNING_BYTES + (64 << 20));
static REQUEST_WINDOWS: Budget = Budget::new(24 << 20);
static RESPONSE_WINDOWS: Budget = Budget::new(32 << 20);
/// The number of [`Blocked`] transfers.
static BLOCKED: AtomicUsize = AtomicUsize::new(0);

/// The memory of a parsed head with `length` bytes on the wire.
pub(crate) fn of_head(length: usize, fields: usize) -> usize {
    length + fields * FIELD_BYTES
}

/// The memory of parsed headers or trailers.
pub fn of_fields(fields: &HeaderMap) -> usize {
    of_head(fields.iter().map(|(name, value)| name.as_str().len() + value.len()).sum(), fields.len())
}

/// Pays for a large head. As a request extension, it lasts as long as the head.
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
        let (mut charge, excess) = (Charge::new(&HEADS), bytes - FREE_BYTES);
        let fits = excess <= charge.available() / 4 && charge.resize(excess);
        if fits { Ok(Some(HeadCharge(Arc::new(charge)))) } else { Err(Exhausted) }
    }

    /// Replaces the charge for a head that is still arriving.
    pub(crate) fn renew(charge: &mut Option<HeadCharge>, bytes: usize) -> Result<(), Exhausted> {
        *charge = None;
        *charge = HeadCharge::new(bytes)?;
        Ok(())
    }
}

/// Pays for the unread request data of one HTTP/2 connection.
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

/// Lets held requests keep this much unread HTTP/2 data without displacing running ones.
pub fn allow_held_bytes(bytes: usize) {
    UNREAD.raise_to(bytes.saturating_add(bytes / 4).saturating_add(UNREAD_RUNNING_BYTES).min(usize::MAX / 2));
}

/// The part of an HTTP/2 stream's window beyond its initial size.
#[derive(Default)]
pub(crate) struct Window(Option<Charge<&'static Budget>>);

impl Window {
    /// Grows a request's window by up to `most` in all, and returns the bytes added.
    pub(crate) fn grow_request(&mut self, most: u32) -> u32 {
        self.grow(&REQUEST_WINDOWS, most, 16)
    }

    /// The same for a response. Every upstream stream has one, so each gets a smaller share.
    pub(crate) fn grow_response(&mut self, most: u32) -> u32 {
        self.grow(&RESPONSE_WINDOWS, most, 256)
    }

    fn grow(&mut self, budget: &'static Budget, most: u32, share: usize) -> u32 {
        let charge = self.0.get_or_insert_with(|| Charge::new(budget));
        let (before, after) = (charge.amount(), (charge.available() / share).min(most as usize));
        if after > before && charge.resize(after) { (after - before) as u32 } else { 0 }
    }
}

/// Counts a transfer whose receiver is not taking data. Only those keep their buffers.
pub(crate) struct Blocked(());

impl Blocked {
    pub(crate) fn new() -> Blocked {
        BLOCKED.fetch_add(1, Relaxed);
        Blocked(())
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

/// The most that a transfer may read or gather at a time; `None` while few are blocked. This
/// bounds their memory without ending any of them.
#[inline]
pub(crate) fn transfer_limit() -> Option<usize> {
    match BLOCKED.load(Relaxed) {
        ..128 => None,
        128..1024 => Some(16 << 10),
        _ => Some(4 << 10),
    }
}
