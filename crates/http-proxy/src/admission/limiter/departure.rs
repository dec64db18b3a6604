//! Tells a limiter of clients that give up, so that it serves the requests that can still succeed.

use super::{Limiter, Waiting};
use model::moment::Moment;
use runtime::clock;

/// The client of a request that had to wait. Dropping it, as a disconnect does, reports a departure.
pub struct WaitingClient {
    /// `None` once the client has stayed.
    limiter: Option<Limiter>,
    arrived: Moment,
}

impl WaitingClient {
    pub fn new(position: &Waiting, arrived: Moment) -> WaitingClient {
        WaitingClient { limiter: Some(position.limiter.clone()), arrived }
    }

    /// The client is still there for its response, be it the app's or an error of ours.
    pub fn stayed(mut self) {
        self.limiter = None;
    }
}

impl Drop for WaitingClient {
    fn drop(&mut self) {
        if let Some(limiter) = &self.limiter {
            limiter.update(|admission, _| admission.note_departure(self.arrived, clock::now()));
        }
    }
}
