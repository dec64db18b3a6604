//! Counts the requests at a server.

use std::sync::{Arc, Mutex};

/// Clones share their counts.
#[derive(Clone, Default)]
pub struct Counter(Arc<Mutex<Counts>>);

#[derive(Default)]
struct Counts {
    in_flight: usize,
    max_in_flight: usize,
    received: usize,
}

/// One request, in flight until this is dropped.
pub struct InFlightGuard(Counter);

impl Counter {
    /// Counts a request.
    pub fn enter(&self) -> InFlightGuard {
        let mut counts = self.0.lock().unwrap();
        counts.received += 1;
        counts.in_flight += 1;
        counts.max_in_flight = counts.max_in_flight.max(counts.in_flight);
        InFlightGuard(self.clone())
    }

    /// Requests in flight now.
    pub fn in_flight(&self) -> usize {
        self.0.lock().unwrap().in_flight
    }

    /// The most requests that were in flight at once.
    pub fn max_in_flight(&self) -> usize {
        self.0.lock().unwrap().max_in_flight
    }

    /// All requests so far.
    pub fn received(&self) -> usize {
        self.0.lock().unwrap().received
    }
}

impl Drop for InFlightGuard {
    fn drop(&mut self) {
        self.0.0.lock().unwrap().in_flight -= 1;
    }
}
