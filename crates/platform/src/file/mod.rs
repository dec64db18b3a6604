//! The file platform: snapshots and routes come from one YAML file, and orders go into a second. A
//! supervisor of the user's writes the first and reads the second; docs/reference/file-platform.md
//! describes both.

mod history;
mod ingress;
mod orders;
mod read;
mod resolve;
mod schema;
mod watch;

pub use orders::{Ordered, orders, pruned_orders, read_orders};
pub use watch::Watch;

use crate::file::history::History;
use crate::file::ingress::Ingress;
use crate::file::read::Fault;
use crate::file::watch::{Eye, Mark};
use policy::moment::Moment;
use policy::world::Snapshot;
use routes::RouteConfig;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch as channel;
use tokio::task::JoinHandle;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// How often the file is looked at where the kernel may not tell of changes.
pub const LOOK_EVERY: Duration = Duration::from_millis(100);

/// The same where it tells of them: of the folder, not of those above it.
const LOOK_SELDOM: Duration = Duration::from_secs(10);

/// How often certificate files are read again.
const CERTIFICATES_EVERY: Duration = Duration::from_secs(1);
/// How long a file without its last line may stay as it is before that is
/// taken for a fault: it may be in the middle of being written.
const UNFINISHED_MAX: Duration = Duration::from_millis(300);

/// Where snapshots come from.
#[derive(Clone, Debug)]
pub struct Source {
    /// The file.
    pub path: PathBuf,
    /// The clock that moments are of.
    pub now: fn() -> Moment,
}

/// Snapshots of a file.
#[derive(Debug)]
pub struct Snapshots {
    /// What is. Empty, with version 0, until the file was good once; a bad file
    /// leaves the last good one.
    pub world: channel::Receiver<Arc<Snapshot>>,
    /// How the file is.
    pub health: channel::Receiver<Health>,
    /// Resolves after the shutdown.
    pub ended: JoinHandle<()>,
}

/// How the file is.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Health {
    /// What is wrong with it as it is now; `None` = nothing.
    pub fault: Option<Arc<str>>,
    /// Changes that were taken in.
    pub good: u64,
    /// Changes that were not.
    pub bad: u64,
}

/// Follows a file, on the current runtime, until `shutdown` is cancelled. A
/// file that is missing or bad at the start is waited for.
///
/// # Panics
/// Outside a tokio runtime with I/O and time.
pub fn snapshots(source: Source, shutdown: CancellationToken) -> Snapshots {
    snapshots_and_routes(source, shutdown.cancelled_owned()).0
}

/// [`snapshots`], and the file's routes for an activator, until `shutdown` resolves.
///
/// # Panics
/// Outside a tokio runtime with I/O and time.
pub fn snapshots_and_routes(
    source: Source,
    shutdown: impl Future<Output = ()> + Send + 'static,
) -> (Snapshots, channel::Receiver<Arc<RouteConfig>>) {
    let (routes, config) = channel::channel(Arc::default());
    let (publish, world) = channel::channel(Arc::new(Snapshot::default()));
    let (tell, health) = channel::channel(Health::default());
    let follower = Follower {
        source,
        history: History::default(),
        ingress: Ingress::default(),
        routes,
        publish,
        tell,
        last: None,
        reported: None,
    };
    let ended = tokio::spawn(async move {
        tokio::select! {
            () = follower.run() => {}
            () = shutdown => {}
        }
    });
    (Snapshots { world, health, ended }, config)
}

struct Follower {
    source: Source,
    history: History,
    ingress: Ingress,
    routes: channel::Sender<Arc<RouteConfig>>,
    publish: channel::Sender<Arc<Snapshot>>,
    tell: channel::Sender<Health>,
    /// What the file looked like when it was last read.
    last: Option<Look>,
    /// The look whose fault has been told.
    reported: Option<Option<Mark>>,
}

/// A reading, and when its file was first seen like that.
struct Look {
    mark: Option<Mark>,
    since: Instant,
    /// Read again at the next look, changed or not.
    again: bool,
}

impl Follower {
    async fn run(mut self) {
        let mut eye = Eye::on(&self.source.path);
        loop {
            self.look().await;
            let mut interval = LOOK_SELDOM;
            if self.ingress.has_certificates() {
                interval = CERTIFICATES_EVERY;
                self.publish_routes().await;
            }
            // What happened before a folder was watched was not told.
            let soon = eye.follow() || self.last.as_ref().is_none_or(|last| last.again);
            eye.hint(if soon || !eye.sees() { LOOK_EVERY } else { interval }).await;
        }
    }

    async fn look(&mut self) {
        let mark = Mark::of(&self.source.path);
        let since = match &self.last {
            Some(last) if last.mark == mark && !last.again => return,
            Some(last) if last.mark == mark => last.since,
            _ => Instant::now(),
        };
        let path = self.source.path.clone();
        // A disc may hang; that must not stop who else runs here.
        let Ok(read) = tokio::task::spawn_blocking(move || read::world(&path)).await else { return };
        // A clock's step is coarse: what was written just now may be written
        // to again without looking any different.
        let mut again = mark.as_ref().is_none_or(Mark::is_fresh) && mark.is_some();
        match read {
            _ if Mark::of(&self.source.path) != mark => again = true,
            Ok(world) => self.take_in(world).await,
            Err(Fault::Unfinished(_)) if since.elapsed() < UNFINISHED_MAX => again = true,
            Err(fault) => self.refuse(&mark, fault),
        }
        self.last = Some(Look { mark, since, again });
    }

    async fn publish_routes(&mut self) {
        let config = self.ingress.config(folder(&self.source.path)).await;
        if *config != **self.routes.borrow() {
            self.routes.send_replace(Arc::new(config.clone()));
        }
    }

    async fn take_in(&mut self, mut world: resolve::World) {
        // The autoscaler reads the same file, and has no use for routes or private keys.
        if !self.routes.is_closed() {
            self.ingress.update(std::mem::take(&mut world.ingress), &world.routes, std::mem::take(&mut world.rules));
            // Nothing is awaited between the two sends, so a reader on this thread sees both or neither.
            self.publish_routes().await;
        }
        let recovered = self.tell.borrow().fault.is_some();
        self.reported = None;
        let snapshot = self.history.snapshot(world, (self.source.now)());
        if snapshot.is_none() && !recovered {
            return;
        }
        let file = self.source.path.display();
        if let Some(snapshot) = snapshot {
            let pods: usize = snapshot.revisions.values().map(|view| view.pods.len()).sum();
            tracing::debug!(%file, version = snapshot.version, revisions = snapshot.revisions.len(), pods, "applied the snapshot file");
            self.publish.send_replace(snapshot);
        }
        if recovered {
            tracing::info!(%file, "the snapshot file is valid again");
        }
        self.tell.send_modify(|health| {
            health.fault = None;
            health.good += 1;
        });
    }

    fn refuse(&mut self, mark: &Option<Mark>, fault: Fault) {
        if self.reported.as_ref() == Some(mark) {
            return;
        }
        self.reported = Some(mark.clone());
        let fault = fault.to_string();
        let file = self.source.path.display();
        let kept = self.history.version();
        tracing::warn!(%file, fault, kept, "invalid snapshot file; keeping the last good one");
        self.tell.send_modify(|health| {
            health.fault = Some(fault.into());
            health.bad += 1;
        });
    }
}

/// The folder that a file is in.
fn folder(path: &Path) -> &Path {
    path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

#[cfg(test)]
mod tests;
