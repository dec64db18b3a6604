//! The trace context and spans of one request.

use super::queue::SpanQueue;
use super::recorded::{Ended, Recorded};
use super::sampler::Sampler;
use crate::arrival::Arrival;
use crate::component::Component;
use http_proxy::message::fields::Fields;
use http_proxy::message::name::Name;
use model::moment::Moment;
use runtime::telemetry::trace_context::{Context, hex, new_span, new_trace};
use std::time::Duration;

/// One request's trace. When it is not recorded, it still gives the app a
/// span id of ours.
pub(crate) struct RequestTrace {
    server: Context,
    /// The client span's, which is what the app sees.
    client: Context,
    recorded: Option<Box<Recorded>>,
}

impl RequestTrace {
    pub(crate) fn begin(arrival: &Arrival<'_>, component: Component, sampler: Sampler) -> RequestTrace {
        let parent = arrival.head.get(Name::Traceparent).and_then(Context::parse);
        let trace = parent.map_or_else(new_trace, |parent| parent.trace);
        let sampled = sampler.decides(parent.as_ref(), &trace);
        let flags = parent.map_or(0, |parent| parent.flags);
        let server = Context { trace, span: new_span(), flags }.decided(sampled);
        let recorded = sampled.then(|| Box::new(Recorded::begin(arrival, component, server, parent.as_ref())));
        RequestTrace { server, client: server.child(), recorded }
    }

    /// The trace's id as text.
    pub(crate) fn id(&self) -> String {
        let mut id = String::with_capacity(32);
        hex(&mut id, &self.server.trace);
        id
    }

    pub(crate) fn is_recorded(&self) -> bool {
        self.recorded.is_some()
    }

    pub(crate) fn proxied(&mut self) {
        if let Some(recorded) = &mut self.recorded {
            recorded.proxied();
        }
    }

    pub(crate) fn queued(&mut self) {
        if let Some(recorded) = &mut self.recorded {
            recorded.queued();
        }
    }

    pub(crate) fn waited(&mut self, refused: Option<&str>) {
        if let Some(recorded) = &mut self.recorded {
            recorded.waited(refused);
        }
    }

    /// Starts the client span and sets `traceparent`. `upstream` gives the host and port. A repeated
    /// call continues the same span.
    pub(crate) fn called(&mut self, head: &mut Fields, upstream: impl FnOnce() -> (String, u16), named_by_path: bool) {
        if let Some(recorded) = &mut self.recorded {
            recorded.waited(None);
            recorded.proxied();
            recorded.called(self.client, upstream, named_by_path);
        }
        head.set(Name::Traceparent, &self.client.header_bytes());
    }

    pub(crate) fn answered(&mut self, status: u16) {
        if let Some(recorded) = &mut self.recorded {
            recorded.answered(status);
        }
    }

    /// Ends a failed attempt, which may be retried.
    pub(crate) fn came_back(&mut self, why: Option<&str>) {
        self.client = self.server.child();
        if let Some(recorded) = &mut self.recorded {
            recorded.call_ended(why);
            recorded.proxy_ended();
        }
    }

    /// Records a finished span of consecutive stages.
    pub(crate) fn stages(&mut self, name: &'static str, began: Moment, stages: &[(&'static str, Duration)]) {
        if let Some(recorded) = &mut self.recorded {
            recorded.stages(name, began, stages);
        }
    }

    /// Queues the spans for export, innermost first.
    pub(crate) fn finish(self, ended: &Ended<'_>, queue: &SpanQueue) {
        let Some(recorded) = self.recorded else { return };
        queue.push(recorded.spans(ended));
    }
}
