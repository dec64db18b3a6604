//! Released names that our code no longer uses.

use crate::RequestTelemetry;
use model::moment::Moment;

#[doc(hidden)]
impl RequestTelemetry {
    /// The released name of [`RequestTelemetry::begin_fast_app_request`].
    pub fn at_app_plain(&mut self, at: Moment, body_bytes: usize) {
        self.begin_fast_app_request(at, body_bytes);
    }

    /// The released name of [`RequestTelemetry::begin_fast_attempt`].
    pub fn at_pod_plain(&mut self, at: Moment, body_bytes: usize) {
        self.begin_fast_attempt(at, body_bytes);
    }

    /// The released name of [`RequestTelemetry::answered_fast`].
    pub fn answered_plain(&mut self, status: u16, at: Moment) {
        self.answered_fast(status, at);
    }
}
