//! Keeps client text inside its string in a JSON log line, even where the
//! template prints it without `js`.

/// True for a line that starts like a JSON object.
pub(super) fn is_json(line: &str) -> bool {
    line.trim_start().starts_with('{')
}

/// Tracks whether the end of a growing line lies inside a JSON string.
#[derive(Default)]
pub(super) struct JsonGuard {
    scanned: usize,
    in_string: bool,
    after_backslash: bool,
}

impl JsonGuard {
    /// Escapes the value at `line[start..]` if it would end or break the string
    /// around it. Text that is already escaped stays as it is.
    pub(super) fn escape_value(&mut self, line: &mut String, start: usize) {
        let (before, value) = line.split_at(start);
        let harmless = !value.bytes().any(|byte| matches!(byte, b'"' | b'\\' | ..b' '));
        if harmless || !is_json(before) || !self.ends_in_string(before) {
            return;
        }
        if serde_json::from_str::<String>(&format!("\"{value}\"")).is_err() {
            let quoted = serde_json::Value::from(value).to_string();
            line.replace_range(start.., &quoted[1..quoted.len() - 1]);
        }
    }

    fn ends_in_string(&mut self, line: &str) -> bool {
        for byte in line[self.scanned..].bytes() {
            self.in_string ^= byte == b'"' && !self.after_backslash;
            self.after_backslash = byte == b'\\' && !self.after_backslash;
        }
        self.scanned = line.len();
        self.in_string
    }
}
