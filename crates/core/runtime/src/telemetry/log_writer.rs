//! Log output that never blocks the caller.
//!
//! Lines collect in a bounded buffer that a thread writes out. A line that does
//! not fit, or that the target refuses, is dropped and counted. (`tracing-appender`
//! bounds lines instead of bytes and does not count failed writes.)

use super::prometheus;
use parking_lot::{Condvar, Mutex};
use rustix::event::{PollFd, PollFlags, poll};
use rustix::io::Errno;
use rustix::pipe::PIPE_BUF;
use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};

/// Bytes that may wait for one target, besides as many being written.
const BUFFER_MAX: usize = 1 << 20;
/// After a write, lines collect for this long or up to this size. Waking the
/// thread for each line would cost more than proxying the request.
const BATCH_TIME: Duration = Duration::from_millis(10);
const BATCH_BYTES: usize = 64 << 10;
/// How long stalled targets may delay the exit.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

static WRITERS: Mutex<Vec<LogWriter>> = Mutex::new(Vec::new());

/// The process's standard output.
pub fn stdout() -> &'static LogWriter {
    static STDOUT: LazyLock<LogWriter> = LazyLock::new(|| LogWriter::new(io::stdout()));
    &STDOUT
}

/// The process's standard error.
pub fn stderr() -> &'static LogWriter {
    static STDERR: LazyLock<LogWriter> = LazyLock::new(|| LogWriter::new(io::stderr()));
    &STDERR
}

/// Lines that all writers have dropped so far.
pub fn dropped() -> u64 {
    WRITERS.lock().iter().map(LogWriter::dropped).sum()
}

/// [`dropped`] in the Prometheus text format.
pub fn exposition() -> String {
    let name = "zeroscale_log_lines_dropped_total";
    let mut page = String::new();
    prometheus::header(&mut page, name, "Log lines that could not be written.", "counter");
    prometheus::sample(&mut page, name, "", dropped());
    page
}

/// Waits up to a second for the buffered lines of all writers.
pub fn flush() {
    let deadline = Instant::now() + FLUSH_TIMEOUT;
    let writers = WRITERS.lock().clone();
    for writer in writers {
        writer.wait_until_written(deadline);
    }
}

/// Held by `main`; calls [`flush`] when dropped.
#[must_use]
pub struct FlushGuard(());

impl FlushGuard {
    /// Also sends panic messages to [`stderr`], because the default hook blocks
    /// on a full pipe.
    pub fn install() -> FlushGuard {
        std::panic::set_hook(Box::new(|panic| {
            stderr().push(format!("{panic}\n{}\n", std::backtrace::Backtrace::capture()).as_bytes());
        }));
        FlushGuard(())
    }
}

impl Drop for FlushGuard {
    fn drop(&mut self) {
        flush();
    }
}

/// One target. Clones share it, and it lives as long as the process.
#[derive(Clone)]
pub struct LogWriter(Arc<Shared>);

#[derive(Default)]
struct Shared {
    state: Mutex<State>,
    /// The thread takes it.
    target: Mutex<Option<Box<dyn AsFd + Send>>>,
    pushed: Condvar,
    written: Condvar,
    dropped: AtomicU64,
}

#[derive(Default)]
struct State {
    buffer: Vec<u8>,
    has_thread: bool,
    writing: bool,
    /// The thread is waiting for a batch to fill.
    batching: bool,
}

impl LogWriter {
    /// Starts the thread that writes to `target`.
    pub fn new(target: impl AsFd + Send + 'static) -> LogWriter {
        let writer = LogWriter(Arc::default());
        *writer.0.target.lock() = Some(Box::new(target));
        writer.start(&mut writer.0.state.lock());
        WRITERS.lock().push(writer.clone());
        writer
    }

    /// At the host's limit on processes it fails, and the next line tries again.
    #[cold]
    fn start(&self, state: &mut State) {
        let shared = self.0.clone();
        let run = move || {
            let Some(target) = shared.target.lock().take() else { return };
            shared.run(target.as_fd());
        };
        state.has_thread = std::thread::Builder::new().name("log".to_owned()).spawn(run).is_ok();
    }

    /// Buffers whole lines, or drops them if the buffer is full.
    pub fn push(&self, lines: &[u8]) {
        let mut state = self.0.state.lock();
        if !state.has_thread {
            self.start(&mut state);
        }
        if state.buffer.len() + lines.len() > BUFFER_MAX {
            return self.0.count_dropped(lines);
        }
        state.buffer.extend_from_slice(lines);
        let wake = !state.batching || state.buffer.len() >= BATCH_BYTES;
        drop(state);
        if wake {
            self.0.pushed.notify_one();
        }
    }

    /// Lines that this writer has dropped so far.
    pub(crate) fn dropped(&self) -> u64 {
        self.0.dropped.load(Ordering::Relaxed)
    }

    /// Blocks until the buffer is empty. Returns false if `deadline` came first.
    pub fn wait_until_written(&self, deadline: Instant) -> bool {
        let busy = |state: &mut State| state.writing || !state.buffer.is_empty();
        let mut state = self.0.state.lock();
        // A program that never got the thread must still be able to say why it exits.
        if !state.has_thread
            && let Some(target) = &*self.0.target.lock()
        {
            write_lines(target.as_fd(), &std::mem::take(&mut state.buffer));
        }
        !self.0.written.wait_while_until(&mut state, busy, deadline).timed_out()
    }
}

impl io::Write for &LogWriter {
    fn write(&mut self, lines: &[u8]) -> io::Result<usize> {
        self.push(lines);
        Ok(lines.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Shared {
    fn run(&self, target: BorrowedFd<'_>) {
        let mut batch = Vec::new();
        let mut reported = 0;
        loop {
            let mut state = self.state.lock();
            state.writing = false;
            self.written.notify_all();
            if !batch.is_empty() {
                batch.clear();
                state.batching = true;
                self.pushed.wait_while_for(&mut state, |state| state.buffer.len() < BATCH_BYTES, BATCH_TIME);
                state.batching = false;
            }
            self.pushed.wait_while(&mut state, |state| state.buffer.is_empty());
            std::mem::swap(&mut state.buffer, &mut batch);
            state.writing = true;
            drop(state);
            // A failure is not final: a full disk may have room for the next batch.
            let unwritten = write_lines(target, &batch);
            self.count_dropped(unwritten);
            let dropped = self.dropped.load(Ordering::Relaxed);
            if unwritten.is_empty() && dropped > reported {
                tracing::warn!(lines = dropped - reported, "log lines were dropped: the output was blocked or full");
                reported = dropped;
            }
        }
    }

    fn count_dropped(&self, lines: &[u8]) {
        let count = lines.split_inclusive(|byte| *byte == b'\n').count();
        self.dropped.fetch_add(count as u64, Ordering::Relaxed);
    }
}

/// Returns what could not be written.
fn write_lines<'a>(target: BorrowedFd<'_>, mut lines: &'a [u8]) -> &'a [u8] {
    while !lines.is_empty() {
        // Writes up to PIPE_BUF are atomic, so lines stay whole under `2>&1`.
        let last_newline = memchr::memrchr(b'\n', &lines[..lines.len().min(PIPE_BUF)]);
        match rustix::io::write(target, last_newline.map_or(lines, |end| &lines[..=end])) {
            Ok(count @ 1..) => lines = &lines[count..],
            Err(Errno::INTR) => {}
            // Another process that shares the descriptor made it non-blocking.
            Err(Errno::AGAIN) => _ = poll(&mut [PollFd::new(&target, PollFlags::OUT)], None),
            Ok(0) | Err(_) => break,
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{BufRead, BufReader};

    fn patiently() -> Instant {
        Instant::now() + Duration::from_secs(60)
    }

    #[test]
    fn each_line_for_a_stalled_pipe_is_written_in_order_or_counted() {
        for nonblocking in [false, true] {
            let (reader, pipe) = io::pipe().unwrap();
            rustix::io::ioctl_fionbio(&pipe, nonblocking).unwrap();
            let writer = LogWriter::new(pipe);
            (0..5000).for_each(|number| writer.push(format!("{number:0999}\n").as_bytes()));
            assert!(writer.dropped() > 0 && !writer.wait_until_written(Instant::now()));
            let lines = BufReader::new(&reader).lines().take(5000 - writer.dropped() as usize);
            let numbers: Vec<u32> = lines.map(|line| line.unwrap().parse().unwrap()).collect();
            assert!(numbers.is_sorted_by(|a, b| a < b));
            assert!(writer.wait_until_written(patiently()));
        }
    }

    #[test]
    fn lines_for_a_closed_pipe_or_a_full_disk_are_counted() {
        let closed = LogWriter::new(io::pipe().unwrap().1);
        let full = LogWriter::new(std::fs::File::create("/dev/full").unwrap());
        for writer in [closed, full] {
            writer.push(b"a\nb\n");
            writer.push(b"c\n");
            assert!(writer.wait_until_written(patiently()));
            assert_eq!(writer.dropped(), 3);
        }
    }
}
