//! Selects direct or Service scraping, following `mesh-compatibility-mode`.

use super::ScrapeError;
use crate::discovery::mesh::MeshMode;

/// The scrape mode of one revision: direct, or through its Service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Way {
    mode: MeshMode,
    /// Whether the mesh passes requests through to a chosen pod (`enable-mesh-pod-addressability`).
    passthrough: bool,
    /// False once a round has succeeded only by falling back to the Service.
    addressable: bool,
}

impl Way {
    /// Starts by assuming that pods are addressable. `passthrough` is the setting `enable-mesh-pod-addressability`.
    pub fn new(mode: MeshMode, passthrough: bool) -> Way {
        Way { mode, passthrough, addressable: true }
    }

    /// Returns whether pods are still assumed to be reachable at their own addresses.
    pub fn pods_are_addressable(&self) -> bool {
        self.addressable
    }

    /// Returns whether pods are scraped directly.
    pub(crate) fn asks_pods(&self) -> bool {
        match self.mode {
            MeshMode::Auto => self.addressable || self.passthrough,
            MeshMode::Enabled => false,
            MeshMode::Disabled => true,
        }
    }

    /// Returns whether a round falls back to the Service after direct scraping has ended with `error`.
    pub(super) fn falls_back_after(&self, error: ScrapeError) -> bool {
        error == ScrapeError::DirectNotAvailable && self.mode == MeshMode::Auto && !self.passthrough
    }

    pub(super) fn mark_unaddressable(&mut self) {
        self.addressable = false;
    }
}
