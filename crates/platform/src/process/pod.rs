//! The task that starts a pod, restarts it after a crash, and stops it. It reports each change
//! to the reconciler.

use super::Shared;
use super::config::{App, Probing, Seat, SidecarRequest};
use super::drain::{self, Wish};
use super::guard::{End, Exit};
use super::inspect::Tree;
use super::launch::Launched;
use super::readiness::{Miss, Passed, Probe};
use super::revision::NOWHERE;
use super::{health, words};
use parking_lot::Mutex;
use policy::revision::RevisionId;
use policy::world::{PodName, TroubleKind};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, sleep, timeout};
use tracing::{info, warn};

/// What a pod tells the reconciler.
#[derive(Debug)]
pub(super) enum Note {
    /// Its readiness probe passes, again or for the first time since its
    /// process was started; the sidecar listens there.
    Ready { address: SocketAddr, start_took: Duration },
    /// Its readiness probe fails, its process runs on.
    Unready,
    /// It stayed unready: it should drain and stop, and another take its place.
    Replace,
    /// Its process is gone, and its sidecar is of no use.
    Lost,
    /// It could not be started, and that is worth telling.
    Failed(Failure),
}

/// A note and its sender.
#[derive(Debug)]
pub(super) struct Told {
    pub(super) revision: RevisionId,
    pub(super) pod: PodName,
    pub(super) note: Note,
}

/// A failed start, in words for people.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Failure {
    pub(super) kind: TroubleKind,
    pub(super) text: String,
}

/// The task of one pod.
pub(super) struct PodTask {
    pub(super) name: PodName,
    pub(super) app: Arc<App>,
    pub(super) shared: Arc<Shared>,
    pub(super) wish: watch::Receiver<Wish>,
    pub(super) notes: mpsc::Sender<Told>,
    /// Processes in a row that failed, ready for a while or not: the next one
    /// waits the longer for it.
    pub(super) failures: u32,
    /// Those in a row that were not ready, only for a moment, or accepted no connection.
    pub(super) failed_starts: u32,
}

/// So many crashes in a row at the start are trouble worth telling. An app that
/// was ready for longer than a moment can be started: requests wait for it.
const CRASHES: u32 = 3;
const MOMENT: Duration = Duration::from_millis(500);

/// Why a process does not run on.
enum Cut {
    /// The pod is not wanted any more.
    Stop,
    /// The process ended, or could not be started.
    Ended(End),
    /// Neither, and it is no use: to be stopped and started again.
    Useless(Failure),
}

impl PodTask {
    /// Runs until the pod is stopped and nothing is left of it.
    pub(super) async fn run(mut self) {
        while !self.one_process().await {
            self.shared.registry.lock().pids.remove(&self.name);
            let wait = self.shared.config.backoff.wait(self.failures);
            tokio::select! {
                () = drain::wished(&mut self.wish) => break,
                () = sleep(wait) => {}
            }
        }
        info!(pod = %self.name, "pod stopped");
    }

    /// From the start of a process to its end; true when the pod was stopped.
    async fn one_process(&mut self) -> bool {
        let mut launched = match Launched::start(&self.shared, &self.name, &self.app).await {
            Ok(launched) => launched,
            Err(error) => {
                let text = format!("cannot start pod {}: {error}", self.name);
                self.failed(Failure { kind: TroubleKind::StartFailed, text }).await;
                return false;
            }
        };
        let mut seat = None;
        let (cut, ready_for) = match launched.port.as_ref().map(|port| port.address()) {
            Some(app) => self.serve(&mut launched, app, &mut seat).await,
            None => self.work(&mut launched).await,
        };
        if ready_for.is_some_and(|time| time >= self.shared.config.backoff.reset_after) {
            self.failures = 0;
        }
        let was_ready = ready_for.is_some_and(|time| time >= MOMENT);
        match cut {
            Cut::Stop => {
                drain::stop(self, &mut launched, seat).await;
                return true;
            }
            Cut::Ended(end) => {
                self.note(Note::Lost).await;
                drop(seat);
                self.crashed(launched, end, was_ready).await;
            }
            Cut::Useless(failure) => {
                self.note(Note::Lost).await;
                drop(seat);
                self.failed(failure).await;
                launched.process.stop(self.app.spec.stop_timeout).await;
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
        app: SocketAddr,
        seat: &mut Option<Seat>,
    ) -> (Cut, Option<Duration>) {
        let (start_took, passed, given) = match self.start_up(launched, app).await {
            Ok(started) => started,
            Err(cut) => return (cut, None),
        };
        let ready_since = Instant::now();
        let cut = self.while_ready(launched, passed.app, seat.insert(given), start_took).await;
        (cut, (!passed.was_never_accepted()).then(|| ready_since.elapsed()))
    }

    /// Like [`PodTask::serve`], for a worker.
    async fn work(&self, launched: &mut Launched) -> (Cut, Option<Duration>) {
        let (mut wish, started, since) = (self.wish.clone(), launched.process.started(), launched.since);
        let ready = async {
            let pid = started.await;
            // After repeated crashes it must survive a moment, or each attempt would hide the failure.
            if self.failed_starts > 0 {
                sleep(MOMENT).await;
            }
            if pid.is_some() {
                self.ready(pid, None, NOWHERE, since.elapsed()).await;
            }
            std::future::pending::<std::convert::Infallible>().await
        };
        let cut = tokio::select! {
            biased;
            end = launched.process.ended() => Cut::Ended(end),
            () = drain::wished(&mut wish) => Cut::Stop,
            never = ready => match never {},
        };
        (cut, Some(since.elapsed()))
    }

    async fn ready(&self, pid: Option<u32>, port: Option<u16>, address: SocketAddr, start_took: Duration) {
        info!(pod = %self.name, pid, port, took_ms = start_took.as_secs_f64() * 1e3, "pod ready");
        let entry = pid.map(|pid| (self.name.clone(), (self.app.revision.clone(), pid)));
        self.shared.registry.lock().pids.extend(entry);
        self.note(Note::Ready { address, start_took }).await;
    }

    /// Until the readiness probe has passed and the sidecar is there; both are
    /// waited for at once.
    async fn start_up(&self, launched: &mut Launched, app: SocketAddr) -> Result<(Duration, Passed, Seat), Cut> {
        let since = launched.since;
        let progress = Mutex::new(Progress::default());
        let (readiness, headers) = (&self.app.readiness, &self.app.probe_headers);
        let probe = Probe { app, readiness, headers, attempt: self.probing().attempt };
        let started = launched.process.started();
        let passed = async {
            let missed = |miss| progress.lock().miss = Some(miss);
            let pid = if self.shared.config.wait_for_forwarders { started.await } else { None };
            let passed = probe.until_passed(&self.shared.crowd, pid, missed).await;
            let took = since.elapsed();
            progress.lock().passed = true;
            Ok((took, passed))
        };
        let mut wish = self.wish.clone();
        let both = async {
            let ((took, passed), seat) = tokio::try_join!(passed, self.ask_for_seat(app))?;
            // An app on ::1 needs a sidecar that connects there.
            let seat = if passed.app == app { seat } else { self.ask_for_seat(passed.app).await? };
            io::Result::Ok((took, passed, seat))
        };
        tokio::select! {
            biased;
            end = launched.process.ended() => Err(Cut::Ended(end)),
            () = drain::wished(&mut wish) => Err(Cut::Stop),
            outcome = timeout(self.app.start_timeout, both) => match outcome {
                Ok(Ok(both)) => Ok(both),
                Ok(Err(error)) => Err(Cut::Useless(self.without_seat(&error))),
                Err(_) => Err(Cut::Useless(self.too_slow(launched, app.port(), &progress.lock()))),
            },
        }
    }

    async fn ask_for_seat(&self, app: SocketAddr) -> io::Result<Seat> {
        let (reply, seat) = oneshot::channel();
        let request = SidecarRequest { pod: self.name.clone(), app: self.app.clone(), upstream: app, reply };
        let gone = || io::Error::new(io::ErrorKind::BrokenPipe, "the sidecar launcher has stopped");
        self.shared.links.sidecars.send(request).await.map_err(|_| gone())?;
        seat.await.unwrap_or_else(|_| Err(gone()))
    }

    /// Tells that the pod is ready, and watches its health until something ends it.
    async fn while_ready(
        &self,
        launched: &mut Launched,
        app: SocketAddr,
        seat: &mut Seat,
        start_took: Duration,
    ) -> Cut {
        self.ready(launched.process.pid(), Some(app.port()), seat.address, start_took).await;
        let mut wish = self.wish.clone();
        let asking = async {
            health::watch(self, app, seat.address, start_took).await;
            self.note(Note::Replace).await;
            std::future::pending::<std::convert::Infallible>().await
        };
        tokio::select! {
            biased;
            end = launched.process.ended() => Cut::Ended(end),
            () = drain::wished(&mut wish) => Cut::Stop,
            _ = &mut seat.ended => Cut::Useless(Failure {
                kind: TroubleKind::StartFailed,
                text: format!("the sidecar of pod {} stopped unexpectedly", self.name),
            }),
            never = asking => match never {},
        }
    }

    async fn crashed(&mut self, mut launched: Launched, end: End, was_ready: bool) {
        let kind = TroubleKind::StartFailed;
        let exit = match end {
            End::Failed(text) => {
                return self.failed(Failure { kind, text: text.to_string() }).await;
            }
            End::Exited(exit) => exit,
        };
        let ran = launched.since.elapsed();
        // Whatever outlived its first process is killed before the next start.
        launched.process.stop(Duration::ZERO).await;
        if exit == Exit::Lost {
            // Not the app's doing: started again at once, and not held against it.
            return;
        }
        launched.finish_output().await;
        let (command, last_words) = (&launched.command, launched.last_words());
        let exit = words::exit(exit);
        let text = format!("`{command}` {exit} after {ran:.1?}{last_words}");
        warn!(pod = %self.name, "{text}");
        self.failures = self.failures.saturating_add(1);
        self.failed_starts = if was_ready { 0 } else { self.failed_starts.saturating_add(1) };
        if self.failed_starts >= CRASHES {
            let text = format!("{text} ({} times in a row)", self.failed_starts);
            self.note(Note::Failed(Failure { kind, text })).await;
        }
    }

    async fn failed(&mut self, failure: Failure) {
        warn!(pod = %self.name, "{}", failure.text);
        self.failures = self.failures.saturating_add(1);
        self.note(Note::Failed(failure)).await;
    }

    fn without_seat(&self, error: &io::Error) -> Failure {
        let text = format!("cannot start the sidecar of pod {}: {error}", self.name);
        Failure { kind: TroubleKind::StartFailed, text }
    }

    fn too_slow(&self, launched: &Launched, port: u16, progress: &Progress) -> Failure {
        let limit = self.app.start_timeout;
        let command = &launched.command;
        let text = match (progress.passed, &self.app.readiness, progress.miss) {
            (true, ..) => format!("the sidecar of pod {} did not start within {limit:?}", self.name),
            (_, _, None) => format!("`{command}` did not respond on port {port} within {limit:?}"),
            (_, super::Readiness::Tcp, Some(miss)) => {
                format!("`{command}` did not open port {port} within {limit:?}: {miss}")
            }
            (_, super::Readiness::Http(path), Some(miss)) => {
                format!("`{command}` did not pass GET {path} on port {port} within {limit:?}: {miss}")
            }
        };
        let refused = !progress.passed && progress.miss == Some(Miss::Refused);
        let hint = refused.then(|| words::port_hint(port, &Tree::of(launched.process.pid()).listeners()));
        let text = text + &hint.unwrap_or_default() + &launched.last_words();
        Failure { kind: TroubleKind::StartTimeout, text }
    }

    pub(super) async fn note(&self, note: Note) {
        // Refused only when the reconciler is gone, and with it all pods.
        let (revision, pod) = (self.app.revision.clone(), Arc::clone(&self.name));
        let _ = self.notes.send(Told { revision, pod, note }).await;
    }
}

/// How far a start has come, for the text should it take too long.
#[derive(Debug, Default)]
struct Progress {
    passed: bool,
    miss: Option<Miss>,
}
