//! `zeroscale simulate`.

use std::process::ExitCode;

#[derive(Debug, clap::Args)]
pub(crate) struct SimulateFlags {}

pub(crate) fn main(_: &SimulateFlags) -> ExitCode {
    report!("simulate is not implemented");
    ExitCode::FAILURE
}
