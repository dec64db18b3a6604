//! Request traces with W3C trace context.
//!
//! With tracing off, trace headers pass through unchanged. With it on, the app gets the incoming trace ID (or a new
//! one) and our span ID. `tracestate`, `baggage` and B3 headers always pass through.

mod attributes;
mod queue;
mod recorded;
mod request;
mod sampler;
mod span;
mod stdout;

pub use sampler::Sampler;

pub(crate) use queue::SpanQueue;
pub(crate) use recorded::Ended;
pub(crate) use request::RequestTrace;
pub(crate) use span::Span;
pub(crate) use stdout::line;
