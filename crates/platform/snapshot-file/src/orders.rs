//! The order file, which holds each revision's desired state. It is replaced atomically.

use crate::read;
use atomic_write_file::AtomicWriteFile;
use atomic_write_file::unix::OpenOptionsExt;
use model::revision::RevisionId;
use model::service::{Order, Path, Snapshot};
use serde::Deserialize;
use std::borrow::Cow;
use std::collections::{BTreeMap, HashMap};
use std::fmt::Write;
use std::io::Write as _;
use std::path::{Path as FilePath, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

const ORDERS_MAX: usize = 1024;
/// The most orders received in one batch.
const BATCH: usize = 256;

/// The delay before a failed write is retried.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// The pause after a write, as a multiple of its formatting time. This limits formatting to a fifth
/// of a core.
const PAUSE_FACTOR: u32 = 4;

/// One entry of the order file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ordered {
    pub revision: RevisionId,
    /// The desired pod count.
    pub wanted: u32,
    pub path: Path,
    pub reason: String,
}

/// Writes orders into a file until `shutdown` is cancelled and the queued ones are written. Senders
/// never wait for the disk. The file's earlier orders stay until there are newer ones, or until their
/// revision is missing from a valid snapshot.
pub fn write_orders<O: Into<Order> + Send + 'static>(
    path: PathBuf,
    snapshots: watch::Receiver<Arc<Snapshot>>,
    shutdown: CancellationToken,
) -> (mpsc::Sender<O>, JoinHandle<()>) {
    let (sender, receiver) = mpsc::channel(ORDERS_MAX);
    (sender, tokio::spawn(write_all(path, receiver, snapshots, shutdown)))
}

fn is_deleted(revision: &RevisionId, snapshot: &Snapshot) -> bool {
    snapshot.version > 0 && !snapshot.revisions.contains_key(revision)
}

async fn write_all(
    path: PathBuf,
    mut receiver: mpsc::Receiver<impl Into<Order>>,
    mut snapshots: watch::Receiver<Arc<Snapshot>>,
    shutdown: CancellationToken,
) {
    snapshots.mark_changed();
    let mut writer = OrderWriter::new(path);
    let mut writing = None;
    let mut batch = Vec::with_capacity(BATCH);
    loop {
        let count = tokio::select! {
            biased;
            done = ended(&mut writing) => {
                let Ok(done) = done else { return };
                writer.finish_write(done);
                continue;
            }
            Ok(()) = snapshots.changed() => {
                writer.prune(&snapshots.borrow_and_update());
                continue;
            }
            count = receiver.recv_many(&mut batch, BATCH) => count,
            () = writer.may_write() => {
                writing = writer.write();
                continue;
            }
            () = shutdown.cancelled() => 0,
        };
        if count == 0 {
            break;
        }
        writer.check_exists();
        // An order may have been queued before its revision was deleted.
        let snapshot = snapshots.borrow();
        let orders = batch.drain(..).map(Into::into);
        orders.filter(|order| !is_deleted(&order.revision, &snapshot)).for_each(|order| writer.record(order));
    }
    // Flush the remaining orders.
    if writing.is_some() {
        let Ok(done) = ended(&mut writing).await else { return };
        writer.finish_write(done);
    }
    if writer.is_dirty() {
        writing = writer.write();
        if let Ok(done) = ended(&mut writing).await {
            writer.finish_write(done);
        }
    }
}

/// Waits for the write in progress, or forever if there is none.
async fn ended(writing: &mut Option<JoinHandle<Written>>) -> Result<Written, tokio::task::JoinError> {
    let Some(task) = writing else { return std::future::pending().await };
    let done = task.await;
    *writing = None;
    done
}

/// The fields of an order that the file stores.
type Wanted = (u32, Path, Cow<'static, str>);

/// The file's contents: the latest order of each revision.
type Contents = BTreeMap<RevisionId, Wanted>;

struct Written {
    contents: Contents,
    failed: Option<std::io::Error>,
    /// The time spent formatting, without disk I/O.
    took: Duration,
}

/// Collects orders and writes them on a blocking thread.
struct OrderWriter {
    path: PathBuf,
    /// The last order of each revision.
    known: HashMap<RevisionId, Wanted>,
    /// Changes that are not in `contents` yet; `None` removes an order.
    changed: HashMap<RevisionId, Option<Wanted>>,
    /// Whether the file may differ from `contents`.
    differs: bool,
    /// `None` while a write is in progress.
    contents: Option<Contents>,
    /// The earliest time of the next write.
    not_before: Instant,
    failing: bool,
}

impl OrderWriter {
    fn new(path: PathBuf) -> OrderWriter {
        let earlier = read_orders(&path).unwrap_or_default();
        let earlier = earlier.into_iter().map(|of| (of.revision, (of.wanted, of.path, Cow::from(of.reason))));
        let contents: Contents = earlier.collect();
        let known = contents.iter().map(|(id, wanted)| (id.clone(), wanted.clone())).collect();
        let not_before = Instant::now();
        let contents = Some(contents);
        OrderWriter { path, known, changed: HashMap::new(), differs: false, contents, not_before, failing: false }
    }

    /// Schedules a rewrite if the file was deleted. Orders repeat, so this runs regularly.
    fn check_exists(&mut self) {
        self.differs |= self.contents.is_some() && !self.path.exists();
    }

    fn record(&mut self, order: Order) {
        let Order { revision, wanted, path, reason, .. } = order;
        match self.known.get_mut(&revision) {
            Some(known) if (known.0, known.1, &*known.2) == (wanted, path, reason) => return,
            Some(known) => *known = (wanted, path, reason.into()),
            None => _ = self.known.insert(revision.clone(), (wanted, path, reason.into())),
        }
        self.changed.insert(revision, Some((wanted, path, reason.into())));
    }

    fn prune(&mut self, snapshot: &Snapshot) {
        let deleted = self.known.extract_if(|revision, _| is_deleted(revision, snapshot));
        self.changed.extend(deleted.map(|(revision, _)| (revision, None)));
    }

    fn is_dirty(&self) -> bool {
        !self.changed.is_empty() || self.differs
    }

    /// Waits until there are changes, no write is in progress and the pause has passed.
    async fn may_write(&self) {
        if self.contents.is_none() || !self.is_dirty() {
            std::future::pending::<()>().await;
        }
        tokio::time::sleep_until(self.not_before.into()).await;
    }

    fn write(&mut self) -> Option<JoinHandle<Written>> {
        let mut contents = self.contents.take()?;
        let changed = std::mem::take(&mut self.changed);
        let path = self.path.clone();
        self.differs = false;
        Some(tokio::task::spawn_blocking(move || {
            let began = Instant::now();
            for (revision, wanted) in changed {
                match wanted {
                    Some(wanted) => contents.insert(revision, wanted),
                    None => contents.remove(&revision),
                };
            }
            let text = text(&contents);
            let took = began.elapsed();
            Written { failed: replace(&path, &text).err(), contents, took }
        }))
    }

    fn finish_write(&mut self, done: Written) {
        let file = self.path.display();
        match &done.failed {
            Some(error) if !self.failing => tracing::error!(%file, %error, "cannot write the order file; retrying"),
            None if self.failing => tracing::info!(%file, "the order file is writable again"),
            _ => {}
        }
        self.failing = done.failed.is_some();
        self.differs |= self.failing;
        self.not_before = Instant::now() + if self.failing { RETRY_DELAY } else { done.took * PAUSE_FACTOR };
        self.contents = Some(done.contents);
        // `check_exists` skips a write in progress, whose file may have been deleted since its rename.
        self.check_exists();
    }
}

fn text(contents: &Contents) -> String {
    let mut text = String::from("orders:");
    if contents.is_empty() {
        text.push_str(" []");
    }
    for (revision, (wanted, path, reason)) in contents {
        let path = match path {
            Path::Activator => "activator",
            Path::Direct => "direct",
        };
        // A string's `Debug` form is a valid YAML scalar for the names that a snapshot file allows,
        // and for our own reasons.
        let _ = write!(
            text,
            "\n- revision: {:?}\n  wanted: {wanted}\n  path: {path}\n  reason: {reason:?}",
            revision.to_string(),
        );
    }
    text.push_str("\n...\n");
    text
}

fn replace(path: &FilePath, content: &str) -> std::io::Result<()> {
    let mut file = AtomicWriteFile::options().preserve_owner(false).open(path)?;
    file.write_all(content.as_bytes())?;
    file.commit()
}

/// Reads an order file, as a supervisor does.
///
/// # Errors
/// If the file is unreadable or invalid.
pub fn read_orders(path: &FilePath) -> Result<Vec<Ordered>, String> {
    let text = read::text(path).map_err(|fault| fault.to_string())?;
    let file: File = read::parse(&text).map_err(|fault| fault.to_string())?;
    file.orders
        .into_iter()
        .map(|order| {
            let (namespace, name) =
                order.revision.split_once('/').ok_or_else(|| format!("`{}` is not namespace/name", order.revision))?;
            let path = match order.path {
                PathName::Activator => Path::Activator,
                PathName::Direct => Path::Direct,
            };
            Ok(Ordered { revision: RevisionId::new(namespace, name), wanted: order.wanted, path, reason: order.reason })
        })
        .collect()
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    orders: Vec<Line>,
}

#[derive(Deserialize)]
struct Line {
    revision: String,
    wanted: u32,
    path: PathName,
    reason: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
enum PathName {
    Activator,
    Direct,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_deleted_file_is_rewritten_whether_the_next_order_precedes_or_follows_the_end_of_a_write() {
        for order_first in [true, false] {
            let folder = tempfile::tempdir().unwrap();
            let path = folder.path().join("orders.yaml");
            let mut writer = OrderWriter::new(path.clone());
            let revision = RevisionId::new("default", "a");
            writer.record(Order {
                revision,
                wanted: 1,
                for_needs: 0,
                path: Path::Direct,
                reason: "",
                go_first: Vec::new(),
                doze: false,
                is_used: false,
                profile: Default::default(),
                silent_pod: None,
            });
            let written = writer.write().unwrap().await.unwrap();
            if order_first {
                std::fs::remove_file(&path).unwrap();
                writer.check_exists();
                writer.finish_write(written);
            } else {
                writer.finish_write(written);
                assert!(!writer.is_dirty());
                std::fs::remove_file(&path).unwrap();
                writer.check_exists();
            }
            assert!(writer.is_dirty(), "order first: {order_first}");
        }
    }
}
