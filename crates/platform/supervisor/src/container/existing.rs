//! A container that exists already. The platform's caller talks to its engine: it gets a [`ContainerRequest`] for
//! each start, and reports the [`ContainerState`].

use super::ContainerCgroup;
use crate::config::App;
use crate::reaper::{End, Exit};
use model::revision::RevisionId;
use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::time::Duration;
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;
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
    pub revision: RevisionId,
    pub container: Container,
    pub start_timeout: Duration,
    pub stop_timeout: Duration,
    pub stdout: OwnedFd,
    pub stderr: OwnedFd,
    /// Drop it once the container has stopped, or is left to its owner.
    pub state: watch::Sender<ContainerState>,
    /// The pod is unready while this is true.
    pub is_paused: watch::Sender<bool>,
    /// Cancelled when the pod first becomes ready.
    pub ready: CancellationToken,
    /// Cancelled when the pod has stayed unready, and is to be replaced.
    pub unhealthy: CancellationToken,
    /// Cancelled when the pod has no more use for the container.
    pub stop: CancellationToken,
}

#[derive(Clone, Debug)]
pub enum ContainerState {
    /// Its start is up to somebody else, so no timeout runs.
    Waiting,
    /// It has until `deadline` for this step, such as "pass its health check".
    Starting {
        step: String,
        deadline: Instant,
    },
    /// It runs, and has passed its health check. A server has until `deadline` to pass its probe.
    Started {
        endpoint: Option<Endpoint>,
        cgroup: Result<ContainerCgroup, String>,
        deadline: Instant,
    },
    /// It has done its work and exited. Its pod stays ready, so that it is not run again.
    Completed,
    Exited(i32),
    /// What was reported of it no longer holds, through no fault of the app. The pod asks for it again.
    Lost,
    /// It was asked to stop, and has not ended within its stop timeout.
    Killed,
    /// It could not be started, with a message for users.
    Failed(String),
}

/// Where a server's port is reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Endpoint {
    pub address: SocketAddr,
    /// The engine listens there, and accepts connections before the app does.
    pub is_published: bool,
    /// On the host's network any program may have the port. It must be this process, or a descendant.
    pub owner: Option<u32>,
}

/// The pod's side of a [`ContainerRequest`]. Dropping it stops the container.
pub(crate) struct Handle {
    pub(crate) state: watch::Receiver<ContainerState>,
    pub(crate) is_paused: watch::Receiver<bool>,
    pub(crate) ready: CancellationToken,
    pub(crate) unhealthy: CancellationToken,
    /// Cancelled by [`Handle::ended`].
    pub(crate) exited: CancellationToken,
    stop: Option<DropGuard>,
}

impl ContainerState {
    fn has_ended(&self) -> bool {
        matches!(self, ContainerState::Exited(_) | ContainerState::Lost | ContainerState::Failed(_))
    }
}

impl Handle {
    pub(crate) async fn request(
        engine: Option<mpsc::Sender<ContainerRequest>>,
        app: &App,
        container: Container,
        [stdout, stderr]: [OwnedFd; 2],
    ) -> Handle {
        let stop = CancellationToken::new();
        let request = ContainerRequest {
            revision: app.revision.clone(),
            container,
            start_timeout: app.start_timeout,
            stop_timeout: app.spec.stop_timeout,
            stdout,
            stderr,
            state: watch::Sender::new(ContainerState::Waiting),
            is_paused: watch::Sender::new(false),
            ready: CancellationToken::new(),
            unhealthy: CancellationToken::new(),
            stop: stop.clone(),
        };
        let handle = Handle {
            state: request.state.subscribe(),
            is_paused: request.is_paused.subscribe(),
            ready: request.ready.clone(),
            unhealthy: request.unhealthy.clone(),
            exited: CancellationToken::new(),
            stop: Some(stop.drop_guard()),
        };
        // A request that is dropped reads as a failed start.
        if let Some(engine) = engine {
            let _ = engine.send(request).await;
        }
        handle
    }

    /// Waits until the container has exited or failed to start.
    pub(crate) async fn ended(&mut self) -> End {
        let state = self.state.wait_for(ContainerState::has_ended).await;
        self.exited.cancel();
        match state.as_deref() {
            Ok(ContainerState::Exited(code)) => End::Exited(Exit::Code(*code)),
            Ok(ContainerState::Lost) => End::Exited(Exit::Lost),
            Ok(ContainerState::Failed(text)) => End::Failed(text.as_str().into()),
            _ => End::Failed("no container engine is connected".into()),
        }
    }

    /// Returns whether the container had to be killed. The caller's timeouts bound the wait.
    pub(crate) async fn stop(&mut self) -> bool {
        self.stop = None;
        while self.state.changed().await.is_ok() {}
        matches!(*self.state.borrow(), ContainerState::Killed)
    }
}
