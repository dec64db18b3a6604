//! Reads the files and the containers again when they change, on SIGHUP, and for a command that deploys.

use super::defaults::Defaults;
use super::disk::{Disk, Unsaved};
use super::manifest::{Edit, Manifest};
use super::reader;
use super::service::Source;
use super::yaml::Blame;
use crate::compose::Described;
use crate::instance::deploy::Request;
use snapshot_file::Watch;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::signal::unix::Signal;
use tokio::sync::{mpsc, watch};
use tokio::time::sleep_until;

/// How long a closed file must stay unchanged, so that a save in several steps is read once.
const QUIET: Duration = Duration::from_millis(200);
/// How long a saved file waits for others that go on changing.
const QUIET_MAX: Duration = Duration::from_secs(1);
/// How long a file must stay unchanged, or missing, before it loses a service. A script may write it in several
/// parts, of which the first is often valid.
const REMOVAL_DELAY: Duration = Duration::from_secs(2);

/// What [`Files::follow`] has read, and why.
#[derive(Default)]
pub(super) struct Change {
    pub(super) edit: Edit,
    /// The files of which `edit` has an earlier version.
    pub(super) unsaved: BTreeMap<PathBuf, Unsaved>,
    /// False if it was read only for `requests`, and nothing has changed.
    pub(super) is_news: bool,
    pub(super) is_hangup: bool,
    pub(super) requests: Vec<Request>,
}

pub(super) struct Files {
    arguments: Vec<PathBuf>,
    containers: watch::Receiver<Described>,
    defaults: Defaults,
    disk: Disk,
    /// All that were ever named, because a refused edit leaves earlier ones in use.
    password_files: BTreeSet<PathBuf>,
}

/// The changes that count at once, because a user says that they are complete.
#[derive(Clone)]
pub(super) enum Vouched {
    All,
    /// Those of these services' files.
    Services(Vec<String>),
}

impl Files {
    pub(super) fn new(arguments: Vec<PathBuf>, containers: watch::Receiver<Described>, defaults: Defaults) -> Files {
        let disk = Disk::new(&arguments, Some(Watch::default()));
        Files { arguments, containers, defaults, disk, password_files: BTreeSet::new() }
    }

    /// `earlier` is the manifest in force.
    pub(super) async fn read(&mut self, earlier: Arc<Manifest>, vouched: Vouched) -> Change {
        let mut disk = std::mem::take(&mut self.disk);
        let defaults = self.defaults.clone();
        let containers = self.containers.borrow_and_update().clone();
        self.password_files.extend(earlier.password_files.iter().cloned());
        let password_files = self.password_files.clone();
        let read = tokio::task::spawn_blocking(move || {
            let read = |disk: &mut Disk| reader::read(&disk.inputs(), &containers, &defaults, &earlier, disk);
            disk.list();
            password_files.iter().for_each(|path| drop(disk.bytes(path)));
            let mut edit = read(&mut disk);
            if hold_unsaved(&mut disk, &edit.manifest, &earlier, &vouched) {
                edit = read(&mut disk);
            }
            let (is_news, unsaved) = disk.commit();
            (disk, Change { edit, unsaved, is_news, ..Change::default() })
        });
        match read.await {
            Ok((disk, change)) => {
                self.disk = disk;
                change
            }
            Err(error) => {
                self.disk = Disk::new(&self.arguments, Some(Watch::default()));
                let blame = Blame { errors: vec![error.to_string()], is_general: true, ..Blame::default() };
                Change { edit: Edit { blame: Some(blame), ..Edit::default() }, is_news: true, ..Change::default() }
            }
        }
    }

    /// Sends each new version to `changes`, and waits until `in_force` has the outcome.
    pub(super) async fn follow(
        mut self,
        mut in_force: watch::Receiver<Arc<Manifest>>,
        mut hangup: Signal,
        mut asked: mpsc::Receiver<Request>,
        changes: mpsc::Sender<Change>,
    ) {
        let mut first_touch = None;
        let mut due: Option<Instant> = None;
        loop {
            let mut is_hangup = false;
            let mut has_new_containers = false;
            let mut requests = Vec::new();
            tokio::select! {
                () = self.disk.watch().touched() => {
                    let now = Instant::now();
                    due = Some((now + QUIET).min(*first_touch.get_or_insert(now) + QUIET_MAX));
                    continue;
                }
                () = sleep_until(due.unwrap_or_else(Instant::now).into()), if due.is_some() => {}
                Ok(()) = self.containers.changed() => has_new_containers = true,
                Some(()) = hangup.recv() => is_hangup = true,
                1.. = asked.recv_many(&mut requests, usize::MAX) => {}
            }
            has_new_containers |= self.containers.has_changed().unwrap_or(false);
            let mut vouched = Vouched::Services(requests.iter().map(|request| request.service.clone()).collect());
            if is_hangup {
                self.disk.watch().doubt_writers();
                vouched = Vouched::All;
            }
            let earlier = in_force.borrow_and_update().clone();
            let change = self.read(earlier, vouched).await;
            first_touch = None;
            due = change.unsaved.values().filter_map(Unsaved::counts_from).min();
            let is_news = change.is_news || is_hangup || has_new_containers;
            if !is_news && requests.is_empty() {
                continue;
            }
            let sent = changes.send(Change { is_news, is_hangup, requests, ..change }).await;
            if sent.is_err() || in_force.changed().await.is_err() {
                return;
            }
        }
    }
}

/// Undoes the changes that may be incomplete, and returns whether there were any. `read` has all changes.
fn hold_unsaved(disk: &mut Disk, read: &Manifest, earlier: &Manifest, vouched: &Vouched) -> bool {
    let Vouched::Services(names) = vouched else { return false };
    let services = names.iter().flat_map(|name| [read.services.get(name), earlier.services.get(name)]).flatten();
    let vouched = BTreeSet::from_iter(services.flat_map(|service| &service.files));
    let lacking = earlier.services.iter().filter(|(name, _)| !read.services.contains_key(*name));
    let losing = BTreeSet::from_iter(lacking.map(|(_, service)| &service.source));
    let mut has_held = false;
    for path in disk.changed() {
        let quiet = if losing.contains(&Source::File(path.clone())) { REMOVAL_DELAY } else { QUIET };
        let why = match disk.watch().unchanged_since(&path) {
            _ if disk.is_open(&path) => Unsaved::Open,
            Some(since) if since.elapsed() < quiet && !vouched.contains(&path) => Unsaved::Recent(since + quiet),
            _ => continue,
        };
        disk.hold(&path, why);
        has_held = true;
    }
    has_held
}
