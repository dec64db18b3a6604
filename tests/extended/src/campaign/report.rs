//! From an experiment's report to a campaign's tally.

use super::{Failure, Tally};
use std::io::Write;
use tests::support::report::Report;

/// Runs an experiment, writes its table, and counts its checks and its goals.
pub(super) fn table(
    title: &str,
    experiment: impl Future<Output = anyhow::Result<Report>>,
    tally: &mut Tally,
    out: &mut dyn Write,
) -> Result<(), Failure> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    writeln!(out, "== {title}")?;
    match runtime.block_on(experiment) {
        Ok(report) => {
            write!(out, "{report}")?;
            report.rows.iter().filter_map(|row| row.passed).for_each(|passed| tally.count(passed));
        }
        Err(error) => {
            writeln!(out, "could not be tried: {error:#}")?;
            tally.count(false);
        }
    }
    writeln!(out)?;
    Ok(())
}
