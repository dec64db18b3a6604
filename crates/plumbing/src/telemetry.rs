//! The released paths below `telemetry`.

pub use ::runtime::telemetry::{Format, Level, install, set_level};

pub mod log_writer {
    pub use ::runtime::telemetry::log_writer::{FlushGuard, LogWriter, dropped, exposition, flush, stderr, stdout};
}

pub mod metrics {
    pub use ::runtime::telemetry::metrics::{install, upkeep};
}

pub mod prometheus {
    pub use ::runtime::telemetry::prometheus::{Histogram, header, labels, sample};
}

pub mod stats {
    pub use ::runtime::telemetry::stats::{StatSink, StatSource, link};
}

pub mod trace_context {
    pub use ::runtime::telemetry::trace_context::{Context, SpanId, TraceId, hex, new_span, new_trace};
}
