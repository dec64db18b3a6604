//! The released functions and types that name a choice of HTTP/1 codec. The choice has no effect.

use crate::client::Pool;
use crate::config::http1::Http1;
use crate::scheduling::wheel::Wheel;
use crate::server::worker::{Worker, Workers};
use runtime::net::fds::Budget;
use runtime::shutdown::Shutdown;

/// The content of `Incoming::Hyper`, which cannot be built.
#[cfg(feature = "hyper-http1")]
pub struct Requested {
    pub(crate) never: std::convert::Infallible,
}

#[doc(hidden)]
impl Pool {
    /// An empty pool whose connections count against `fds`.
    pub fn new(wheel: Wheel, fds: Budget, _: Http1) -> Pool {
        Pool::empty(wheel, fds)
    }
}

#[doc(hidden)]
impl Worker {
    /// The same as [`Worker::here`].
    pub fn with(shutdown: &Shutdown, fds: Budget, _: Http1) -> Worker {
        Worker::here(shutdown, fds)
    }

    pub fn http1(&self) -> Http1 {
        Http1::Own
    }
}

#[doc(hidden)]
impl Workers {
    /// The same as [`Workers::spawn`].
    pub fn start(count: usize, shutdown: &Shutdown, fds: &Budget, _: Http1) -> std::io::Result<Workers> {
        Workers::spawn(count, shutdown, fds)
    }
}
