//! Load reports, and the two transports that carry them to the autoscaler.
//!
//! A batch of stats is either the regular *report* of one second, or a *poke*. A poke announces load that cannot wait
//! for the next report, such as the first request for a revision at zero.

pub mod grpc;
pub(crate) mod repeat;
pub(crate) mod report;
pub(crate) mod tracked;
pub mod websocket;
