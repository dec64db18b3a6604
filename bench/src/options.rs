//! The command line.

use crate::{interval, rows};
use anyhow::{Context, bail, ensure};
use std::path::PathBuf;

pub(crate) const HELP: &str = "\
bench/compare [FLAGS]: measures the components beside their peers, on this machine.

--quick          6 short rounds, fewer peers
--only ROW       this row; may be given several times
--rounds N       the most rounds of a row (30); a row ends once its ratios are within 3 %
--peers A,B      only these: direct floor relay queue-proxy activator both ingress
                 zeroscale nginx haproxy knative hyper pingora
--out FOLDER     where compare.json, .md and .svg go (target/compare)
--pages          also update the results in docs/reference/performance.md and bench/README.md
--list           the rows

KNATIVE_QUEUE_PROXY   a binary of Knative's queue-proxy, to measure it too
ZEROSCALE_BIN_DIR     where ours are, instead of building them
";

/// How the names of the rows begin whose tables `--pages` can write without the other rows.
const GROUPS_WITH_TABLES: [&str; 5] = ["overload", "paced", "pair", "browser", "balancer"];

/// See the module.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Options {
    pub(crate) quick: bool,
    /// None at all means every row.
    pub(crate) only: Vec<String>,
    /// The most rounds of one row.
    pub(crate) rounds: usize,
    /// None at all means every peer.
    pub(crate) peers: Vec<String>,
    pub(crate) out: PathBuf,
    pub(crate) pages: bool,
}

impl Options {
    pub(crate) fn parse(arguments: impl IntoIterator<Item = String>) -> anyhow::Result<Options> {
        let mut arguments = arguments.into_iter();
        let (mut quick, mut only, mut rounds, mut peers) = (false, Vec::new(), None, Vec::new());
        let mut out = PathBuf::from("target/compare");
        let mut pages = false;
        while let Some(flag) = arguments.next() {
            if flag == "--quick" {
                quick = true;
                continue;
            }
            if flag == "--pages" {
                pages = true;
                continue;
            }
            let value = arguments.next().with_context(|| format!("{flag} needs a value, or is no flag"))?;
            match flag.as_str() {
                "--only" if rows::all().any(|row| row.name == value) => only.push(value),
                "--only" => bail!("there is no row {value}; --list names them"),
                "--rounds" => rounds = Some(value.parse().with_context(|| format!("--rounds {value}"))?),
                "--peers" => peers.extend(value.split(',').map(str::to_owned)),
                "--out" => out = PathBuf::from(value),
                _ => bail!("there is no flag {flag}"),
            }
        }
        let rounds = rounds.unwrap_or(if quick { interval::VALUES_MIN } else { 30 });
        let has_own_table = |row: &String| GROUPS_WITH_TABLES.iter().any(|group| row.starts_with(group));
        let can_write = !pages || only.iter().all(has_own_table);
        ensure!(can_write, "--pages needs every row, or only rows that begin with {}", GROUPS_WITH_TABLES.join(", "));
        Ok(Options { quick, only, rounds, peers, out, pages })
    }

    pub(crate) fn wants(&self, row: &str) -> bool {
        self.only.is_empty() || self.only.iter().any(|only| only == row)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> anyhow::Result<Options> {
        Options::parse(line.split_ascii_whitespace().map(str::to_owned))
    }

    #[test]
    fn flags() {
        let options = parse("--quick --only get-1k --only limit --peers floor,nginx").unwrap();
        assert!(options.quick && options.wants("limit") && !options.wants("get-0"));
        assert_eq!((options.rounds, options.peers.len()), (6, 2));
        assert!(parse("").unwrap().wants("get-0"));
        assert_eq!(parse("--rounds 9").unwrap().rounds, 9);
    }

    #[test]
    fn what_makes_no_sense_is_refused() {
        for line in ["--only nothing", "--rounds x", "--rounds", "--what 3", "--pages --only sse"] {
            assert!(parse(line).is_err(), "{line}");
        }
    }
}
