//! Output that the test harness does not capture.

use std::io::Write;

/// Writes past what the test harness catches: figures, and what is skipped.
pub fn print_uncaptured(line: &str) {
    // Without standard error there is nobody to tell.
    let _ = writeln!(std::io::stderr(), "{line}");
}
