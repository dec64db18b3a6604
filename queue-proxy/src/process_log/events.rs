//! A minimal `tracing` subscriber. The usual registry allocates 32 KiB for spans, which the sidecar
//! does not use.

use super::ProcessLog;
use super::config::Level;
use super::line::{Line, Location};
use runtime::clock;
use std::fmt::{Debug, Write};
use tracing::field::{Field, Visit};
use tracing::level_filters::LevelFilter;
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Metadata, Subscriber};

/// Writes events into the log.
pub(super) struct Events {
    log: ProcessLog,
}

/// The ID of every span, since spans are not recorded.
const SPAN_ID: u64 = 1;

impl Events {
    pub(super) fn new(log: ProcessLog) -> Events {
        Events { log }
    }

    fn max_level(&self) -> LevelFilter {
        match self.log.level {
            Level::Debug => LevelFilter::DEBUG,
            Level::Info => LevelFilter::INFO,
            Level::Warn => LevelFilter::WARN,
            Level::Error => LevelFilter::ERROR,
            // `tracing` has no level above error.
            Level::DPanic | Level::Panic | Level::Fatal => LevelFilter::OFF,
        }
    }
}

impl Subscriber for Events {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        !metadata.is_span() && *metadata.level() <= self.max_level()
    }

    fn max_level_hint(&self) -> Option<LevelFilter> {
        Some(self.max_level())
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(SPAN_ID)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn enter(&self, _: &Id) {}

    fn exit(&self, _: &Id) {}

    fn event(&self, event: &Event<'_>) {
        let metadata = event.metadata();
        let level = match *metadata.level() {
            tracing::Level::ERROR => Level::Error,
            tracing::Level::WARN => Level::Warn,
            tracing::Level::INFO => Level::Info,
            tracing::Level::DEBUG | tracing::Level::TRACE => Level::Debug,
        };
        // The message comes before the other fields in a line, so the event is visited twice.
        let mut message = MessageVisitor::default();
        event.record(&mut message);
        let location = metadata.file().zip(metadata.line()).map(|(file, line)| Location { file, line });
        let mut line = self.log.format.begin(level, clock::to_wall(clock::now()), location.as_ref(), &message.text);
        event.record(&mut FieldVisitor { line: &mut line });
        self.log.write(&line.end());
    }
}

/// The name of the field in which `tracing` passes an event's message.
const MESSAGE: &str = "message";

/// Collects an event's message.
#[derive(Default)]
struct MessageVisitor {
    text: String,
}

impl Visit for MessageVisitor {
    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        if field.name() == MESSAGE {
            let _ = write!(self.text, "{value:?}");
        }
    }
}

/// Writes an event's fields other than the message.
struct FieldVisitor<'a, 'b> {
    line: &'a mut Line<'b>,
}

impl Visit for FieldVisitor<'_, '_> {
    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        if field.name() != MESSAGE {
            self.line.add_string(field.name(), &format!("{value:?}"));
        }
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        if field.name() != MESSAGE {
            self.line.add_string(field.name(), value);
        }
    }

    fn record_i64(&mut self, field: &Field, value: i64) {
        self.line.add_json(field.name(), &value.to_string());
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        self.line.add_json(field.name(), &value.to_string());
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        self.line.add_json(field.name(), &value.to_string());
    }

    fn record_f64(&mut self, field: &Field, value: f64) {
        // JSON has no number for NaN or infinity.
        if value.is_finite() {
            self.line.add_json(field.name(), &value.to_string());
        } else {
            self.line.add_string(field.name(), &value.to_string());
        }
    }

    fn record_error(&mut self, field: &Field, value: &(dyn std::error::Error + 'static)) {
        self.line.add_string(field.name(), &value.to_string());
    }
}
