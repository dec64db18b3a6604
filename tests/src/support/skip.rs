//! Tests that cannot run on this machine.

use std::io::Write;

/// Reports the running test as skipped; the caller then returns.
///
/// libtest cannot skip at run time, so this writes a line past its output capture,
/// and `tests/run` moves the test from the passed total to the skipped one.
///
/// # Panics
/// When `CI` is set: there a missing tool is a failure.
#[track_caller]
pub fn skip(reason: &str) {
    let in_ci = std::env::var("CI").is_ok_and(|value| !matches!(value.as_str(), "" | "0" | "false"));
    assert!(!in_ci, "CI may not skip a test: {reason}");
    let _ = writeln!(std::io::stdout(), "SKIPPED {}: {reason}", std::thread::current().name().unwrap_or("test"));
}
