//! Moves long bodies between sockets with splice(2).
//!
//! Any failure falls back to ordinary reads and writes, which report it. Each thread has one pipe
//! and empties it before yielding, so a slow client never holds it.

use super::buffers;
use super::limits::{BUFFER_BYTES, SPLICED_BYTES_MAX};
use bytes::BytesMut;
use rustix::pipe::{PipeFlags, SpliceFlags, fcntl_setpipe_size, pipe_with, splice};
use std::cell::Cell;
use std::io::{self, PipeReader, Read};
use std::os::fd::{AsFd, OwnedFd};

thread_local! {
    /// Always empty: what is left of one response must never reach another client.
    static PIPE: Cell<Option<Pipe>> = const { Cell::new(None) };
}

struct Pipe {
    reader: PipeReader,
    writer: OwnedFd,
}

impl Pipe {
    fn take() -> Option<Pipe> {
        PIPE.take().or_else(|| {
            let (reader, writer) = pipe_with(PipeFlags::NONBLOCK | PipeFlags::CLOEXEC).ok()?;
            // If this fails, each splice just moves less.
            let _ = fcntl_setpipe_size(&writer, SPLICED_BYTES_MAX);
            Some(Pipe { reader: reader.into(), writer })
        })
    }
}

/// Bytes in the pipe. Dropping them closes it.
pub struct Spliced {
    pipe: Pipe,
    bytes: usize,
}

impl Spliced {
    /// Takes up to `bytes_max` available bytes from a socket.
    pub(super) fn take(from: impl AsFd, bytes_max: u64) -> Option<Spliced> {
        let pipe = Pipe::take()?;
        let most = bytes_max.min(SPLICED_BYTES_MAX as u64) as usize;
        if let Ok(bytes @ 1..) = splice(from, None, &pipe.writer, None, most, SpliceFlags::NONBLOCK) {
            return Some(Spliced { pipe, bytes });
        }
        PIPE.set(Some(pipe));
        None
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Writes as much as the socket accepts now, and returns the rest in order.
    pub(super) fn give(self, to: impl AsFd) -> io::Result<[BytesMut; 2]> {
        const CLASS: usize = BUFFER_BYTES.len() - 1;
        const { assert!(SPLICED_BYTES_MAX <= 2 * BUFFER_BYTES[CLASS]) };
        let Spliced { mut pipe, mut bytes } = self;
        bytes -= splice(&pipe.reader, None, to, None, bytes, SpliceFlags::NONBLOCK).unwrap_or(0);
        let mut rest = [BytesMut::new(), BytesMut::new()];
        for buffer in rest.iter_mut().take(bytes.div_ceil(BUFFER_BYTES[CLASS])) {
            *buffer = buffers::take(CLASS);
            buffer.resize(bytes.min(BUFFER_BYTES[CLASS]), 0);
            pipe.reader.read_exact(buffer)?;
            bytes -= buffer.len();
        }
        PIPE.set(Some(pipe));
        Ok(rest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{Seek, Write};
    use std::net::Shutdown;
    use std::os::unix::net::UnixStream;

    /// A file that holds these bytes.
    fn source(bytes: &[u8]) -> std::fs::File {
        let memory = rustix::fs::memfd_create("source", rustix::fs::MemfdFlags::CLOEXEC).unwrap();
        let mut file = std::fs::File::from(memory);
        file.write_all(bytes).unwrap();
        file.rewind().unwrap();
        file
    }

    /// What a client with a small socket buffer received of a piece, and the returned rest.
    fn given(piece: Spliced, gone: bool) -> (Vec<u8>, Vec<u8>) {
        let (ours, mut client) = UnixStream::pair().unwrap();
        ours.set_nonblocking(true).unwrap();
        rustix::net::sockopt::set_socket_send_buffer_size(&ours, 4096).unwrap();
        if gone {
            client.shutdown(Shutdown::Both).unwrap();
        }
        let rest = piece.give(ours).unwrap();
        let mut got = Vec::new();
        client.read_to_end(&mut got).unwrap();
        (got, rest.concat())
    }

    #[test]
    fn the_unwritten_rest_comes_back_in_order() {
        let mut consume_input = fastrand::Rng::with_seed(1);
        let all: Vec<u8> = (0..2 * SPLICED_BYTES_MAX).map(|_| consume_input.u8(..)).collect();
        for most in [1, 5000, BUFFER_BYTES[2], BUFFER_BYTES[2] + 1, SPLICED_BYTES_MAX, usize::MAX] {
            for gone in [false, true] {
                let piece = Spliced::take(source(&all), most as u64).unwrap();
                let bytes = piece.bytes();
                assert!(bytes <= most.min(SPLICED_BYTES_MAX));
                let (got, rest) = given(piece, gone);
                assert_eq!(got.is_empty(), gone);
                assert!([got, rest].concat() == all[..bytes], "{most}, gone: {gone}");
            }
        }
    }

    #[test]
    fn nothing_of_a_piece_that_is_dropped_reaches_the_next_client() {
        drop(Spliced::take(source(b"secret"), 100).unwrap());
        assert!(Spliced::take(source(b""), 100).is_none());
        assert_eq!(given(Spliced::take(source(b"public"), 100).unwrap(), false).0, b"public");
    }
}
