//! Rereads the snapshot file when it changes, and publishes its snapshots and routes.

use crate::history::History;
use crate::ingress::Ingress;
use crate::read::{self, Fault};
use crate::watch::{DirWatcher, FileVersion};
use crate::{Health, LOOK_EVERY, Source, folder, resolve};
use model::service::Snapshot;
use routes::config::RouteConfig;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch as channel;
use tokio::task::JoinHandle;
use tokio::time::Instant;

/// The polling interval where the kernel reports changes, which excludes those of parent directories.
pub(super) const SLOW_POLL: Duration = Duration::from_secs(10);

/// How often certificate and htpasswd files are read again.
const FILES_EVERY: Duration = Duration::from_secs(1);
/// How long a file may lack its last line before that is an error; a write may be in progress.
const UNFINISHED_MAX: Duration = Duration::from_millis(300);

#[derive(Debug)]
pub struct Snapshots {
    /// Empty, with version 0, until the file is first valid. An invalid file leaves the last snapshot in place.
    pub latest: channel::Receiver<Arc<Snapshot>>,
    pub health: channel::Receiver<Health>,
    /// Resolves after the shutdown.
    pub ended: JoinHandle<()>,
}

/// Follows a file until `shutdown` resolves, and waits for one that is missing or invalid at first.
/// Routes and certificates are read only while their receiver exists.
pub fn follow(
    source: Source,
    shutdown: impl Future<Output = ()> + Send + 'static,
) -> (Snapshots, channel::Receiver<Arc<RouteConfig>>) {
    let (routes, config) = channel::channel(Arc::default());
    let (publish, snapshots) = channel::channel(Arc::new(Snapshot::default()));
    let (health, health_receiver) = channel::channel(Health::default());
    let follower = Follower {
        source,
        history: History::default(),
        ingress: Ingress::default(),
        routes,
        publish,
        health,
        last: None,
        reported: None,
        warnings: Vec::new(),
    };
    let ended = tokio::spawn(async move {
        tokio::select! {
            () = follower.run() => {}
            () = shutdown => {}
        }
    });
    (Snapshots { latest: snapshots, health: health_receiver, ended }, config)
}

struct Follower {
    source: Source,
    history: History,
    ingress: Ingress,
    routes: channel::Sender<Arc<RouteConfig>>,
    publish: channel::Sender<Arc<Snapshot>>,
    health: channel::Sender<Health>,
    /// The last read of the file.
    last: Option<LastRead>,
    /// The file version whose error was logged.
    reported: Option<Option<FileVersion>>,
    /// The warnings that have been logged.
    warnings: Vec<String>,
}

/// The file version that was read, and when it was first seen.
struct LastRead {
    version: Option<FileVersion>,
    since: Instant,
    /// Reread at the next poll even if the version is unchanged.
    again: bool,
}

impl Follower {
    async fn run(mut self) {
        let mut watcher = DirWatcher::for_file(&self.source.path);
        loop {
            self.poll().await;
            let mut interval = SLOW_POLL;
            if self.ingress.has_files() {
                interval = FILES_EVERY;
                self.publish_routes().await;
            }
            // Changes from before a directory was watched produce no event.
            let soon = watcher.refresh() || self.last.as_ref().is_none_or(|last| last.again);
            watcher.wait(if soon || !watcher.is_reliable() { LOOK_EVERY } else { interval }).await;
        }
    }

    async fn poll(&mut self) {
        let version = FileVersion::of(&self.source.path);
        let since = match &self.last {
            Some(last) if last.version == version && !last.again => return,
            Some(last) if last.version == version => last.since,
            _ => Instant::now(),
        };
        let path = self.source.path.clone();
        // A stalled disk must not block the runtime.
        let Ok(read) = tokio::task::spawn_blocking(move || read::content(&path)).await else { return };
        // Timestamps are coarse, so a file that was just written may change without a new version.
        let mut again = version.as_ref().is_none_or(FileVersion::is_fresh) && version.is_some();
        match read {
            _ if FileVersion::of(&self.source.path) != version => again = true,
            Ok(content) => self.apply(content).await,
            Err(Fault::Unfinished(_)) if since.elapsed() < UNFINISHED_MAX => again = true,
            Err(fault) => self.reject(&version, fault).await,
        }
        self.last = Some(LastRead { version, since, again });
    }

    async fn publish_routes(&mut self) {
        let config = self.ingress.config(folder(&self.source.path)).await;
        if *config != **self.routes.borrow() {
            self.routes.send_replace(Arc::new(config.clone()));
        }
    }

    async fn apply(&mut self, mut content: resolve::Content) {
        // The autoscaler reads the same file, but does not need routes or private keys.
        if !self.routes.is_closed() {
            self.ingress.update(
                std::mem::take(&mut content.ingress),
                &content.routes,
                std::mem::take(&mut content.rules),
            );
            // Nothing is awaited between the two sends, so a reader on this thread sees both or neither.
            self.publish_routes().await;
        }
        if content.warnings != self.warnings {
            self.warnings = std::mem::take(&mut content.warnings);
            self.warnings.iter().for_each(|problem| tracing::warn!(problem, "adjusted a setting of the snapshot file"));
        }
        let recovered = self.health.borrow().fault.is_some();
        self.reported = None;
        let snapshot = self.history.snapshot(content, (self.source.now)());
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
        self.health.send_modify(|health| {
            health.fault = None;
            health.good += 1;
        });
    }

    /// A mistake elsewhere in the file must not keep a route open that the same edit restricts.
    async fn restrict_routes(&mut self) {
        if self.routes.is_closed() {
            return;
        }
        let path = self.source.path.clone();
        if let Ok(Ok(section)) = tokio::task::spawn_blocking(move || read::ingress(&read::text(&path)?)).await {
            self.ingress.restrict(&section);
            self.publish_routes().await;
        }
    }

    async fn reject(&mut self, version: &Option<FileVersion>, fault: Fault) {
        if self.reported.as_ref() == Some(version) {
            return;
        }
        self.reported = Some(version.clone());
        self.restrict_routes().await;
        let fault = fault.to_string();
        let file = self.source.path.display();
        let kept = self.history.version();
        if kept == 0 {
            tracing::warn!(%file, fault, "invalid snapshot file; there are no revisions until it is valid");
        } else {
            tracing::warn!(%file, fault, kept, "invalid snapshot file; keeping the last good one");
        }
        self.health.send_modify(|health| {
            health.fault = Some(fault.into());
            health.bad += 1;
        });
    }
}
