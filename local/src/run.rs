//! `zeroscale run`: serves one service until a signal arrives.

pub(crate) mod flags;
pub(crate) mod service;
mod signals;

use crate::assemble::Ingress;
use crate::instance::claim::Claims;
use crate::instance::sockets::Sockets;
use crate::instance::state::State;
use crate::instance::{self, Instance, state};
pub(crate) use crate::instance::{end, on_runtime, prepare};
use crate::settings::Settings;
use crate::signals::Links;
use anyhow::Context;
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
    let (state, claims) = claim(flags, &settings).await?;
    let signals = Signals::new()?;
    let sockets = Sockets::inherit()?;
    let mut env = Env::new(std::env::vars_os());
    instance::environment::apply("run", &mut env, &mut settings);
    env.finish(()).map_err(|errors| anyhow::anyhow!("{errors}"))?;
    let listeners = if flags.worker { Vec::new() } else { sockets.all(flags.instance.listen)? };
    let revision = settings.services[0].revision.clone();
    let ingress = flags.sticky.clone().map(|rules| Ingress::without_ports(revision.clone(), rules));
    let instance = Instance::start(settings, listeners, ingress, state, claims)?;
    let _running = scaling.map(|scaling| scaling.start(revision, Links::new(&instance.components)));
    if flags.worker {
        tracing::info!("the worker is set up; it opens no port");
    }
    Ok(instance.serve(signals).await)
}

/// `run` is known by its working directory, its service's name and its command. On port 0 it is a throwaway instance,
/// which keeps and claims nothing unless `--state-dir` is given.
async fn claim(flags: &RunFlags, settings: &Settings) -> anyhow::Result<(State, Claims)> {
    let mut claims = Claims::default();
    let root = flags.instance.state_dir.as_deref();
    if flags.instance.listen.port() == 0 && root.is_none() {
        return Ok((State::default(), claims));
    }
    let named = std::env::current_dir().unwrap_or_default().join(&*settings.services[0].spec.service);
    let whole = named.join(format!("{:?}", flags.command));
    let busy =
        "another zeroscale runs this command in this directory; stop it, or pass another --name for a second copy";
    anyhow::ensure!(claims.add(&whole).await?, busy);
    // The state outlasts a change of the command. But two commands may have one name, such as python3.
    let state = State::open(state::place(root, std::slice::from_ref(&named)));
    Ok((state.or_else(|| State::open(state::place(root, &[named, whole]))).context(busy)?, claims))
}
