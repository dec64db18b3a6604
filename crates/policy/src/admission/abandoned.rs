//! The bounds on requests that keep their slot, and count as load, after their client has left.

use std::time::Duration;

/// How long one does so while its app neither responds nor closes. gunicorn gives a request as long.
pub const HOLD_MAX: Duration = Duration::from_secs(30);

/// The most at a pod without a concurrency limit. It is well below the default target, or the backlog of an overloaded
/// database would order pods without end.
pub const UNLIMITED_MAX: usize = 32;
