//! A finished span.

use crate::metrics::{Attribute, Scope};
use model::moment::Moment;
use runtime::telemetry::trace_context::{Context, SpanId};
use std::borrow::Cow;

/// A span kind, with OpenTelemetry's numbering.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Internal = 1,
    Server = 2,
    Client = 3,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Span {
    pub(crate) name: String,
    pub(crate) kind: Kind,
    pub(crate) scope: Scope,
    pub(crate) context: Context,
    /// All zeros for a root.
    pub(crate) parent: SpanId,
    /// True when the parent is another process's.
    pub(crate) remote_parent: bool,
    /// The incoming `tracestate`.
    pub(crate) state: String,
    pub(crate) start: Moment,
    pub(crate) end: Moment,
    pub(crate) attributes: Vec<(&'static str, Attribute)>,
    /// The error description, possibly empty, if the span failed.
    pub(crate) failed: Option<Cow<'static, str>>,
    pub(crate) children: u32,
}
