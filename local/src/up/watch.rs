//! Reads the files and the containers again when they change, and on SIGHUP.

use super::access::Access;
use super::defaults::Defaults;
use super::manifest::{self, Edit};
use super::yaml::Blame;
use crate::compose::Described;
use snapshot_file::Watch;
use status::Overview;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;
use tokio::signal::unix::Signal;
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;

/// How long the files must stay unchanged before a service is removed. The first half of a file
/// that is still being written is often valid.
const REMOVAL_DELAY: Duration = Duration::from_secs(2);

pub(super) struct Files {
    paths: Vec<PathBuf>,
    containers: watch::Receiver<Described>,
    defaults: Defaults,
    watch: Watch,
    /// All that were ever named, because a refused edit leaves earlier ones in use.
    password_files: BTreeSet<PathBuf>,
    /// What the last valid version publishes.
    published: Access,
    /// No version has been free of errors yet. Later, a file with a syntax error is refused as a whole.
    salvages: bool,
}

impl Files {
    pub(super) fn new(paths: Vec<PathBuf>, containers: watch::Receiver<Described>, defaults: Defaults) -> Files {
        let watch = Watch::on(paths.clone());
        Files {
            watch,
            paths,
            containers,
            defaults,
            password_files: BTreeSet::new(),
            published: Access::default(),
            salvages: true,
        }
    }

    pub(super) async fn read(&mut self) -> Edit {
        let paths = self.paths.clone();
        let defaults = self.defaults.clone();
        let salvages = self.salvages;
        let containers = self.containers.borrow_and_update().clone();
        let read = tokio::task::spawn_blocking(move || manifest::read(&paths, &containers, &defaults, salvages)).await;
        let (edit, depends) = match read {
            Ok(read) => read,
            Err(error) => {
                let blame = Blame { errors: vec![error.to_string()], is_general: true, ..Blame::default() };
                return Edit { blame: Some(blame), ..Edit::default() };
            }
        };
        self.password_files.extend(depends.passwords);
        self.watch.set(self.paths.iter().chain(&self.password_files).cloned().chain(depends.others).collect());
        self.salvages &= edit.blame.is_some();
        if edit.blame.is_none() || self.published.services.is_empty() {
            self.published = edit.reading.access.clone();
        }
        edit
    }

    /// True if the edit removes a running service, or is refused but would unpublish one that it lacks.
    fn removes(&self, edit: &Edit, overview: &watch::Receiver<Overview>) -> bool {
        let lacks_service = overview.borrow().services.keys().any(|name| !edit.manifest.services.contains_key(name));
        match &edit.blame {
            None => lacks_service,
            Some(blame) => lacks_service && !blame.is_general || self.published.loses_service(&edit.reading),
        }
    }

    /// Sends each new version to `edits`. `overview` tells which services run.
    pub(super) async fn follow(
        mut self,
        overview: watch::Receiver<Overview>,
        mut hangup: Signal,
        edits: mpsc::Sender<Edit>,
    ) {
        loop {
            let is_asked = tokio::select! {
                () = self.watch.touched() => false,
                // A change of the containers has settled already.
                Ok(()) = self.containers.changed() => true,
                Some(()) = hangup.recv() => true,
            };
            self.watch.settle().await;
            let mut edit = self.read().await;
            while !is_asked
                && self.removes(&edit, &overview)
                && timeout(REMOVAL_DELAY, self.watch.touched()).await.is_ok()
            {
                self.watch.settle().await;
                edit = self.read().await;
            }
            if edits.send(edit).await.is_err() {
                return;
            }
        }
    }
}
