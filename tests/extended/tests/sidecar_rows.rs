//! Every recorded row of `vectors/queue-proxy` against the real sidecar.
//!
//! The rows keep their order and their lower limits on time. Their upper limits apply when `replay` is run by hand.
//! The longest row waits out a drain of 90 s.

use std::process::Command;
use tests::replay::cases::table::{DIFFERENT_BY_DEFAULT, Difference, NOT_COPIED};
use tests::support::binaries;

const ROWS: usize = 192;
const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../vectors/queue-proxy/cases.jsonl");

/// Replays all rows, fails on one that differs unexpectedly, and returns the output.
fn replay(options: &[&str]) -> String {
    let sidecar = binaries::queue_proxy().unwrap();
    let output = Command::new(binaries::replay().unwrap())
        .args(["--no-upper-limits", "--jobs=12", FILE])
        .args(options)
        .env("ZEROSCALE_BIN_DIR", sidecar.parent().unwrap())
        .output()
        .unwrap();
    let out = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(output.status.success(), "{out}{}", String::from_utf8_lossy(&output.stderr));
    out
}

/// The differences that name a row of the file. The tables also name rows of `edge-cases`.
fn in_file(table: &[Difference]) -> Vec<&Difference> {
    let recorded = std::fs::read_to_string(FILE).unwrap();
    table.iter().filter(|difference| recorded.contains(&format!("\"{}\"", difference.row))).collect()
}

fn assert_skips(out: &str, skipped: usize) {
    assert!(out.ends_with(&format!("\n{} passed, 0 failed, {skipped} skipped\n", ROWS - skipped)), "{out}");
}

/// A row that records a flaw runs in the default mode, and every other row in strict mode.
#[test]
fn every_row_is_as_recorded_or_better() {
    assert_skips(&replay(&[]), in_file(NOT_COPIED).len());
}

#[test]
fn the_default_mode_differs_where_that_is_named_and_nowhere_else() {
    let out = replay(&["--mode", "default"]);
    let named = in_file(DIFFERENT_BY_DEFAULT);
    for difference in &named {
        let line = format!("{}: differs in the default mode: {}", difference.row, difference.reason);
        assert!(out.contains(&line), "{line} is not in\n{out}");
    }
    assert_skips(&out, named.len() + in_file(NOT_COPIED).len());
}
