//! Parses the zap logger configuration that Knative passes.

use serde_json::{Map, Value};

/// The keys of the configuration that the sidecar reads.
pub(crate) const KEYS: &[&str] = &[
    "level",
    "encoding",
    "outputPaths",
    "disableCaller",
    "initialFields",
    "encoderConfig",
    "encoderConfig.levelKey",
    "encoderConfig.timeKey",
    "encoderConfig.nameKey",
    "encoderConfig.callerKey",
    "encoderConfig.messageKey",
    "encoderConfig.levelEncoder",
    "encoderConfig.timeEncoder",
    "encoderConfig.callerEncoder",
    "encoderConfig.lineEnding",
];

/// zap's log levels.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Level {
    Debug,
    /// State changes.
    Info,
    /// Something is unexpected, but work continues.
    Warn,
    Error,
    /// An error that panics in zap's development mode.
    DPanic,
    /// An error after which zap panics.
    Panic,
    /// An error after which the process exits.
    Fatal,
}

impl Level {
    /// Parses a level's name, in lower or upper case.
    pub(crate) fn parse(name: &str) -> Option<Level> {
        Some(match name.to_ascii_lowercase().as_str() {
            "debug" => Level::Debug,
            "info" => Level::Info,
            "warn" | "warning" => Level::Warn,
            "error" => Level::Error,
            "dpanic" => Level::DPanic,
            "panic" => Level::Panic,
            "fatal" => Level::Fatal,
            _ => return None,
        })
    }
}

/// How a level is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LevelFormat {
    /// Knative's default, with names such as `INFO`, `WARNING` and `EMERGENCY`.
    Stackdriver,
    /// `info`, `warn`.
    Lower,
    /// `INFO`, `WARN`.
    Capital,
    /// Like `Lower`, with terminal colours.
    LowerColour,
    /// Like `Capital`, with terminal colours.
    CapitalColour,
}

/// How a time is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TimeFormat {
    Rfc3339Nanos,
    Rfc3339,
    Iso8601,
    EpochSeconds,
    EpochMillis,
    EpochNanos,
}

impl TimeFormat {
    /// Returns whether the time is a number, which JSON writes without quotes.
    pub(super) fn is_number(self) -> bool {
        matches!(self, TimeFormat::EpochSeconds | TimeFormat::EpochMillis | TimeFormat::EpochNanos)
    }
}

/// The log's format and outputs. Each `*_key` names a field of a line, and an empty key omits that field.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Config {
    pub(super) level: Level,
    /// The places to write to: `stdout`, `stderr` or the path of a file.
    pub(super) outputs: Vec<String>,
    /// Whether lines have zap's tab-separated console encoding instead of JSON.
    pub(super) console: bool,
    /// Whether a line names the source file and line that logged it.
    pub(super) show_caller: bool,
    /// Whether the source file is shown with its whole path.
    pub(super) full_caller: bool,
    pub(super) level_key: String,
    pub(super) time_key: String,
    pub(super) name_key: String,
    pub(super) caller_key: String,
    pub(super) message_key: String,
    pub(super) level_format: LevelFormat,
    pub(super) time_format: TimeFormat,
    pub(super) line_end: String,
    /// The constant fields that every line gets.
    pub(super) initial_fields: Map<String, Value>,
}

impl Default for Config {
    /// Returns Knative's built-in configuration.
    fn default() -> Config {
        Config {
            level: Level::Info,
            outputs: vec!["stderr".to_owned()],
            console: false,
            show_caller: true,
            full_caller: false,
            level_key: "severity".to_owned(),
            time_key: "timestamp".to_owned(),
            name_key: "logger".to_owned(),
            caller_key: "caller".to_owned(),
            message_key: "message".to_owned(),
            level_format: LevelFormat::Stackdriver,
            time_format: TimeFormat::Rfc3339Nanos,
            line_end: "\n".to_owned(),
            initial_fields: Map::new(),
        }
    }
}

impl Config {
    /// Parses a configuration. Omitted fields keep their built-in values.
    pub(super) fn parse(text: &str) -> Result<Config, String> {
        let mut config = Config::default();
        if text.is_empty() {
            return Ok(config);
        }
        let map: Map<String, Value> = serde_json::from_str(text).map_err(|error| error.to_string())?;
        if let Some(level) = string_field(&map, "level")? {
            config.level = match level {
                // zap reads an empty level as info.
                "" => Level::Info,
                level => Level::parse(level).ok_or_else(|| format!("level: unrecognized level: {level:?}"))?,
            };
        }
        match string_field(&map, "encoding")? {
            None | Some("json") => {}
            Some("console") => config.console = true,
            Some(other) => return Err(format!("encoding: no encoder registered for name {other:?}")),
        }
        if let Some(outputs) = map.get("outputPaths").filter(|value| !value.is_null()) {
            config.outputs = string_list(outputs).ok_or("outputPaths: is not a list of strings")?;
        }
        let disable_caller = map.get("disableCaller").and_then(Value::as_bool).unwrap_or(false);
        config.show_caller = !disable_caller;
        if let Some(Value::Object(fields)) = map.get("initialFields") {
            config.initial_fields = fields.clone();
        }
        if let Some(Value::Object(encoder)) = map.get("encoderConfig") {
            config.read_encoder(encoder)?;
        }
        Ok(config)
    }

    fn read_encoder(&mut self, encoder: &Map<String, Value>) -> Result<(), String> {
        let keys = [
            ("levelKey", &mut self.level_key),
            ("timeKey", &mut self.time_key),
            ("nameKey", &mut self.name_key),
            ("callerKey", &mut self.caller_key),
            ("messageKey", &mut self.message_key),
        ];
        for (name, key) in keys {
            if let Some(value) = string_field(encoder, name)? {
                value.clone_into(key);
            }
        }
        // As in zap, an unknown encoder name is no error, and selects lower-case levels or epoch seconds.
        self.level_format = match string_field(encoder, "levelEncoder")? {
            None => self.level_format,
            Some("capital") => LevelFormat::Capital,
            Some("capitalColor") => LevelFormat::CapitalColour,
            Some("color") => LevelFormat::LowerColour,
            Some(_) => LevelFormat::Lower,
        };
        self.time_format = match string_field(encoder, "timeEncoder")? {
            None => self.time_format,
            Some("rfc3339nano" | "RFC3339Nano") => TimeFormat::Rfc3339Nanos,
            Some("rfc3339" | "RFC3339") => TimeFormat::Rfc3339,
            Some("iso8601" | "ISO8601") => TimeFormat::Iso8601,
            Some("millis") => TimeFormat::EpochMillis,
            Some("nanos") => TimeFormat::EpochNanos,
            Some(_) => TimeFormat::EpochSeconds,
        };
        if let Some(name) = string_field(encoder, "callerEncoder")? {
            self.full_caller = name == "full";
        }
        if let Some(end) = string_field(encoder, "lineEnding")?
            && !end.is_empty()
        {
            end.clone_into(&mut self.line_end);
        }
        Ok(())
    }
}

/// Returns the string in the field `name`, or `None` if the field is missing or null.
fn string_field<'a>(map: &'a Map<String, Value>, name: &str) -> Result<Option<&'a str>, String> {
    match map.get(name) {
        None | Some(Value::Null) => Ok(None),
        // For `timeEncoder` zap also accepts an object with a layout, which is not supported here.
        Some(value) => value.as_str().map(Some).ok_or_else(|| format!("{name}: {value} is not a string")),
    }
}

fn string_list(value: &Value) -> Option<Vec<String>> {
    value.as_array()?.iter().map(|item| item.as_str().map(str::to_owned)).collect()
}
