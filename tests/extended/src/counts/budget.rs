//! The budgets in `bench/counts.json`.

use ::tests::support::repository;
use anyhow::Context;
use std::collections::BTreeMap;
use std::path::PathBuf;

/// A count may differ from its budget by this share: compilers and the order
/// of wake-ups move it a little.
pub const TOLERANCE: f64 = 0.03;

/// The instructions of each workload, and its cache lines under `NAME.lines`.
pub struct Budget {
    file: PathBuf,
    counts: BTreeMap<String, u64>,
}

/// How a count compares with its budget.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Verdict {
    /// Within the tolerance.
    Kept,
    /// Above the budget, or there is none.
    Exceeded,
    /// The budget could be lowered.
    Undercut,
}

impl Budget {
    /// Reads `bench/counts.json`, which may not be there yet.
    ///
    /// # Errors
    /// If the file is invalid.
    pub fn read() -> anyhow::Result<Budget> {
        let file = repository().join("bench/counts.json");
        let counts = match std::fs::read_to_string(&file) {
            Ok(text) => serde_json::from_str(&text).with_context(|| format!("{}", file.display()))?,
            Err(_) => BTreeMap::new(),
        };
        Ok(Budget { file, counts })
    }

    /// A workload's budget.
    pub fn get(&self, work: &str) -> Option<u64> {
        self.counts.get(work).copied()
    }

    /// Compares a count with its budget.
    pub fn check(&self, work: &str, count: u64) -> Verdict {
        let Some(budget) = self.get(work) else { return Verdict::Exceeded };
        let share = count as f64 / budget as f64;
        match share {
            _ if share > 1.0 + TOLERANCE => Verdict::Exceeded,
            _ if share < 1.0 - TOLERANCE => Verdict::Undercut,
            _ => Verdict::Kept,
        }
    }

    /// Makes a count the new budget.
    pub fn set(&mut self, work: &str, count: u64) {
        self.counts.insert(work.to_owned(), count);
    }

    /// Writes the file.
    ///
    /// # Errors
    /// When it cannot be written.
    pub fn write(&self) -> anyhow::Result<()> {
        let text = serde_json::to_string_pretty(&self.counts)? + "\n";
        std::fs::write(&self.file, text).with_context(|| format!("{}", self.file.display()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_count_is_checked_against_its_budget() {
        let mut budget = Budget { file: PathBuf::new(), counts: BTreeMap::new() };
        assert_eq!(budget.check("get", 1), Verdict::Exceeded);
        budget.set("get", 10_000);
        for (count, verdict) in
            [(10_000, Verdict::Kept), (10_290, Verdict::Kept), (10_310, Verdict::Exceeded), (9_690, Verdict::Undercut)]
        {
            assert_eq!(budget.check("get", count), verdict, "{count}");
        }
    }
}
