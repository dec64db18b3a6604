//! Every limit of the codec, in one place.

use std::time::Duration;

/// Headers per message. A request with more gets 431; such a response is invalid.
pub const FIELDS_MAX: usize = 1024;
/// Bytes of a response's head. (A request's: [`super::Settings::head_bytes_max`].)
pub(crate) const ANSWER_HEAD_BYTES_MAX: usize = 1 << 20;
/// Bytes that wait for a client, in either HTTP version, beyond which interim responses (1xx) are dropped.
pub(crate) const INTERIM_BYTES_MAX: usize = 64 << 10;

/// Bytes of a chunk size line, extensions included. Knative has the same limit.
pub(crate) const CHUNK_LINE_BYTES_MAX: usize = 4096;
/// Hex digits of a chunk's size: as many as 64 bits need.
pub(crate) const CHUNK_DIGITS_MAX: usize = 16;
/// Bytes of all trailers of a body.
pub(crate) const TRAILER_BYTES_MAX: usize = 16 * 1024;
/// Trailer fields of a body.
pub(crate) const TRAILERS_MAX: usize = 64;

/// Size classes of read buffers. A read that fills its buffer moves to the next class. The largest
/// stays below glibc's mmap threshold, above which page faults cost more than the saved system
/// calls.
pub(crate) const BUFFER_BYTES: [usize; 3] = [16 << 10, 64 << 10, 120 << 10];
/// Free buffers that a thread keeps, of each class.
pub(crate) const BUFFERS_KEPT: [usize; 3] = [128, 32, 16];
/// Small buffers that a thread tracks while a body frame still shares them.
pub(crate) const BUFFERS_LENT: usize = 16;

/// The least remaining body worth splicing. Below it, copying is cheaper than the extra calls.
pub(crate) const SPLICED_BYTES_MIN: u64 = 32 << 10;
/// The longest body that two reads and one write pass on, and that is never spliced.
pub(crate) const GATHERED_BYTES_MAX: u64 = (BUFFER_BYTES[0] + BUFFER_BYTES[1]) as u64;
/// Bytes that are spliced at a time: as many as are read before a write.
pub(crate) const SPLICED_BYTES_MAX: usize = 2 * BUFFER_BYTES[2];

/// Bytes read ahead of the handler, to notice a disconnect after a pipelined request.
pub(crate) const READ_AHEAD_BYTES_MAX: usize = 16 << 10;
/// The same while the request is held, and the smallest read then.
pub(super) const HELD_READ_BYTES: usize = 512;
/// Available body bytes gathered into one write.
pub(crate) const QUEUED_BYTES_MAX: usize = 64 << 10;

/// How often to check on a client that may have disconnected.
pub(crate) const GONE_STEP: Duration = Duration::from_millis(25);
/// An early response announces a close if more of the request body is unread.
pub(crate) const DRAIN_BYTES_MAX: u64 = 256 << 10;
/// How long the rest of a body is read and discarded if no close was announced.
pub(crate) const DRAIN_TIME_MAX: Duration = LINGER_TIME_MAX;
/// The longest lingering close, in either HTTP version. Closing at once could reset the connection
/// before the client has read our response.
pub(crate) const LINGER_TIME_MAX: Duration = Duration::from_secs(30);
/// A lingering close stops expecting input after this much silence.
pub(crate) const LINGER_QUIET_MAX: Duration = Duration::from_secs(5);
/// In a drain, how much longer than an idle connection one with an unfinished head or handshake stays open.
pub(crate) const UNFINISHED_TIME_MAX: Duration = Duration::from_millis(500);
