//! Tells an app's connection from that of the user's other programs.

use crate::inspect;
use parking_lot::Mutex;
use std::time::{Duration, Instant};

/// A search reads the descriptors of all pods, so searches get at most one part in this many of the time ...
const TIME_PARTS: u32 = 10;
/// ... over a period of this length.
const PERIOD: Duration = Duration::from_secs(2);

/// The programs that connect to us.
#[derive(Debug, Default)]
pub struct Callers {
    /// When the searches so far will have been paid for.
    paid_at: Mutex<Option<Instant>>,
}

impl Callers {
    /// True if a pod's process has the socket with this inode, or if there is no time to find out. Blocks.
    pub fn may_be_app(&self, inode: u32) -> bool {
        let began = Instant::now();
        if self.paid_at.lock().is_some_and(|paid_at| paid_at > began + PERIOD) {
            return true;
        }
        let is_app = inspect::a_descendant_has_socket(inode);
        let mut paid_at = self.paid_at.lock();
        *paid_at = Some(paid_at.unwrap_or(began).max(began) + began.elapsed() * TIME_PARTS);
        is_app
    }
}
