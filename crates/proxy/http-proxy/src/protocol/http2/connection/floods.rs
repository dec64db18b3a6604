//! The limits on what a peer can make us do without making progress.

use super::super::STREAM_ERRORS_MAX;
use super::super::reason::Reason;

/// Reading pauses while this many bytes of control replies are unwritten.
const REPLIES_BYTES_MAX: usize = 64 * 1024;
/// Frames without progress allowed per read; more are a flood.
const IDLE_FRAMES_MAX: usize = 1000;
/// Streams per read that may be reset before they are accepted (rapid reset); more are a burst.
const RAPID_RESETS_MAX: usize = 100;
/// Heads and resets allowed beyond our final GOAWAY. A client cannot know of it while we are paused, so this covers the
/// calls that time out meanwhile.
const EXCLUDED_FRAMES_MAX: usize = 20_000;

#[derive(Default)]
pub(super) struct FloodLimits {
    /// Bytes of control replies queued since the outbox was last empty.
    replies_bytes: usize,
    stream_errors: usize,
    cancels: usize,
    idle_frames: usize,
    rapid_resets: usize,
    excluded_frames: usize,
}

impl FloodLimits {
    /// Restarts the limits that apply to one read.
    pub(super) fn begin_read(&mut self) {
        self.idle_frames = 0;
        self.rapid_resets = 0;
    }

    /// Counts a frame that makes no progress.
    pub(super) fn count_idle_frame(&mut self) -> Result<(), Reason> {
        count(&mut self.idle_frames, IDLE_FRAMES_MAX)
    }

    pub(super) fn count_rapid_reset(&mut self) {
        self.rapid_resets += 1;
    }

    /// True if this read had a burst of rapid resets.
    pub(super) fn has_reset_burst(&self) -> bool {
        self.rapid_resets > RAPID_RESETS_MAX
    }

    /// Counts a frame of a stream beyond our final GOAWAY.
    pub(super) fn count_excluded_frame(&mut self) -> Result<(), Reason> {
        count(&mut self.excluded_frames, EXCLUDED_FRAMES_MAX)
    }

    pub(super) fn count_stream_error(&mut self) -> Result<(), Reason> {
        count(&mut self.stream_errors, STREAM_ERRORS_MAX)
    }

    /// Offsets errors against successes, or a long-lived connection would reach the limit.
    pub(super) fn count_completed_stream(&mut self) {
        self.stream_errors = self.stream_errors.saturating_sub(1);
    }

    /// Counts a cancelled request, and returns the number so far.
    pub(super) fn count_cancel(&mut self) -> usize {
        self.cancels += 1;
        self.cancels
    }

    pub(super) fn count_reply(&mut self, bytes: usize) {
        self.replies_bytes += bytes;
    }

    /// No more replies can be unwritten than the outbox holds.
    pub(super) fn outbox_shrank_to(&mut self, bytes: usize) {
        self.replies_bytes = self.replies_bytes.min(bytes);
    }

    pub(super) fn replies_fit(&self) -> bool {
        self.replies_bytes <= REPLIES_BYTES_MAX
    }
}

fn count(counter: &mut usize, max: usize) -> Result<(), Reason> {
    *counter += 1;
    if *counter > max { Err(Reason::ENHANCE_YOUR_CALM) } else { Ok(()) }
}
