//! A test program. With `__guard` it is the reaper. Otherwise it stands in for `zeroscale`: it runs
//! its arguments as one pod and prints the pod's output until it is killed.

use model::moment::Moment;
use model::revision::RevisionId;
use model::service::Routes;
use std::ffi::OsString;
use std::process::ExitCode;
use std::sync::Arc;
use supervisor::config::{App, Config, Links, ReaperCommand, RunningSidecar, SidecarRequest};
use supervisor::{reaper, setup};
use tokio::sync::{mpsc, oneshot, watch};
use tokio_util::sync::CancellationToken;

#[path = "../process/support/sidecar.rs"]
mod sidecar;
#[path = "../process/support/spec.rs"]
mod spec;

fn main() -> ExitCode {
    let command: Vec<OsString> = std::env::args_os().skip(1).collect();
    if command.first().is_some_and(|first| first == "__guard") {
        return reaper::serve();
    }
    match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime.block_on(host(command)),
        Err(error) => {
            eprintln!("host: {error}");
            ExitCode::FAILURE
        }
    }
}

async fn host(command: Vec<OsString>) -> ExitCode {
    let mut app = App::new(RevisionId::new("default", "host"), spec::spec(), command);
    app.initial = 1;
    let mut config = Config::new(vec![app], Routes::default(), ReaperCommand::own("__guard"));
    config.output.sink = Arc::new(|line| println!("{}", line.text));
    let (sidecars, requests) = mpsc::channel(4);
    tokio::spawn(run_sidecars(requests));
    let holding = watch::channel(Arc::default()).1;
    let links = Links { sidecars, holding, now: || Moment::MIN };
    match setup::start(config, links, CancellationToken::new()) {
        Ok((platform, _control)) => {
            let _ = platform.ended.await;
            ExitCode::SUCCESS
        }
        Err(error) => {
            eprintln!("host: {error}");
            ExitCode::FAILURE
        }
    }
}

async fn run_sidecars(mut requests: mpsc::Receiver<SidecarRequest>) {
    while let Some(SidecarRequest { upstream, readiness, reply, .. }) = requests.recv().await {
        let shutdown = CancellationToken::new();
        let (closed, ended) = oneshot::channel();
        let token = shutdown.clone();
        tokio::spawn(async move {
            token.cancelled().await;
            let _ = closed.send(());
        });
        let _ = reply.send(Ok(RunningSidecar { callee: sidecar::probing(upstream, readiness), shutdown, ended }));
    }
}
