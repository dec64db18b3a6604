//! Collects configuration errors, so that one failed start reports all of them.

use std::fmt;

/// Configuration errors, one line each, naming the setting.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConfigErrors {
    lines: Vec<String>,
}

impl ConfigErrors {
    pub fn new() -> ConfigErrors {
        ConfigErrors::default()
    }

    /// Adds an error once, replacing line breaks with spaces.
    pub fn add(&mut self, line: impl Into<String>) {
        let line = line.into().replace(['\n', '\r'], " ");
        if !self.lines.contains(&line) {
            self.lines.push(line);
        }
    }

    /// True when there is none.
    pub(crate) fn is_empty(&self) -> bool {
        self.lines.is_empty()
    }

    pub fn lines(&self) -> &[String] {
        &self.lines
    }

    /// The value, unless there are errors.
    pub(crate) fn unless<T>(self, value: T) -> Result<T, ConfigErrors> {
        if self.is_empty() { Ok(value) } else { Err(self) }
    }
}

impl fmt::Display for ConfigErrors {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.lines.iter().try_for_each(|line| writeln!(f, "{line}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_error_is_one_line_whatever_it_quotes() {
        assert_eq!(ConfigErrors::new().unless(7), Ok(7));
        let mut errors = ConfigErrors::new();
        errors.add("A is missing");
        errors.add("B is `x\ny`");
        assert_eq!(errors.to_string(), "A is missing\nB is `x y`\n");
        assert_eq!(errors.clone().unless(7), Err(errors));
    }
}
