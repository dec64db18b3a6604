//! `zeroscale ui`.

use std::process::ExitCode;

#[derive(Debug, clap::Args)]
pub(crate) struct UiFlags {}

pub(crate) fn main(_: &UiFlags) -> ExitCode {
    report!("ui is not implemented");
    ExitCode::FAILURE
}
