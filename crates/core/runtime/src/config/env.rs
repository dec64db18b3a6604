//! A typed reader of environment variables that collects errors. The caller passes the
//! variables in.
//!
//! Knative's variables keep Knative's formats and messages: a required variable may be empty,
//! but an empty number or boolean is an error.

use crate::config::errors::ConfigErrors;
use crate::config::unused::{self, Record};
use crate::net::listen;
use model::compat::Compat;
use model::duration;
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::net::{Ipv4Addr, SocketAddr};
use std::str::FromStr;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// Environment variables, and the errors found in them.
#[derive(Debug, Default)]
pub struct Env {
    /// Read once at startup, where a hash map would cost more to set up than it saves.
    values: BTreeMap<String, String>,
    /// The variables that are not from the environment.
    origins: BTreeMap<String, Origin>,
    record: Mutex<Record>,
    errors: ConfigErrors,
    warnings: Vec<String>,
}

#[derive(Debug)]
enum Origin {
    Flag(String),
    /// The value is a default, or is derived from another setting.
    Program,
}

/// The spellings that Go's `strconv.ParseBool` accepts.
const TRUE: [&str; 6] = ["1", "t", "T", "TRUE", "true", "True"];
const FALSE: [&str; 6] = ["0", "f", "F", "FALSE", "false", "False"];

pub fn parse_bool(text: &str) -> Option<bool> {
    (TRUE.contains(&text) || FALSE.contains(&text)).then(|| TRUE.contains(&text))
}

/// The text to print if `arguments` ask for `--help` or `--version`, for a program without a parser of arguments. `-h`
/// gets the help up to its first two empty lines.
pub fn help_or_version(mut arguments: impl Iterator<Item = OsString>, program: &str, help: &str) -> Option<String> {
    arguments.find_map(|argument| match argument.to_str()? {
        "-h" if let Some((short, _)) = help.split_once("\n\n\n") => Some(format!("{short}\n")),
        "--help" | "-h" => Some(help.to_owned()),
        "--version" | "-V" => Some(format!("{program} {}\n", env!("CARGO_PKG_VERSION"))),
        _ => None,
    })
}

impl Env {
    /// Invalid UTF-8 in the variables is replaced.
    pub fn new(variables: impl IntoIterator<Item = (OsString, OsString)>) -> Env {
        let text = |bytes: OsString| bytes.into_string().unwrap_or_else(|bytes| bytes.to_string_lossy().into_owned());
        let values = variables.into_iter().map(|(name, value)| (text(name), text(value))).collect();
        Env { values, ..Env::default() }
    }

    pub fn fault(&mut self, line: impl Into<String>) {
        self.errors.add(line);
    }

    /// Gives a variable a value that the user has not written.
    pub fn set(&mut self, name: &str, value: String) {
        self.values.insert(name.to_owned(), value);
        self.origins.insert(name.to_owned(), Origin::Program);
    }

    pub fn set_by_flag(&mut self, flag: &str, name: &str, value: String) {
        self.values.insert(name.to_owned(), value);
        self.origins.insert(name.to_owned(), Origin::Flag(flag.to_owned()));
    }

    pub fn is_from_flag(&self, name: &str) -> bool {
        matches!(self.origins.get(name), Some(Origin::Flag(_)))
    }

    pub fn warn(&mut self, line: impl Into<String>) {
        self.warnings.push(line.into());
    }

    /// Records that these variables do not apply, even if they are read to be validated. `reason` continues the words
    /// "has no effect".
    pub fn has_no_effect(&mut self, names: &[&str], reason: &str) {
        for &name in names.iter().filter(|&&name| self.values.contains_key(name)) {
            self.record().idle.insert(name.to_owned(), reason.to_owned());
        }
    }

    /// Returns the warnings, among them one for each setting without effect. Call it once all settings are read. `help`
    /// names the program's flags and variables.
    pub fn warnings(&self, help: &str) -> Vec<String> {
        let record = self.record();
        let documented = unused::names_in(help);
        let mut warnings = self.warnings.clone();
        for (name, value) in &self.values {
            let written = match self.origins.get(name) {
                Some(Origin::Program) => continue,
                Some(Origin::Flag(flag)) => flag,
                None => name,
            };
            if let Some(complaint) = record.complaint(name, value, &documented) {
                warnings.push(format!("{written} {complaint}"));
            }
        }
        warnings.iter().map(|line| line.replace(char::is_control, " ")).collect()
    }

    /// Adds `warnings` to the faults, if there are any faults. A misspelled name may be why a setting is missing, and
    /// after a fault the log never starts.
    pub fn explain_faults(&mut self, warnings: &[String]) {
        if self.has_faults() {
            warnings.iter().for_each(|warning| self.fault(warning));
        }
    }

    fn record(&self) -> MutexGuard<'_, Record> {
        self.record.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether somebody has started the program by hand: every controller sets the variable `pod_ip`. Strict mode
    /// keeps Knative's required variables, so it never counts as standalone.
    pub fn is_standalone(&self, pod_ip: &str) -> bool {
        self.raw(pod_ip).is_none() && self.text("ZEROSCALE_COMPAT").parse() != Ok(Compat::Strict)
    }

    /// Records that somebody has started the program by hand, and gives each variable that is unset or empty its default.
    pub fn start_by_hand(&mut self, defaults: &[(&str, &str)]) {
        self.record().is_by_hand = true;
        for &(name, value) in defaults {
            if self.values.get(name).is_none_or(String::is_empty) {
                self.set(name, value.to_owned());
            }
        }
    }

    pub fn is_by_hand(&self) -> bool {
        self.record().is_by_hand
    }

    /// True once an invalid setting has been found.
    pub fn has_faults(&self) -> bool {
        !self.errors.is_empty()
    }

    /// The value, unless an error was recorded.
    pub fn finish<T>(self, value: T) -> Result<T, ConfigErrors> {
        self.errors.unless(value)
    }

    /// The raw value; `None` if unset.
    pub fn raw(&self, name: &str) -> Option<&str> {
        self.record().read.insert(name.to_owned());
        self.values.get(name).map(String::as_str)
    }

    /// Text; empty when the variable is unset.
    pub fn text(&self, name: &str) -> String {
        self.raw(name).unwrap_or_default().to_owned()
    }

    /// A variable that must be set, but may be empty.
    pub fn required(&mut self, name: &str) -> String {
        match self.raw(name) {
            Some(value) => value.to_owned(),
            None => {
                self.missing(name);
                String::new()
            }
        }
    }

    /// Reads a variable that must be set and not empty. Like Knative, strict mode accepts an empty value.
    pub fn required_name(&mut self, name: &str, compat: Compat) -> String {
        let text = self.required(name);
        if compat == Compat::Better && self.raw(name) == Some("") {
            self.fault(format!("{name}: must not be empty"));
        }
        text
    }

    /// A required integer.
    pub fn required_int(&mut self, name: &str) -> i64 {
        if !self.values.contains_key(name) {
            self.missing(name);
        }
        self.int(name).unwrap_or_default()
    }

    /// A whole number: decimal, with or without a sign.
    pub fn int(&mut self, name: &str) -> Option<i64> {
        self.typed(name, "int", |text| text.parse().ok())
    }

    /// A boolean; false when the variable is unset.
    pub fn flag(&mut self, name: &str) -> bool {
        self.typed(name, "bool", parse_bool).unwrap_or_default()
    }

    /// A duration such as `10s`. As for all settings that Knative lacks, empty means unset.
    pub fn duration(&mut self, name: &str) -> Option<Duration> {
        self.own(name, duration::parse)
    }

    /// An address to listen on; a bare port means every IPv4 interface.
    pub fn listen_address(&mut self, name: &str) -> Option<SocketAddr> {
        self.own(name, |text| listen::parse_address(text, Ipv4Addr::UNSPECIFIED.into()))
    }

    /// Parses a Zeroscale setting with `FromStr`.
    pub fn own_form<T: FromStr<Err: std::fmt::Display>>(&mut self, name: &str, what: &str) -> Option<T> {
        self.own(name, |text| text.parse().map_err(|error: T::Err| format!("`{text}` is not a valid {what}: {error}")))
    }

    /// A setting of ours, read by `read`; empty means unset.
    pub fn own<T>(&mut self, name: &str, read: impl FnOnce(&str) -> Result<T, String>) -> Option<T> {
        let text = self.raw(name).filter(|text| !text.is_empty())?;
        match read(text) {
            Ok(value) => Some(value),
            Err(fault) => {
                self.errors.add(format!("{name}: {fault}"));
                None
            }
        }
    }

    fn missing(&mut self, name: &str) {
        self.errors.add(format!("required key {name} missing value"));
    }

    fn typed<T>(&mut self, name: &str, what: &str, read: impl FnOnce(&str) -> Option<T>) -> Option<T> {
        let text = self.raw(name)?.to_owned();
        let value = read(&text);
        if value.is_none() {
            self.errors.add(format!(
                "envconfig.Process: assigning {name}: converting '{text}' to type {what}: invalid syntax or out of range"
            ));
        }
        value
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn env(lines: &[(&str, &str)]) -> Env {
        Env::new(lines.iter().map(|(name, value)| (name.into(), value.into())))
    }

    #[test]
    fn numbers_and_booleans_have_knatives_formats() {
        let mut env = env(&[("A", "+7"), ("B", "-7"), ("C", "t"), ("D", "False"), ("E", "0"), ("S", "")]);
        assert_eq!((env.int("A"), env.int("B"), env.int("NONE")), (Some(7), Some(-7), None));
        assert_eq!((env.flag("C"), env.flag("D"), env.flag("E"), env.flag("NONE")), (true, false, false, false));
        assert_eq!(env.required("S"), "");
        assert_eq!(env.finish(()), Ok(()));
    }

    #[test]
    fn all_errors_are_reported_together_by_name() {
        let mut env = env(&[("A", "ten"), ("B", ""), ("C", "yes"), ("D", "5"), ("F", "99999999999999999999")]);
        assert_eq!(env.required_int("MISSING"), 0);
        assert_eq!(env.required("ALSO"), "");
        assert_eq!((env.int("A"), env.int("B"), env.flag("C"), env.int("F")), (None, None, false, None));
        assert_eq!((env.duration("D"), env.own_form::<u16>("A", "port")), (None, None));
        let errors = env.finish(()).unwrap_err();
        let lines = errors.lines();
        assert_eq!(lines[0], "required key MISSING missing value");
        assert_eq!(lines[1], "required key ALSO missing value");
        for (line, name) in lines[2..].iter().zip(["A", "B", "C", "F", "D", "A"]) {
            assert!(line.contains(&format!("{name}:")), "{line}");
        }
        assert_eq!(lines.len(), 8);
    }

    #[test]
    fn an_empty_setting_of_ours_is_none() {
        let mut env = env(&[("A", ""), ("B", "1m30s"), ("C", "127.0.0.9")]);
        assert_eq!((env.duration("A"), env.own_form::<u16>("A", "port")), (None, None));
        assert_eq!(env.duration("B"), Some(Duration::from_secs(90)));
        assert_eq!(env.own_form::<std::net::IpAddr>("C", "address"), Some([127, 0, 0, 9].into()));
        assert_eq!(env.finish(()), Ok(()));
    }
}
