//! Keeps new handshakes from a listener that is about to close.
//!
//! Closing a listener resets the handshakes in progress, whose clients have already begun to send their requests. A
//! client whose SYN is dropped has sent nothing. It repeats the SYN, is refused, and can safely go elsewhere.

use socket2::{SockFilter, SockRef};
use std::net::TcpListener;

/// A classic BPF program over the TCP header: drops a segment that has SYN without ACK.
const DROP_SYN: [SockFilter; 5] = {
    const LOAD_BYTE: u16 = 0x30;
    const AND: u16 = 0x54;
    const SKIP_UNLESS_EQUAL: u16 = 0x15;
    const KEEP_BYTES: u16 = 0x06;
    const FLAGS_OFFSET: u32 = 13;
    const SYN: u32 = 0x02;
    const ACK: u32 = 0x10;
    [
        SockFilter::new(LOAD_BYTE, 0, 0, FLAGS_OFFSET),
        SockFilter::new(AND, 0, 0, SYN | ACK),
        SockFilter::new(SKIP_UNLESS_EQUAL, 0, 1, SYN),
        SockFilter::new(KEEP_BYTES, 0, 0, 0),
        SockFilter::new(KEEP_BYTES, 0, 0, u32::MAX),
    ]
};

/// Drops SYNs while it lives.
pub(crate) struct SynFilter<'l>(&'l TcpListener);

impl SynFilter<'_> {
    /// `None` where the kernel or a sandbox allows no socket filter.
    pub(crate) fn attach(listener: &TcpListener) -> Option<SynFilter<'_>> {
        let attached = SockRef::from(listener).attach_filter(&DROP_SYN);
        attached.inspect_err(|error| tracing::debug!(%error, "a closing listener cannot drop SYNs")).ok()?;
        Some(SynFilter(listener))
    }
}

impl Drop for SynFilter<'_> {
    fn drop(&mut self) {
        remove(self.0);
    }
}

/// Removes the filter. A listener that another process keeps open retains it if we are killed.
pub(crate) fn remove(listener: &TcpListener) {
    let _ = SockRef::from(listener).detach_filter();
}
