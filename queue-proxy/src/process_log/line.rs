//! Formats one line of the log.
//!
//! A line has a head and fields. The head holds the level, the time, the logger, the caller and the message. In JSON
//! both parts form one object. In the console encoding the head is separated by tabs, and the fields follow as a JSON
//! object.

use super::config::{Config, Level, LevelFormat, TimeFormat};
use model::moment::Moment;
use request_telemetry::{Identity, go_text, go_time};
use std::fmt::Write;

/// The line format, with the constant fields rendered once.
pub(super) struct Format {
    config: Config,
    logger: &'static str,
    /// The fields that every line has, as JSON members.
    constant_fields: String,
}

/// A line that is being written.
pub(super) struct Line<'a> {
    format: &'a Format,
    head: String,
    /// The constant fields and the event's fields, as JSON members.
    fields: String,
}

/// The place in the source code that has logged a line.
pub(super) struct Location<'a> {
    pub(super) file: &'a str,
    pub(super) line: u32,
}

impl Format {
    pub(super) fn new(config: Config, logger: &'static str, identity: &Identity, commit: &str) -> Format {
        let mut fields = String::new();
        for (name, value) in &config.initial_fields {
            push_member(&mut fields, config.console, name, &value.to_string());
        }
        if !commit.is_empty() {
            push_member(&mut fields, config.console, "commit", &quoted(commit));
        }
        let key = format!("{}/{}", identity.namespace, identity.revision);
        push_member(&mut fields, config.console, "knative.dev/key", &quoted(&key));
        push_member(&mut fields, config.console, "knative.dev/pod", &quoted(&identity.pod));
        Format { config, logger, constant_fields: fields }
    }

    /// Starts a line, to which the caller may add fields.
    pub(super) fn begin(&self, level: Level, at: Moment, location: Option<&Location<'_>>, message: &str) -> Line<'_> {
        let caller = match location {
            Some(location) if self.config.show_caller => self.caller(location),
            _ => String::new(),
        };
        let head = if self.config.console {
            self.console_head(level, at, &caller, message)
        } else {
            self.json_head(level, at, &caller, message)
        };
        Line { format: self, head, fields: self.constant_fields.clone() }
    }

    fn json_head(&self, level: Level, at: Moment, caller: &str, message: &str) -> String {
        let config = &self.config;
        let time = self.time(at);
        let parts = [
            (&config.level_key, quoted(&self.level_name(level))),
            (&config.time_key, if config.time_format.is_number() { time } else { quoted(&time) }),
            (&config.name_key, quoted(self.logger)),
            (&config.caller_key, if caller.is_empty() { String::new() } else { quoted(caller) }),
            (&config.message_key, quoted(message)),
        ];
        let mut head = String::with_capacity(256);
        for (key, value) in parts {
            if !key.is_empty() && !value.is_empty() {
                push_member(&mut head, config.console, key, &value);
            }
        }
        head
    }

    fn console_head(&self, level: Level, at: Moment, caller: &str, message: &str) -> String {
        let config = &self.config;
        let parts = [
            (&config.time_key, self.time(at)),
            (&config.level_key, self.level_name(level)),
            (&config.name_key, self.logger.to_owned()),
            (&config.caller_key, caller.to_owned()),
            (&config.message_key, message.to_owned()),
        ];
        let shown = parts.into_iter().filter(|(key, value)| !key.is_empty() && !value.is_empty());
        shown.map(|(_, value)| value).collect::<Vec<_>>().join("\t")
    }

    /// Returns `file:line`. Unless the whole path is configured, the file keeps only its last folder, as in zap.
    fn caller(&self, location: &Location<'_>) -> String {
        let second_last_slash = location.file.rmatch_indices('/').nth(1);
        let file = match second_last_slash {
            Some((index, _)) if !self.config.full_caller => &location.file[index + 1..],
            _ => location.file,
        };
        format!("{file}:{}", location.line)
    }

    fn level_name(&self, level: Level) -> String {
        let lower = match level {
            Level::Debug => "debug",
            Level::Info => "info",
            Level::Warn => "warn",
            Level::Error => "error",
            Level::DPanic => "dpanic",
            Level::Panic => "panic",
            Level::Fatal => "fatal",
        };
        match self.config.level_format {
            LevelFormat::Stackdriver => stackdriver(level).to_owned(),
            LevelFormat::Lower => lower.to_owned(),
            LevelFormat::Capital => lower.to_uppercase(),
            LevelFormat::LowerColour => coloured(level, lower),
            LevelFormat::CapitalColour => coloured(level, &lower.to_uppercase()),
        }
    }

    fn time(&self, at: Moment) -> String {
        let mut text = String::new();
        #[expect(clippy::cast_precision_loss, reason = "zap writes these times as floats")]
        let nanos = at.unix_nanos() as f64;
        match self.config.time_format {
            TimeFormat::Rfc3339Nanos => go_time::rfc3339_nanos(&mut text, at),
            TimeFormat::Rfc3339 => go_time::rfc3339(&mut text, at),
            TimeFormat::Iso8601 => go_time::iso8601(&mut text, at),
            TimeFormat::EpochSeconds => text = (nanos / 1e9).to_string(),
            TimeFormat::EpochMillis => text = (nanos / 1e6).to_string(),
            TimeFormat::EpochNanos => text = at.unix_nanos().to_string(),
        }
        text
    }
}

fn stackdriver(level: Level) -> &'static str {
    match level {
        Level::Debug => "DEBUG",
        Level::Info => "INFO",
        Level::Warn => "WARNING",
        Level::Error => "ERROR",
        Level::DPanic => "CRITICAL",
        Level::Panic => "ALERT",
        Level::Fatal => "EMERGENCY",
    }
}

fn coloured(level: Level, text: &str) -> String {
    // These are the ANSI codes for magenta, blue, yellow and red.
    let colour = match level {
        Level::Debug => 35,
        Level::Info => 34,
        Level::Warn => 33,
        Level::Error | Level::DPanic | Level::Panic | Level::Fatal => 31,
    };
    format!("\u{1b}[{colour}m{text}\u{1b}[0m")
}

fn quoted(text: &str) -> String {
    let mut out = String::from("\"");
    go_text::json(&mut out, text);
    out.push('"');
    out
}

/// Appends a JSON member to `out`. As in zap, only the console encoding has spaces after the comma and the colon.
fn push_member(out: &mut String, is_console: bool, name: &str, value: &str) {
    if !out.is_empty() {
        out.push_str(if is_console { ", " } else { "," });
    }
    out.push('"');
    go_text::json(out, name);
    out.push_str(if is_console { "\": " } else { "\":" });
    out.push_str(value);
}

impl Line<'_> {
    /// Adds a field whose value is a string.
    pub(super) fn add_string(&mut self, name: &str, value: &str) {
        self.add_json(name, &quoted(value));
    }

    /// Adds a field whose value is already JSON.
    pub(super) fn add_json(&mut self, name: &str, value: &str) {
        push_member(&mut self.fields, self.format.config.console, name, value);
    }

    /// Returns the whole line, with its line ending.
    pub(super) fn end(self) -> String {
        let Line { format, head, fields } = self;
        let mut line = String::with_capacity(head.len() + fields.len() + 8);
        if format.config.console {
            line.push_str(&head);
            if !fields.is_empty() {
                let _ = write!(line, "\t{{{fields}}}");
            }
        } else {
            let separator = if head.is_empty() || fields.is_empty() { "" } else { "," };
            let _ = write!(line, "{{{head}{separator}{fields}}}");
        }
        line.push_str(&format.config.line_end);
        line
    }
}
