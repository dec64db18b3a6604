//! A container that exists already. The platform's caller talks to its engine: it gets a [`ContainerRequest`] for
//! each start, and reports the [`ContainerState`].

use super::ContainerCgroup;
use crate::reaper::{End, Exit};
use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::time::Duration;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::{CancellationToken, DropGuard};

/// Names the container that stands in for an app's command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Container {
    pub project: String,
    pub service: String,
    /// Where it serves HTTP, inside the container; `None` for a worker.
    pub port: Option<u16>,
    /// It is ready once it has exited with 0, and only the shutdown interrupts it.
    pub is_job: bool,
}

/// Asks for a container to be started, or adopted if it runs.
#[derive(Debug)]
pub struct ContainerRequest {
    pub container: Container,
    pub stop_timeout: Duration,
    pub stdout: OwnedFd,
    pub stderr: OwnedFd,
    /// Drop it once the container has stopped.
    pub state: watch::Sender<ContainerState>,
    /// Cancelled when the container must stop.
    pub stop: CancellationToken,
}

#[derive(Clone, Debug)]
pub enum ContainerState {
    /// What it has yet to do, such as "pass its health check".
    Starting(String),
    /// It runs, and has passed its health check.
    Started {
        endpoint: Option<Endpoint>,
        cgroup: Result<ContainerCgroup, String>,
    },
    /// It has done its work and exited. Its pod stays ready, so that it is not run again.
    Completed,
    Exited(i32),
    /// It could not be started, with a message for users.
    Failed(String),
}

/// Where a server's port is reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Endpoint {
    pub address: SocketAddr,
    /// The engine listens there, and accepts connections before the app does.
    pub is_published: bool,
}

/// The pod's side of a [`ContainerRequest`]. Dropping it stops the container.
pub(crate) struct Handle {
    pub(crate) state: watch::Receiver<ContainerState>,
    /// Cancelled by [`Handle::ended`].
    pub(crate) exited: CancellationToken,
    stop: Option<DropGuard>,
}

impl Handle {
    pub(crate) async fn request(
        engine: Option<mpsc::Sender<ContainerRequest>>,
        container: Container,
        stop_timeout: Duration,
        [stdout, stderr]: [OwnedFd; 2],
    ) -> Handle {
        let (sender, state) = watch::channel(ContainerState::Starting("start".to_owned()));
        let stop = CancellationToken::new();
        let request = ContainerRequest { container, stop_timeout, stdout, stderr, state: sender, stop: stop.clone() };
        // A request that is dropped reads as a failed start.
        if let Some(engine) = engine {
            let _ = engine.send(request).await;
        }
        Handle { state, exited: CancellationToken::new(), stop: Some(stop.drop_guard()) }
    }

    /// Waits until the container has exited or failed to start.
    pub(crate) async fn ended(&mut self) -> End {
        let has_ended = |state: &ContainerState| matches!(state, ContainerState::Exited(_) | ContainerState::Failed(_));
        let state = self.state.wait_for(has_ended).await;
        self.exited.cancel();
        match state.as_deref() {
            Ok(ContainerState::Exited(code)) => End::Exited(Exit::Code(*code)),
            Ok(ContainerState::Failed(text)) => End::Failed(text.as_str().into()),
            _ => End::Failed("no container engine is connected".into()),
        }
    }

    /// The caller's timeouts bound the wait.
    pub(crate) async fn stop(&mut self) {
        self.stop = None;
        while self.state.changed().await.is_ok() {}
    }
}
