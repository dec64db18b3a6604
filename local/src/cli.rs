//! The command line. The doc comments here become `--help`, the man pages and the completions.

use crate::run::flags as run;
use crate::up;
use clap::{Args, Parser, Subcommand, ValueEnum};
use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

/// Scale HTTP services to zero when idle, and start them on the first request.
#[derive(Debug, Parser)]
#[command(name = "zeroscale", version, arg_required_else_help = true, max_term_width = 80)]
pub(crate) struct Cli {
    #[command(subcommand)]
    pub(crate) command: Command,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Run a command as a service that scales with load, down to zero.
    #[command(after_help = run::EXAMPLE, after_long_help = format!("{}\n\n{}", run::NOTES, run::EXAMPLE), mut_args = run::in_short_help)]
    Run(Box<run::RunFlags>),
    /// Run the services in YAML files, directories and Compose projects.
    #[command(after_help = up::SAMPLE, after_long_help = format!("{}\n\n{}", up::SAMPLE, up::NOTES), mut_args = up::in_short_help)]
    Up(Box<up::UpFlags>),
    /// Validate files for `up`, Kubernetes objects and snapshot files.
    #[command(after_long_help = crate::check::NOTES, mut_args = up::in_short_help)]
    Check(Box<crate::check::CheckFlags>),
    /// Print the recent output of local services.
    Logs(crate::daily::LogsFlags),
    /// Start a service, and wait until it is ready.
    Wake(crate::daily::WakeFlags),
    /// Stop a local service's pods once their requests have finished.
    Sleep(crate::daily::SleepFlags),
    /// Run a local service's release command, and replace its pods.
    Restart(crate::daily::ActionFlags),
    /// Watch a built-in app scale up from zero and back down.
    Demo(crate::demo::DemoFlags),
    /// Show which services run, when they sleep, and their load.
    Status(StatusFlags),
    /// Explain a scaling decision and what would change it.
    Why(WhyFlags),
    /// Record a running autoscaler's inputs and decisions.
    Record(RecordFlags),
    /// Replay a recording, optionally with different settings.
    #[command(after_help = "Exit codes: 0 if every decision matches the recording, 1 if any differs, \
        2 for an invalid recording, 64 for invalid usage.")]
    Explain(ExplainFlags),
    /// Estimate what scaling settings cost, in virtual time.
    Simulate(crate::simulate::SimulateFlags),
    /// Watch services scale in a browser.
    Ui(crate::ui::UiFlags),
    /// Add the sidecar to Kubernetes manifests, as the webhook would.
    #[cfg(feature = "kube")]
    Inject(crate::inject::InjectFlags),
    /// Wait until a service's new version serves or fails.
    RolloutStatus(crate::rollout_status::RolloutFlags),
    /// Print a shell completion script.
    Completions {
        /// Shell to generate the script for
        #[arg(ignore_case = true)]
        shell: clap_complete::Shell,
    },
    /// Write the man pages to a directory.
    Man {
        /// Output directory, created if missing
        #[arg(value_name = "DIR")]
        directory: PathBuf,
    },
}

/// A flag that another command has, and what to do instead of giving it to `command`.
struct Refusal {
    command: &'static str,
    flag: &'static str,
    alternative: &'static str,
}

const REFUSALS: [Refusal; 3] = [
    Refusal {
        command: "sleep",
        flag: "--kube",
        alternative: "a ScaledService sleeps once it is idle; `zeroscale wake --kube --for 0s NAME` ends an earlier wake",
    },
    Refusal { command: "restart", flag: "--kube", alternative: "use `kubectl rollout restart deployment/NAME`" },
    Refusal { command: "logs", flag: "--kube", alternative: "use `kubectl logs deployment/NAME`" },
];

/// A better error than clap's, if these invalid arguments have a flag of [`REFUSALS`].
pub(crate) fn refusal(arguments: &[OsString]) -> Option<String> {
    let (command, rest) = arguments.split_first()?;
    let own = Vec::from_iter(rest.iter().take_while(|argument| *argument != "--"));
    let Refusal { command, flag, alternative } =
        REFUSALS.iter().find(|refusal| command == refusal.command && own.iter().any(|word| *word == refusal.flag))?;
    Some(format!("`{command}` does not take {flag}; {alternative}"))
}

/// Shows `flag` in `-h` only if it is one of `usual`, and leaves the others to `--help`.
pub(crate) fn in_short_help(flag: clap::Arg, usual: &[&str]) -> clap::Arg {
    if usual.contains(&flag.get_id().as_str()) { flag.help_heading(None) } else { flag.hide_short_help(true) }
}

pub(crate) fn duration(text: &str) -> Result<Duration, String> {
    model::duration::parse_lenient(text)
}

#[derive(Debug, Args)]
pub(crate) struct StatusFlags {
    #[command(flatten)]
    pub(crate) cluster: crate::cluster::KubeFlags,
    /// Show the details of this service or revision [default: a table of all services]
    #[arg(value_name = "NAME")]
    pub(crate) name: Option<String>,
    /// Show the details of all services
    #[arg(long)]
    details: bool,
    /// Print JSON
    #[arg(long)]
    pub(crate) json: bool,
    /// Query this admin socket, or an autoscaler's admin port (HOST:PORT) [default: all local instances]
    #[arg(long, value_name = "ADDR", conflicts_with = "kube")]
    pub(crate) admin: Option<String>,
}

impl StatusFlags {
    pub(crate) fn shows_details(&self) -> bool {
        self.details || self.name.is_some()
    }
}

#[derive(Debug, Args)]
pub(crate) struct WhyFlags {
    #[command(flatten)]
    pub(crate) cluster: crate::cluster::KubeFlags,
    /// Service or revision name
    #[arg(value_name = "SERVICE")]
    pub(crate) service: String,
    /// Explain a past decision: -5m (five minutes ago), 9:30 (local time) or 2026-05-04T09:30:00Z [default:
    /// now]
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    pub(crate) at: Option<String>,
    /// Print JSON
    #[arg(long)]
    pub(crate) json: bool,
    /// Query this admin port (HOST:PORT) or admin socket [default: all local instances]
    #[arg(long, value_name = "ADDR", conflicts_with = "kube")]
    pub(crate) admin: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct RecordFlags {
    #[command(flatten)]
    pub(crate) cluster: crate::cluster::KubeFlags,
    /// Output directory, created if missing [default: zeroscale-recording-TIME]
    #[arg(long, value_name = "DIR")]
    pub(crate) out: Option<PathBuf>,
    /// Only this service or revision; repeatable [default: all]
    #[arg(long, value_name = "NAME")]
    pub(crate) service: Vec<String>,
    /// How long to record [default: until Ctrl-C, or until the autoscaler exits]
    #[arg(long = "for", value_name = "DURATION", value_parser = duration)]
    pub(crate) length: Option<Duration>,
    /// Record from this admin port (HOST:PORT) or admin socket [default: the local instance]
    #[arg(long, value_name = "ADDR", conflicts_with = "kube")]
    pub(crate) admin: Option<String>,
    /// Start a new file at this size
    #[arg(long, value_name = "MIB", default_value_t = 64, value_parser = clap::value_parser!(u64).range(1..=1 << 20))]
    pub(crate) file_mib: u64,
    /// Number of files to keep; older ones are deleted
    #[arg(long, value_name = "N", default_value_t = 16, value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) files: u64,
}

#[derive(Debug, Args)]
pub(crate) struct ExplainFlags {
    /// The recording's directory, or its files in order
    #[arg(required = true, value_name = "FILE")]
    pub(crate) files: Vec<PathBuf>,
    /// Replay in this compatibility mode [default: as recorded]
    #[arg(long, alias = "compat", value_enum, ignore_case = true)]
    pub(crate) mode: Option<ModeFlag>,
    /// Only this service or revision; repeatable [default: all]
    #[arg(long, value_name = "NAME")]
    pub(crate) service: Vec<String>,
    /// Override a setting, such as target=50 or stable-window=30s; repeatable
    #[arg(long, value_name = "KEY=VALUE")]
    pub(crate) set: Vec<String>,
    /// Print each decision as a line of JSON
    #[arg(long)]
    pub(crate) json: bool,
}

/// The compatibility mode, as recordings name it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum ModeFlag {
    /// Fix Knative's known flaws, like `run --compat better`.
    #[value(alias = "better")]
    Default,
    /// Match Knative exactly.
    Strict,
}
