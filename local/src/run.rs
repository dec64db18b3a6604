//! `zeroscale run`: serves one service until a signal arrives.

pub(crate) mod flags;
pub(crate) mod service;
mod signals;

use crate::assemble::Ingress;
use crate::instance::sockets::Sockets;
use crate::instance::state::State;
use crate::instance::{self, Instance};
pub(crate) use crate::instance::{end, on_runtime, prepare};
use crate::settings::Settings;
use crate::signals::Links;
use flags::RunFlags;
use runtime::config::env::Env;
use runtime::signals::Signals;
use std::process::ExitCode;

pub(crate) fn main(flags: &RunFlags) -> ExitCode {
    let (settings, scaling) = match service::with_signals(flags) {
        Ok((settings, scaling)) => (Ok(settings), scaling),
        Err(errors) => (Err(errors), None),
    };
    instance::main(&flags.instance, settings, async |settings| serve(flags, settings, scaling).await)
}

async fn serve(
    flags: &RunFlags,
    mut settings: Settings,
    scaling: Option<crate::signals::Signals>,
) -> anyhow::Result<ExitCode> {
    let signals = Signals::new()?;
    let sockets = Sockets::inherit()?;
    let mut env = Env::new(std::env::vars_os());
    instance::environment::apply("run", &mut env, &mut settings);
    env.finish(()).map_err(|errors| anyhow::anyhow!("{errors}"))?;
    let listeners = if flags.worker { Vec::new() } else { sockets.all(flags.instance.listen)? };
    let state = State::of_run(&flags.instance, &settings);
    let revision = settings.services[0].revision.clone();
    let ingress = flags.sticky.clone().map(|rules| Ingress::without_ports(revision.clone(), rules));
    let instance = Instance::start(settings, listeners, ingress, state)?;
    let _running = scaling.map(|scaling| scaling.start(revision, Links::new(&instance.components)));
    if flags.worker {
        tracing::info!("the worker is set up; it opens no port");
    }
    Ok(instance.serve(signals).await)
}
