//! Selects direct or Service scraping, following `mesh-compatibility-mode`.

use super::ScrapeError;
use crate::mesh::MeshMode;

/// The scrape mode of one revision: direct, or through its Service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Way {
    mode: MeshMode,
    passthrough: bool,
    addressable: bool,
}

impl Way {
    /// Assumes that pods are addressable. `passthrough` is `enable-mesh-pod-addressability`.
    pub fn new(mode: MeshMode, passthrough: bool) -> Way {
        Way { mode, passthrough, addressable: true }
    }

    /// True while pods are taken to be addressable.
    pub fn pods_are_addressable(&self) -> bool {
        self.addressable
    }

    /// Whether pods are scraped directly.
    pub fn asks_pods(&self) -> bool {
        match self.mode {
            MeshMode::Auto => self.addressable || self.passthrough,
            MeshMode::Enabled => false,
            MeshMode::Disabled => true,
        }
    }

    /// Whether this error makes the round fall back to the Service.
    pub(super) fn falls_back(&self, error: Option<&ScrapeError>) -> bool {
        let hidden = error == Some(&ScrapeError::DirectNotAvailable);
        hidden && self.mode == MeshMode::Auto && !self.passthrough
    }

    pub(super) fn mark_unaddressable(&mut self) {
        self.addressable = false;
    }
}
