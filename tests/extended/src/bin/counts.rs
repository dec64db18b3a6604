//! Checks the proxies' instructions and cache lines per request against `bench/counts.json`.
//! Exits with 1 if one is over budget or cannot be counted, 64 on a usage error.

use extended::counts::{Budget, Counts, TOLERANCE, Verdict, WORKLOADS, count};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

const USAGE: &str = "\
usage: counts [--agree] [--only WORKLOAD]... [FOLDER]

FOLDER    holds queue-proxy and activator (default: ZEROSCALE_BIN_DIR, else target/quick)
--agree   write the counts to bench/counts.json
--only    count only this workload

Profiles for callgrind_annotate are left in target/counts.";

/// The layout of the heap differs between processes, and in some adds nearly 1 % in `malloc`.
/// A workload that is over budget gets this many more processes, and its lowest count stands.
const RECOUNTS: usize = 2;

struct Options {
    agree: bool,
    only: Vec<String>,
    programs: PathBuf,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    let Some(options) = parse(std::env::args().skip(1)) else {
        eprintln!("{USAGE}");
        return ExitCode::from(64);
    };
    match run(&options).await {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("counts: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn parse(mut arguments: impl Iterator<Item = String>) -> Option<Options> {
    let programs = std::env::var_os("ZEROSCALE_BIN_DIR").unwrap_or_else(|| "target/quick".into()).into();
    let mut options = Options { agree: false, only: Vec::new(), programs };
    let is_workload = |name: &String| WORKLOADS.iter().any(|workload| workload.name == name);
    while let Some(argument) = arguments.next() {
        match argument.as_str() {
            "--agree" => options.agree = true,
            "--only" => options.only.push(arguments.next().filter(is_workload)?),
            flag if flag.starts_with('-') => return None,
            folder => options.programs = folder.into(),
        }
    }
    Some(options)
}

async fn run(Options { agree, only, programs }: &Options) -> anyhow::Result<()> {
    let profiles = Path::new("target/counts");
    std::fs::create_dir_all(profiles)?;
    let mut budget = Budget::read()?;
    let mut exceeded = Vec::new();
    println!("{:<30} {:>8} {:>8}", "workload", "count", "budget");
    for workload in WORKLOADS.iter().filter(|workload| only.is_empty() || only.iter().any(|name| name == workload.name))
    {
        let names = [workload.name.to_owned(), format!("{}.lines", workload.name)];
        let mut lowest = [u64::MAX; 2];
        for _ in 0..=RECOUNTS {
            let Counts { instructions, lines } = count(workload, programs, profiles).await?;
            lowest = [lowest[0].min(instructions), lowest[1].min(lines)];
            if names.iter().zip(lowest).all(|(name, counted)| budget.check(name, counted) != Verdict::Exceeded) {
                break;
            }
        }
        for (name, counted) in names.into_iter().zip(lowest) {
            let allowed = budget.get(&name).map_or_else(|| "none".to_owned(), |budget| budget.to_string());
            let remark = match budget.check(&name, counted) {
                Verdict::Kept => "",
                Verdict::Undercut => "lower the budget with --agree",
                Verdict::Exceeded => {
                    exceeded.push(name.clone());
                    "OVER BUDGET"
                }
            };
            println!("{name:<30} {counted:>8} {allowed:>8}  {remark}");
            budget.set(&name, counted);
        }
    }
    if *agree {
        return budget.write();
    }
    anyhow::ensure!(exceeded.is_empty(), "more than {:.0} % over budget: {}", TOLERANCE * 100.0, exceeded.join(", "));
    Ok(())
}
