//! Fills in `{port}`, and expands `$(NAME)` as Kubernetes does in a container's command, arguments and variables.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::{OsStrExt, OsStringExt};

/// No result grows much beyond this, which is more than the reaper accepts.
const BYTES_MAX: usize = crate::reaper::MESSAGE_LIMIT;

/// What is replaced in a command.
#[derive(Clone, Copy)]
pub(super) struct CommandLine {
    pub(super) port: Option<u16>,
    pub(super) expand: bool,
}

impl CommandLine {
    /// The program and its arguments.
    pub(super) fn fill(self, command: &[OsString], env: &[(OsString, OsString)]) -> (OsString, Vec<OsString>) {
        let mut parts = command.iter().map(|part| {
            let part = self.port.map_or_else(|| part.clone(), |port| with_port(part, port));
            if self.expand { expand(&part, env) } else { part }
        });
        (parts.next().unwrap_or_default(), parts.collect())
    }
}

/// `part` with each `{port}` replaced.
fn with_port(part: &OsStr, port: u16) -> OsString {
    const PLACEHOLDER: &[u8] = b"{port}";
    let number = port.to_string();
    let mut rest = part.as_bytes();
    let mut whole = Vec::with_capacity(rest.len());
    while let Some((first, after)) = rest.split_first() {
        if let Some(after) = rest.strip_prefix(PLACEHOLDER) {
            whole.extend_from_slice(number.as_bytes());
            rest = after;
        } else {
            whole.push(*first);
            rest = after;
        }
    }
    OsString::from_vec(whole)
}

/// Looks in `environment`, last entry first, and then in our own.
pub(super) fn expand(text: &OsStr, environment: &[(OsString, OsString)]) -> OsString {
    let value = |name: &[u8]| {
        let own = environment.iter().rfind(|(known, _)| known.as_bytes() == name).map(|(_, value)| value.clone());
        own.or_else(|| std::env::var_os(OsStr::from_bytes(name))).map(OsString::into_vec)
    };
    OsString::from_vec(input::expand::bytes(text.as_bytes(), BYTES_MAX, value))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_port_placeholder_is_replaced() {
        let cases = [
            ("{port}", "81"),
            ("--listen=[::]:{port},{port}", "--listen=[::]:81,81"),
            ("{{port}}", "{81}"),
            ("{por", "{por"),
            ("", ""),
        ];
        for (given, want) in cases {
            assert_eq!(with_port(OsStr::new(given), 81), want, "{given}");
        }
    }

    #[test]
    fn references_expand_as_in_kubernetes() {
        let environment = [("A", "old"), ("A", "1"), ("B", "$(A)")].map(|(name, value)| (name.into(), value.into()));
        for (given, want) in [
            ("x$(A)y$(A)", "x1y1"),
            ("$(B)", "$(A)"),
            ("$$(A)", "$(A)"),
            ("$$$(A)", "$1"),
            ("$(date +%s) $A ${A} $() $(A", "$(date +%s) $A ${A} $() $(A"),
            ("é$", "é$"),
        ] {
            assert_eq!(expand(OsStr::new(given), &environment), want, "{given}");
        }
    }
}
