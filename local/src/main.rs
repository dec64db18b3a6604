//! `zeroscale`: platform, activator, sidecars and autoscaler in one process.
//!
//! | command | module |
//! | --- | --- |
//! | `run` | [`run`]: flags to [`settings`], then an [`instance`] of the components in [`assemble`] |
//! | `up`, `check` | [`up`], with [`compose`] for containers |
//! | `logs`, `wake`, `sleep`, `restart` | [`daily`], over the admin socket |
//! | `demo` | [`demo`] |
//! | `status` | [`status`], over the admin socket (server: [`admin`], client: [`client`]) |
//! | `why` | [`why`], over the admin socket or an admin port |
//! | `record` | [`record`]: saves an autoscaler's inputs and decisions |
//! | `explain` | [`explain`]: replays a recording |
//! | `simulate` | [`simulate`]: runs a scenario in virtual time |
//! | `ui` | [`ui`]: serves the dashboard |
//! | `inject` | `inject`: adds the sidecar to Kubernetes manifests |
//! | `rollout-status` | [`rollout_status`]: waits for the outcome of a deploy |
//! | `completions`, `man` | [`generate`] |
//! | `__guard` | internal: the pods' parent process |
//! | `__sample-app` | internal: the demo's app |

/// Prints `zeroscale: MESSAGE` to stderr. Unlike `eprintln!`, it neither panics
/// on a closed pipe nor blocks on a full one.
macro_rules! report {
    ($($message:tt)*) => {
        runtime::telemetry::log_writer::stderr().push(format!("zeroscale: {}\n", format_args!($($message)*)).as_bytes())
    };
}

mod admin;
mod assemble;
mod check;
#[cfg(feature = "kube")]
mod check_objects;
mod cli;
mod client;
mod cluster;
mod compose;
mod daily;
mod demo;
mod explain;
#[cfg(all(test, feature = "kube"))]
mod front_end_tests;
mod generate;
#[cfg(feature = "kube")]
mod inject;
mod instance;
mod origins;
mod record;
mod rollout_status;
mod run;
mod settings;
mod sidecars;
mod signals;
mod simulate;
mod status;
mod ui;
mod up;
mod why;

use clap::Parser;
use cli::{Cli, Command};
use instance::on_runtime;
use std::process::ExitCode;

/// The command line was wrong (`EX_USAGE`).
const EXIT_USAGE: u8 = 64;

fn main() -> ExitCode {
    // Internal commands bypass clap, whose completion scripts would offer them even if hidden.
    let command = std::env::args_os().nth(1).unwrap_or_default();
    if command == instance::REAPER_ARGUMENT {
        return supervisor::reaper::serve();
    }
    let _flush = runtime::telemetry::log_writer::FlushGuard::install();
    if command == demo::sample_app::ARGUMENT {
        return demo::sample_app::main();
    }
    let cli = match Cli::try_parse() {
        Ok(cli) => cli,
        Err(error) => return print_usage(&error),
    };
    match cli.command {
        Command::Run(flags) => run::main(&flags),
        Command::Up(flags) => up::main(&flags),
        Command::Check(flags) => check::main(*flags),
        Command::Logs(flags) => exit_code(on_runtime(daily::logs(&flags))),
        Command::Wake(flags) if let Some(error) = flags.usage_error() => {
            report!("{error}");
            ExitCode::from(EXIT_USAGE)
        }
        Command::Wake(flags) => exit_code(on_runtime(daily::wake(&flags))),
        Command::Sleep(flags) => exit_code(on_runtime(daily::sleep(&flags))),
        Command::Restart(flags) => exit_code(on_runtime(daily::restart(&flags))),
        Command::Demo(flags) => demo::main(&flags),
        Command::Status(flags) => status::main(&flags),
        Command::Why(flags) => why::main(&flags),
        Command::Record(flags) => exit_code(on_runtime(record::record(&flags))),
        Command::Explain(flags) => explain::main(&flags),
        Command::Simulate(flags) => simulate::main(&flags),
        Command::Ui(flags) => ui::main(&flags),
        #[cfg(feature = "kube")]
        Command::Inject(flags) => exit_code(inject::inject(flags)),
        Command::RolloutStatus(flags) => exit_code(on_runtime(rollout_status::wait(&flags))),
        Command::Completions { shell } => exit_code(generate::completions(shell)),
        Command::Man { directory } => exit_code(generate::man_pages(&directory)),
    }
}

/// Prints the help, the version, or what is wrong with the command line.
fn print_usage(error: &clap::Error) -> ExitCode {
    if !error.use_stderr() {
        let _ = error.print();
        return ExitCode::SUCCESS;
    }
    match cli::refusal(&Vec::from_iter(std::env::args_os().skip(1))) {
        Some(refusal) => report!("{refusal}"),
        None => drop(error.print()),
    }
    ExitCode::from(EXIT_USAGE)
}

fn exit_code(result: anyhow::Result<()>) -> ExitCode {
    result.inspect_err(|error| report!("{error:#}")).map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
}
