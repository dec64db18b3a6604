//! Rereads the snapshot file when it changes, and publishes its snapshots and routes.

use super::history::History;
use super::ingress::Ingress;
use super::read::{self, Fault};
use super::watch::{Eye, Mark};
use super::{Health, LOOK_EVERY, Source, folder, resolve};
use policy::internal::Snapshot;
use routes::RouteConfig;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch as channel;
use tokio::task::JoinHandle;
use tokio::time::Instant;

/// The same where it tells of them: of the folder, not of those above it.
pub(super) const LOOK_SELDOM: Duration = Duration::from_secs(10);

/// How often certificate files are read again.
const CERTIFICATES_EVERY: Duration = Duration::from_secs(1);
/// How long a file without its last line may stay as it is before that is
/// taken for a fault: it may be in the middle of being written.
const UNFINISHED_MAX: Duration = Duration::from_millis(300);

#[derive(Debug)]
pub struct Snapshots {
    /// Empty, with version 0, until the file is first valid. An invalid file leaves the last snapshot in place.
    pub world: channel::Receiver<Arc<Snapshot>>,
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
        warnings: Vec::new(),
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
    /// The warnings that have been logged.
    warnings: Vec<String>,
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
        if world.warnings != self.warnings {
            self.warnings = std::mem::take(&mut world.warnings);
            self.warnings.iter().for_each(|problem| tracing::warn!(problem, "adjusted a setting of the snapshot file"));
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
