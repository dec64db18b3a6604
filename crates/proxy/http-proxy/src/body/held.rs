//! Charges what a waiting request holds to a budget: its head, the start of its body, and input
//! that the connection has received for it.

use super::replay::{Filled, PREFIX_BYTES_MAX, ReplayBody};
use crate::admission::budget::{Budget, Charge};
use crate::protocol::h1::Interim;
use std::sync::Arc;
use std::task::{Context, Poll};

/// Why a request cannot be held any longer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HoldError {
    /// The budget is used up.
    NoMemory,
    /// The client failed to send its body.
    Client,
}

/// The memory of a waiting request. While it exists, the connection reads in small steps.
pub struct HeldMemory {
    head_bytes: usize,
    charge: Charge,
    /// The body, while more of it is to be buffered. It pays for that itself.
    body: Option<ReplayBody>,
    client: Option<Interim>,
}

impl HeldMemory {
    /// Nothing is charged before the first poll.
    pub fn new(budget: &Arc<Budget>, head_bytes: usize, body: Option<ReplayBody>, client: Option<Interim>) -> Self {
        HeldMemory { head_bytes, charge: Charge::new(budget.clone()), body, client }
    }

    /// Buffers the start of the body and updates the charge. Ready when the request cannot be held.
    pub fn poll_failed(&mut self, cx: &mut Context<'_>) -> Poll<HoldError> {
        if let Some(body) = &self.body {
            let limit_reads = |bytes| self.client.iter().for_each(|client| client.limit_reads(Some(bytes)));
            match body.poll_fill_within(cx, PREFIX_BYTES_MAX, limit_reads) {
                Poll::Ready(Ok(Filled::Whole | Filled::Prefix)) => {
                    limit_reads(0);
                    self.body = None;
                }
                Poll::Pending => {}
                Poll::Ready(Ok(Filled::NoMemory)) => return Poll::Ready(HoldError::NoMemory),
                Poll::Ready(Err(_)) => return Poll::Ready(HoldError::Client),
            }
        }
        let unread = self.client.as_ref().map_or(0, |client| client.hold_input(cx));
        if self.charge.resize(self.head_bytes + unread) { Poll::Pending } else { Poll::Ready(HoldError::NoMemory) }
    }

    /// True until the start of the body is buffered.
    pub fn is_reading(&self) -> bool {
        self.body.is_some()
    }
}

impl Drop for HeldMemory {
    fn drop(&mut self) {
        self.client.iter().for_each(|client| client.limit_reads(None));
    }
}
