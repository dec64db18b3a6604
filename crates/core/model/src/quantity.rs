//! Kubernetes quantities, such as `250m` and `1Gi`.

const DECIMAL: [&str; 10] = ["n", "u", "m", "", "k", "M", "G", "T", "P", "E"];
const BINARY: [&str; 7] = ["", "Ki", "Mi", "Gi", "Ti", "Pi", "Ei"];

/// The value in whole units: cores or bytes. `None` unless the text is a finite quantity.
pub fn parse(text: &str) -> Option<f64> {
    let text = text.trim();
    let (digits, suffix) = text.split_at(text.trim_end_matches(char::is_alphabetic).len());
    let position = |suffixes: &[&str]| suffixes.iter().position(|&known| known == suffix).map(|index| index as i32);
    let number: f64 = digits.parse().ok()?;
    let value = match position(&DECIMAL) {
        // Dividing keeps `100m` exactly 0.1.
        Some(index @ ..3) => number / 1000_f64.powi(3 - index),
        Some(index) => number * 1000_f64.powi(index - 3),
        None => number * 1024_f64.powi(position(&BINARY)?),
    };
    value.is_finite().then_some(value)
}

#[cfg(test)]
mod tests {
    use super::parse;

    #[test]
    fn suffixes_and_exponents_are_read() {
        for (text, value) in [("100m", 0.1), ("2", 2.0), ("1.5Ki", 1536.0), ("1e3", 1e3), ("2M", 2e6), ("5n", 5e-9)] {
            assert_eq!(parse(text), Some(value), "{text}");
        }
        for text in ["", "m", "NaN", "inf", "1e999", "1MB", "1,5"] {
            assert_eq!(parse(text), None, "{text}");
        }
    }
}
