//! Ends the wait for a client that does not take its response.

use super::downstream::Downstream;
use crate::admission::memory::Blocked;
use crate::message::reason_code::ReasonCode;
use crate::scheduling::stall::StallTimer;
use crate::scheduling::wheel::Sleep;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

/// How long a response may stay blocked after its request has timed out. A client that is reading
/// gets the pending bytes and a gRPC status within it.
const AFTER_REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

/// Measures a write's progress, for a `StallTimer`.
pub(crate) type Progress<'p> = &'p mut dyn FnMut() -> Option<u64>;

/// The state of a write while it is blocked.
#[derive(Default)]
pub struct BlockedWrite(Option<Box<Timers>>);

struct Timers {
    stall: Option<StallTimer>,
    last_chance: Option<Sleep>,
    _counted: Blocked,
}

impl BlockedWrite {
    /// The write has finished.
    #[inline]
    pub(crate) fn clear(&mut self) {
        self.0 = None;
    }

    fn timers(&mut self) -> &mut Timers {
        self.0.get_or_insert_with(|| Box::new(Timers { stall: None, last_chance: None, _counted: Blocked::new() }))
    }

    /// Ready at the send timeout of `client`. A write to an upstream has none, and is only counted.
    pub(crate) fn poll_stalled(
        &mut self,
        client: Option<&Downstream>,
        progress: Progress<'_>,
        cx: &mut Context<'_>,
    ) -> Poll<()> {
        let timers = self.timers();
        let Some((client, timeout)) = client.and_then(|client| Some((client, client.send_timeout()?))) else {
            return Poll::Pending;
        };
        // Most writes are blocked only briefly, so the first sample is left to the timer.
        let timer = timers.stall.get_or_insert_with(|| StallTimer::new(client.worker.wheel(), timeout, None));
        ready!(timer.poll(cx, progress));
        tracing::info!(peer = %client.peer, reason = ReasonCode::SendTimeout.name(), "a client stopped reading");
        Poll::Ready(())
    }

    /// For a request that has timed out: ready when its response must be abandoned.
    pub(crate) fn poll_overdue(&mut self, client: &Downstream, cx: &mut Context<'_>) -> Poll<()> {
        let timer = self.timers().last_chance.get_or_insert_with(|| client.worker.wheel().sleep(AFTER_REQUEST_TIMEOUT));
        Pin::new(timer).poll(cx)
    }
}
