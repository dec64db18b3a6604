//! Detects when serving requests in arrival order wastes the slots, and which requests would waste them.
//!
//! A slot is *wasted* if its client leaves before the response ends, and the request waited longer than it ran. Under
//! overload, arrival order wastes every slot, because the oldest request's client is the next to give up. Nothing else
//! counts as evidence: the clients of a healthy service also leave the queue, and cancel long requests.
//!
//! Once most recent slots were wasted, the last wasted slot defines a [`Band`] of waiting times, and the queue serves
//! the requests in that band last. The band is derived from the client's *patience*: the time from its request's
//! arrival until it left.
//!
//! For example, a request waits 1.6 s and runs 0.4 s before its client leaves, so the patience is 2 s. The band then
//! reaches from 1.2 s, the wait minus the run time, to 2.5 s.

use model::moment::Moment;
use std::time::Duration;

/// Arrival order is failing if at least this many of the last eight queued requests wasted their slots.
const WASTED_MIN: u32 = 5;
/// A wasted slot counts as evidence for this many times its client's patience.
const EVIDENCE_FACTOR: u32 = 10;
/// A band ends at this multiple of the patience. A request that has waited longer has a more patient client, which
/// must not starve.
const END_FACTOR: f64 = 1.25;
/// A band starts no later than this fraction of the wasted request's wait. In a long queue, clients leave just after
/// they get their slot. The wait minus such a short run time would lower the start only a little with each wasted slot.
const START_FACTOR_MAX: f64 = 0.875;

/// The range of waiting times after which a request would probably waste its slot.
#[derive(Clone, Copy, Debug)]
pub(super) struct Band {
    pub(super) start: Duration,
    end: Duration,
    pub(super) expires: Moment,
}

impl Band {
    pub(super) fn contains(&self, waited: Duration) -> bool {
        (self.start..self.end).contains(&waited)
    }
}

/// The recent history of wasted slots at one queue.
#[derive(Debug, Default)]
pub(super) struct Waste {
    /// The band, while arrival order is failing.
    band: Option<Band>,
    /// One bit for each of the last eight queued requests, set if it wasted its slot. The lowest bit is the latest.
    outcomes: u8,
    /// When `outcomes` stops counting as evidence.
    outcomes_expire: Moment,
}

impl Waste {
    pub(super) fn band(&self) -> Option<Band> {
        self.band
    }

    /// Records that a queued request got its whole response.
    pub(super) fn note_served(&mut self) {
        self.outcomes <<= 1;
    }

    /// Records that a client left before the end of its response. Its request had `waited` for a slot, and then `ran`.
    pub(super) fn note_departure(&mut self, waited: Duration, ran: Duration, now: Moment) {
        self.outcomes <<= 1;
        let is_wasted = waited > ran;
        if !is_wasted {
            return;
        }
        if now >= self.outcomes_expire {
            self.outcomes = 0;
        }
        let patience = waited + ran;
        self.outcomes |= 1;
        self.outcomes_expire = now + patience.saturating_mul(EVIDENCE_FACTOR);

        let is_arrival_order_failing = self.outcomes.count_ones() >= WASTED_MIN;
        let expires = if is_arrival_order_failing {
            self.outcomes_expire
        } else if let Some(band) = self.band {
            // With fewer wasted slots, the band moves but keeps its expiry. If each wasted slot renewed the band, it
            // would starve closed-loop clients, which wait for each response before they send their next request.
            band.expires
        } else {
            return;
        };
        let start = (waited - ran).min(waited.mul_f64(START_FACTOR_MAX));
        self.band = Some(Band { start, end: patience.mul_f64(END_FACTOR), expires });
    }

    /// Ends the band. The pods have caught up, so arrival order may well serve the next burst in time.
    pub(super) fn note_empty_queue(&mut self) {
        self.band = None;
    }

    /// Ends the band if its time is up.
    pub(super) fn expire(&mut self, now: Moment) {
        self.band.take_if(|band| now >= band.expires);
    }
}
