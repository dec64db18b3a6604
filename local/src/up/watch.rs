//! Reads the files again when they change, and on SIGHUP.

use super::manifest::{self, Manifest};
use super::revision::Defaults;
use crate::instance::overview::Overview;
use platform::file::Watch;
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
    defaults: Defaults,
    watch: Watch,
}

impl Files {
    pub(super) fn new(paths: Vec<PathBuf>, defaults: Defaults) -> Files {
        Files { watch: Watch::on(paths.clone()), paths, defaults }
    }

    pub(super) async fn read(&mut self) -> Result<Manifest, Vec<String>> {
        let (paths, defaults) = (self.paths.clone(), self.defaults.clone());
        let read = tokio::task::spawn_blocking(move || manifest::read(&paths, &defaults)).await;
        let (manifest, other_files) = read.map_err(|error| vec![error.to_string()])?;
        self.watch.set(self.paths.iter().cloned().chain(other_files).collect());
        manifest
    }

    /// Sends each new version to `edits`. `overview` tells which services run.
    pub(super) async fn follow(
        mut self,
        overview: watch::Receiver<Overview>,
        mut hangup: Signal,
        edits: mpsc::Sender<Result<Manifest, Vec<String>>>,
    ) {
        let removes = |edit: &Result<Manifest, _>| {
            edit.as_ref()
                .is_ok_and(|new| overview.borrow().services.keys().any(|name| !new.services.contains_key(name)))
        };
        loop {
            let is_asked = tokio::select! {
                () = self.watch.touched() => false,
                Some(()) = hangup.recv() => true,
            };
            self.watch.settle().await;
            let mut edit = self.read().await;
            while !is_asked && removes(&edit) && timeout(REMOVAL_DELAY, self.watch.touched()).await.is_ok() {
                self.watch.settle().await;
                edit = self.read().await;
            }
            if edits.send(edit).await.is_err() {
                return;
            }
        }
    }
}
