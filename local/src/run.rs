//! `zeroscale run`: serves one service until a signal arrives.

pub(crate) mod flags;
pub(crate) mod service;

use crate::instance::sockets::Sockets;
use crate::instance::state::State;
use crate::instance::{self, Instance};
pub(crate) use crate::instance::{end, on_runtime, prepare};
use crate::settings::Settings;
use flags::RunFlags;
use plumbing::runtime::signals::Signals;
use std::process::ExitCode;

pub(crate) fn main(flags: &RunFlags) -> ExitCode {
    instance::main(&flags.instance, service::from_flags(flags), async |settings| serve(flags, settings).await)
}

async fn serve(flags: &RunFlags, settings: Settings) -> anyhow::Result<ExitCode> {
    let signals = Signals::new()?;
    let listener = Sockets::inherit()?.main(flags.instance.listen)?;
    let state = State::of_run(&flags.instance, &settings);
    let instance = Instance::start(settings, Some(listener), state)?;
    Ok(instance.serve(signals).await)
}
