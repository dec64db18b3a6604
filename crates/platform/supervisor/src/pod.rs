//! The task that starts a pod, restarts it after a crash, and stops it. It reports each change
//! to the reconciler.

use crate::config::{App, Check, Form, Probing, RunningSidecar, SidecarRequest, Startup};
use crate::container::Located;
use crate::container::existing::Endpoint;
use crate::control::StartedPod;
use crate::drain::{self, Desired};
use crate::exec::Exec;
use crate::health::Watched;
use crate::history::History;
use crate::launch::{Input, Launched};
use crate::owner::{ContainerPort, Owner};
use crate::probe::{Miss, Probe};
use crate::progress::{self, Progress};
use crate::readiness::{Forwarder, Passed, until_passed};
use crate::reaper::{End, Exit};
use crate::revision::NO_ADDRESS;
use crate::workload::Patience;
use crate::{Shared, await_container, describe, doze, exposure, health, worker};
use http_proxy::server::callee::Callee;
use model::doze::Doze;
use model::revision::RevisionId;
use model::service::{PodName, ServiceSpec, StartFailureKind};
use parking_lot::Mutex;
use runtime::host_limit::HostLimit;
use runtime::net::peer::listener;
use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, sleep, timeout_at};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

/// What a pod reports to the reconciler.
#[derive(Debug)]
pub(super) enum PodEvent {
    /// The readiness probe passes.
    Ready(Serving),
    /// The readiness probe fails, but the process is still running.
    Unready,
    /// The app listens on this port instead of `PORT`.
    Pinned(u16),
    /// The pod dozes, or with `None` has woken.
    Doze(Option<Arc<Doze>>),
    /// The pod stayed unready, and should be drained and replaced.
    Replace,
    /// The process or its sidecar is gone.
    Lost,
    /// The app has exited with 0 of its own accord, and the pod ends with it.
    Exited,
    /// A start failed in a way that users should see.
    Failed(Failure),
}

/// How a ready pod is reached. A worker has neither an address nor a sidecar.
#[derive(Clone, Debug)]
pub(super) struct Serving {
    /// The app's.
    pub(super) address: SocketAddr,
    pub(super) sidecar: Option<Arc<Callee>>,
    pub(super) start_took: Duration,
}

impl Serving {
    pub(super) fn of_worker(start_took: Duration) -> Serving {
        Serving { address: NO_ADDRESS, sidecar: None, start_took }
    }
}

/// An event and the pod that sent it.
#[derive(Debug)]
pub(super) struct Report {
    pub(super) revision: RevisionId,
    pub(super) pod: PodName,
    pub(super) event: PodEvent,
}

/// A failed start, with a message for users.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Failure {
    pub(super) kind: StartFailureKind,
    pub(super) text: String,
    /// The limit of the host that caused the failure, if one did.
    pub(super) limit: Option<HostLimit>,
}

impl Failure {
    pub(super) fn new(kind: StartFailureKind, text: String) -> Failure {
        Failure { kind, text, limit: None }
    }

    /// The failure to start `what`, such as a pod or its sidecar.
    fn to_start(what: &str, error: &io::Error) -> Failure {
        let limit = HostLimit::of(error);
        let cause = limit.map_or_else(|| error.to_string(), |limit| limit.text().to_owned());
        Failure { kind: StartFailureKind::StartFailed, text: format!("cannot start {what}: {cause}"), limit }
    }
}

pub(super) struct PodTask {
    pub(super) name: PodName,
    pub(super) app: Arc<App>,
    pub(super) shared: Arc<Shared>,
    pub(super) desired: watch::Receiver<Desired>,
    /// Cancelled once something waits for its place.
    pub(super) is_awaited: CancellationToken,
    /// Whether it is ordered to doze.
    pub(super) doze: watch::Receiver<bool>,
    pub(super) reports: mpsc::Sender<Report>,
    /// Consecutive failed processes, which determine the backoff.
    pub(super) failures: u32,
    /// Consecutive processes that were never ready, were ready only briefly, or accepted no connection.
    pub(super) failed_starts: u32,
    /// Closes the sidecar of the process that ended last.
    pub(super) previous_sidecar: Option<CancellationToken>,
    /// Ends the grace that its sidecar gives event streams.
    pub(super) hurry: CancellationToken,
}

/// This many consecutive crashes at startup are reported as a start failure. An app that was ready
/// for `READY_MIN` is able to start, so requests keep waiting for it.
const CRASHES_MAX: u32 = 3;
/// An app that exits before it has been ready for this long has crashed, even with the code 0.
pub(super) const READY_MIN: Duration = Duration::from_millis(500);

/// Why a process's run ends.
pub(super) enum RunEnd {
    /// The pod is no longer wanted.
    Stop,
    /// The process ended, or could not be started.
    Ended(End),
    /// The start timed out or the sidecar failed, so the process must be restarted.
    Failed(Failure),
    /// Another program has the port, so the process must be restarted on another.
    PortTaken(String),
}

/// A server that has passed its probes.
struct Started {
    took: Duration,
    passed: Passed,
    owner: Option<Owner>,
    sidecar: RunningSidecar,
}

impl PodTask {
    /// Runs until the pod is stopped and its processes are gone.
    pub(super) async fn run(mut self) {
        while !self.run_process().await {
            self.shared.registry.lock().started.remove(&self.name);
            let wait = self.shared.config.backoff.wait(self.failures);
            tokio::select! {
                () = drain::stop_requested(&mut self.desired) => break,
                () = sleep(wait) => {}
            }
        }
        info!(pod = %self.name, "pod stopped");
    }

    /// Its revision's settings as they are now. Those of scaling change without a new pod.
    pub(super) fn spec(&self) -> Arc<ServiceSpec> {
        let registry = self.shared.registry.lock();
        registry.apps.get(&self.app.revision).unwrap_or(&self.app).spec.clone()
    }

    /// Gives the next process the current settings. It keeps the pod's command.
    fn refresh_settings(&mut self) {
        let current = self.shared.registry.lock().apps.get(&self.app.revision).cloned();
        if let Some(current) = current.filter(|current| !Arc::ptr_eq(&current.spec, &self.app.spec)) {
            let app = Arc::make_mut(&mut self.app);
            app.spec = current.spec.clone();
            app.start_timeout = current.start_timeout;
            app.hosts.clone_from(&current.hosts);
        }
    }

    /// Whether this end is an app's own idle shutdown, after which only a request starts it again.
    fn may_rest(&self, end: &End) -> bool {
        let bounds = self.spec().bounds;
        let is_clean = matches!(end, End::Exited(Exit::Code(0)));
        is_clean && self.shared.config.rest_after_exit && !self.app.worker && bounds.min_scale == 0
    }

    /// Runs one process from start to exit. Returns true if the pod was stopped.
    async fn run_process(&mut self) -> bool {
        self.refresh_settings();
        let mut launched = match Launched::start(&self.shared, &self.name, &self.app, Input::OfApps).await {
            Ok(launched) => launched,
            Err(error) => {
                self.failed(Failure::to_start(&format!("pod {}", self.name), &error)).await;
                return false;
            }
        };
        let mut sidecar = None;
        let (run_end, ready_for) = match await_container::endpoint(self, &mut launched).await {
            Ok(Some(endpoint)) => self.serve(&mut launched, endpoint, &mut sidecar).await,
            Ok(None) => worker::run(self, &mut launched).await,
            Err(run_end) => (run_end, None),
        };
        if ready_for.is_some_and(|time| time >= self.shared.config.backoff.reset_after) {
            self.failures = 0;
        }
        let was_ready = ready_for.is_some_and(|time| time >= READY_MIN);
        match run_end {
            RunEnd::Stop => {
                drain::stop(self, &mut launched, sidecar).await;
                return true;
            }
            RunEnd::Ended(end) if was_ready && self.may_rest(&end) => {
                info!(pod = %self.name, "`{}` exited with code 0; the next request starts it again", launched.command);
                self.report(PodEvent::Exited).await;
                self.previous_sidecar = sidecar.map(drain::close_later);
                launched.process.stop(Duration::ZERO).await;
                launched.finish_output().await;
                return true;
            }
            RunEnd::Ended(end) => {
                self.report(PodEvent::Lost).await;
                self.previous_sidecar = sidecar.map(drain::close_later);
                self.crashed(launched, end, was_ready).await;
            }
            RunEnd::PortTaken(text) => {
                self.stop_process(&mut launched, None).await;
                launched.finish_output().await;
                let is_run = self.app.form == Form::Flags;
                let advice = if is_run { "; if the command has it started, set --app-port" } else { "" };
                self.count_failure(format!("`{}` cannot serve: {text}{advice}", launched.command), false).await;
            }
            RunEnd::Failed(failure) => {
                self.report(PodEvent::Lost).await;
                drop(sidecar);
                self.failed(failure).await;
                self.stop_process(&mut launched, None).await;
                launched.finish_output().await;
            }
        }
        false
    }

    pub(super) fn probing(&self) -> &Probing {
        &self.app.probing
    }

    /// Runs a server. Returns what ended it, and how long it was ready if it accepted a connection.
    async fn serve(
        &self,
        launched: &mut Launched,
        endpoint: Endpoint,
        sidecar: &mut Option<RunningSidecar>,
    ) -> (RunEnd, Option<Duration>) {
        let Started { took, passed, owner, sidecar: given } = match self.start_up(launched, endpoint).await {
            Ok(started) => started,
            Err(run_end) => return (run_end, None),
        };
        if passed.app.port() != endpoint.address.port() {
            self.report(PodEvent::Pinned(passed.app.port())).await;
        }
        let ready_since = Instant::now();
        let sidecar = sidecar.insert(given);
        let exec = launched.exec.clone();
        let watched = Watched { app: passed.app, sidecar: sidecar.callee.clone(), start_took: took, owner, exec };
        let run_end = self.while_ready(launched, sidecar, watched, &passed.check).await;
        (run_end, (!passed.was_never_accepted()).then(|| ready_since.elapsed()))
    }

    pub(super) async fn ready(&self, pid: Option<u32>, container: Located, serving: Serving) {
        let port = serving.sidecar.as_ref().map(|_| serving.address.port());
        info!(pod = %self.name, pid, port, took_ms = serving.start_took.as_millis() as u64, "pod ready");
        self.note(|history| history.became_ready(Instant::now()));
        let started = StartedPod { revision: self.app.revision.clone(), pid, container };
        self.shared.registry.lock().started.insert(self.name.clone(), started);
        self.report(PodEvent::Ready(serving)).await;
    }

    /// Waits concurrently for the probes to pass and for the sidecar to start.
    async fn start_up(&self, launched: &mut Launched, endpoint: Endpoint) -> Result<Started, RunEnd> {
        let app = endpoint.address;
        let since = launched.since;
        let exec = launched.exec.clone();
        let started = launched.process.started();
        let progress = Mutex::new(Progress::default());
        let probed = async {
            let pid = started.await;
            progress.lock().pid = pid;
            let passed = self.probe(endpoint, pid, &exec, &progress).await;
            // The user vouches for a fixed port, which a daemon may open for the command.
            let root = if self.app.fixed_port.is_none() { pid.or(endpoint.owner) } else { None };
            let mut owner = root.map(|pid| Owner::new(self.name.clone(), pid));
            if let Some(owner) = &mut owner {
                owner.check(passed.app).await.map_err(RunEnd::PortTaken)?;
            }
            if let Some(pid) = pid {
                exposure::confine(&self.name, pid, passed.app.port()).map_err(|problem| self.exposed(&problem))?;
            }
            progress.lock().passed = true;
            Ok((since.elapsed(), passed, owner))
        };
        let lease = launched.lease.clone();
        let exited = launched.process.exit_token();
        let sidecar = async |app, readiness| {
            let sidecar = self.request_sidecar(app, readiness, lease.clone(), exited.clone()).await;
            sidecar.map_err(|error| self.sidecar_failure(&error))
        };
        let readiness = self.app.readiness.for_hosts(&self.app.hosts).swap_remove(0);
        let mut desired = self.desired.clone();
        let both = async {
            let ((took, passed, owner), first) = tokio::try_join!(probed, sidecar(app, readiness.clone()))?;
            // An app on ::1 or on its container's port needs another sidecar, and so does one that wants another host.
            let is_as_expected = passed.app == app && passed.check == readiness;
            let sidecar = if is_as_expected { first } else { sidecar(passed.app, passed.check.clone()).await? };
            Ok(Started { took, passed, owner, sidecar })
        };
        tokio::select! {
            biased;
            end = launched.process.ended() => Err(RunEnd::Ended(end)),
            () = drain::stop_requested(&mut desired) => Err(RunEnd::Stop),
            outcome = timeout_at(launched.deadline, both) => outcome.unwrap_or_else(|_| {
                Err(RunEnd::Failed(progress.lock().timeout_failure(self, launched, app.port())))
            }),
            never = progress::show(self, app.port(), &progress) => never,
        }
    }

    /// Waits for the startup probe, and then for the readiness probe.
    async fn probe(&self, endpoint: Endpoint, pid: Option<u32>, exec: &Exec, progress: &Mutex<Progress>) -> Passed {
        let app = endpoint.address;
        let crowd = &self.shared.crowd;
        let hosts = &self.app.hosts;
        let forwarder = match pid {
            _ if !self.shared.config.wait_for_forwarders => Forwarder::None,
            _ if endpoint.is_published => Forwarder::Engine,
            Some(pid) => Forwarder::Possible(pid),
            None => Forwarder::None,
        };
        let missed = |miss| {
            // An app may listen long before it is ready. An error is reported then.
            if let Some(pid) = pid.filter(|_| miss != Miss::Refused) {
                let _ = exposure::confine(&self.name, pid, app.port());
            }
            progress.lock().miss = Some(miss);
        };
        let mut container_port = self.app.container_port.zip(pid).map(|(port, pid)| ContainerPort::new(port, pid));
        let mut readiness = Probe { app, check: &self.app.readiness, attempt: self.probing().attempt, exec };
        if let Some(Startup { check, attempt }) = &self.app.startup {
            let startup = Probe { check, attempt: *attempt, ..readiness };
            let mut passed = until_passed(startup, hosts, crowd, forwarder, container_port.take(), missed).await;
            if *readiness.check == Check::Tcp {
                passed.check = Check::Tcp;
                return passed;
            }
            readiness.app = passed.app;
            progress.lock().has_started = true;
        }
        until_passed(readiness, hosts, crowd, forwarder, container_port, missed).await
    }

    async fn request_sidecar(
        &self,
        upstream: SocketAddr,
        readiness: Check,
        lease: Option<Arc<TcpListener>>,
        exited: Option<CancellationToken>,
    ) -> io::Result<RunningSidecar> {
        let (reply, sidecar) = oneshot::channel();
        let request = SidecarRequest {
            pod: self.name.clone(),
            app: self.app.clone(),
            upstream,
            readiness,
            lease,
            exited,
            hurry: self.hurry.clone(),
            reply,
        };
        let gone = || io::Error::new(io::ErrorKind::BrokenPipe, "the sidecar launcher has stopped");
        self.shared.links.sidecars.send(request).await.map_err(|_| gone())?;
        sidecar.await.unwrap_or_else(|_| Err(gone()))
    }

    /// Reports the pod as ready, and watches its health until the run ends.
    async fn while_ready(
        &self,
        launched: &mut Launched,
        sidecar: &mut RunningSidecar,
        watched: Watched,
        readiness: &Check,
    ) -> RunEnd {
        let app = watched.app;
        let serving = watched.serving();
        self.previous_sidecar.iter().for_each(CancellationToken::cancel);
        let mark_ready = launched.process.on_ready();
        mark_ready();
        self.ready(launched.process.pid(), launched.container.clone(), serving.clone()).await;
        let mut desired = self.desired.clone();
        let unhealthy = launched.process.unhealthy_token();
        let is_hung = launched.is_hung.clone();
        let watching = async {
            health::watch(self, watched).await;
            unhealthy.iter().for_each(CancellationToken::cancel);
            is_hung.cancel();
            self.report(PodEvent::Replace).await;
            std::future::pending::<!>().await
        };
        let host = readiness.host().and_then(|host| host.to_str().ok()).map_or_else(|| app.to_string(), str::to_owned);
        let dozing = doze::follow(self, launched.cgroup.as_ref(), &launched.container, &host, &sidecar.callee);
        let exposed = exposure::watch(self, launched.process.pid(), app.port(), launched.process.published());
        let pausing = await_container::follow_pauses(self, launched.process.pauses(), serving);
        tokio::select! {
            biased;
            end = launched.process.ended() => RunEnd::Ended(end),
            () = drain::stop_requested(&mut desired) => RunEnd::Stop,
            _ = &mut sidecar.ended => RunEnd::Failed(Failure::new(StartFailureKind::StartFailed, format!("the sidecar of pod {} stopped unexpectedly", self.name))),
            never = watching => never,
            never = dozing => never,
            never = pausing => never,
            problem = exposed => self.exposed(&problem),
        }
    }

    async fn crashed(&mut self, mut launched: Launched, end: End, was_ready: bool) {
        let kind = StartFailureKind::StartFailed;
        let exit = match end {
            End::Failed(cause) => return self.failed(Failure::new(kind, launched.cannot_run(&cause))).await,
            End::AtLimit(limit) => {
                let text = launched.cannot_run(limit.text());
                return self.failed(Failure { kind, text, limit: Some(limit) }).await;
            }
            End::Exited(exit) => exit,
        };
        let ran = launched.since.elapsed();
        // Kill the descendants that outlived the main process before the next start.
        launched.process.stop(Duration::ZERO).await;
        launched.finish_output().await;
        if exit == Exit::Lost {
            // That is not the app's failure, so it does not add to the backoff.
            return;
        }
        self.note(|history| history.has_completed = was_ready && exit == Exit::Code(0));
        let command = &launched.command;
        let output_suffix = launched.output_suffix();
        let may_be_detached = exit == Exit::Code(0) && launched.process.is_run_command();
        let is_daemon = exit == Exit::Code(0) && launched.process.was_outlived();
        let exit = describe::exit(exit);
        let busy = self
            .app
            .container_port
            .filter(|port| !was_ready && listener((Ipv4Addr::LOCALHOST, *port).into()).is_some());
        let hint = busy.map(|port| format!("; in case it ignores $PORT: its containerPort {port} is in use"));
        let hint = hint.or(may_be_detached.then(|| "; if it has -d or --detach, leave that out".to_owned()));
        let hint = hint.or_else(|| (!was_ready && self.has_other_copy()).then(|| describe::second_copy(&self.app)));
        let hint = if is_daemon { Some(describe::BACKGROUND.to_owned()) } else { hint };
        let text = format!("`{command}` {exit} after {ran:.1?}{}{output_suffix}", hint.unwrap_or_default());
        if is_daemon {
            // Each attempt kills the daemon, which may then have to recover its data.
            self.failures = u32::MAX;
            self.failed_starts = self.failed_starts.saturating_add(1);
            return self.failed(Failure::new(kind, text)).await;
        }
        self.count_failure(text, was_ready).await;
    }

    /// Whether another pod of its service has become ready, and still runs.
    fn has_other_copy(&self) -> bool {
        let registry = self.shared.registry.lock();
        let others = registry.started.iter().filter(|(name, _)| **name != self.name);
        let mut apps = others.filter_map(|(_, started)| registry.apps.get(&started.revision));
        apps.any(|app| app.spec.service == self.app.spec.service)
    }

    /// Logs a failure that the next process may not have, and reports it once it has repeated.
    async fn count_failure(&mut self, text: String, was_ready: bool) {
        warn!(pod = %self.name, "{text}");
        self.note_crash(&text, was_ready);
        self.failures = self.failures.saturating_add(1);
        self.failed_starts = if was_ready { 0 } else { self.failed_starts.saturating_add(1) };
        if self.failed_starts >= CRASHES_MAX {
            let text = format!("{text} ({} times in a row)", self.failed_starts);
            self.report(PodEvent::Failed(Failure::new(StartFailureKind::StartFailed, text))).await;
        }
    }

    async fn failed(&mut self, failure: Failure) {
        match failure.limit {
            Some(limit) => limit.report(),
            None => warn!(pod = %self.name, "{}", failure.text),
        }
        self.note_crash(&failure.text, false);
        self.failures = self.failures.saturating_add(1);
        self.report(PodEvent::Failed(failure)).await;
    }

    /// A pod that fails beside another says nothing about the service's next start from zero.
    fn note_crash(&self, text: &str, was_ready: bool) {
        let is_failed_start = !was_ready && !self.has_other_copy();
        self.note(|history| {
            history.crashed(text, Instant::now());
            if is_failed_start {
                history.failed_start = Some(text.to_owned());
            }
        });
    }

    /// Stops the process, and tells the user if it had to be killed. That happens at the end of `patience`, or without
    /// it after the stop timeout.
    pub(super) async fn stop_process(&self, launched: &mut Launched, patience: Option<Patience<'_>>) {
        let began = Instant::now();
        let was_killed = launched.process.stop_or_wait(self.app.spec.stop_timeout, patience).await;
        self.note(|history| history.ignores_stop_signal = was_killed && !self.app.worker);
        if was_killed {
            let text = describe::kill(&self.app, &launched.command, began.elapsed());
            warn!(pod = %self.name, "{text}");
            self.note(|history| history.last_exit = Some((Instant::now(), text)));
        }
    }

    pub(super) fn note<T>(&self, change: impl FnOnce(&mut History) -> T) -> T {
        change(self.shared.registry.lock().histories.entry(self.app.revision.clone()).or_default())
    }

    fn exposed(&self, problem: &str) -> RunEnd {
        let command = describe::command_line(&self.app.command);
        RunEnd::Failed(Failure::new(StartFailureKind::StartFailed, format!("`{command}` {problem}")))
    }

    fn sidecar_failure(&self, error: &io::Error) -> RunEnd {
        RunEnd::Failed(Failure::to_start(&format!("the sidecar of pod {}", self.name), error))
    }

    pub(super) async fn report(&self, event: PodEvent) {
        // Sending fails only if the reconciler is gone, which stops all pods.
        let revision = self.app.revision.clone();
        let pod = Arc::clone(&self.name);
        let _ = self.reports.send(Report { revision, pod, event }).await;
    }
}
