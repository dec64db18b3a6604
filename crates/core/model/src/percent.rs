//! Percentages in flags and files.

/// Parses `70` or `70%`.
///
/// # Errors
/// A message that shows both forms.
pub fn parse(text: &str) -> Result<f64, String> {
    let number = text.strip_suffix('%').unwrap_or(text).trim();
    number.parse().map_err(|_| format!("`{text}` is not a percentage such as 70 or 70%"))
}
