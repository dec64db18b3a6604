//! Forwards the apps' output to a sink, line by line, with limits on length and rate.
//!
//! An app that exceeds the rate is slowed briefly. Of its excess lines, the newest wait in a backlog, and the others
//! are dropped and counted. It is never blocked indefinitely, and memory is bounded.

mod backlog;
mod last_words;
mod lines;

use backlog::Backlog;
pub(super) use last_words::LastWords;
use lines::{Lines, TokenBucket, without_styling};
use model::revision::RevisionId;
use model::service::PodName;
use parking_lot::Mutex;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::AsyncReadExt;
use tokio::net::unix::pipe;
use tokio::time::{Instant, sleep, sleep_until};
use tokio_util::sync::CancellationToken;

/// Receives the apps' output lines.
pub type Sink = Arc<dyn Fn(Line<'_>) + Send + Sync>;

/// Which stream of an app a line came from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stream {
    Stdout,
    Stderr,
    /// The platform's own notice about dropped lines.
    Note,
}

#[derive(Clone, Copy, Debug)]
pub struct Line<'a> {
    pub pod: &'a PodName,
    pub revision: &'a RevisionId,
    pub stream: Stream,
    /// The text without its line ending. Invalid UTF-8 is replaced, colour codes are removed, and other control
    /// characters are escaped.
    pub text: &'a str,
}

/// The sink and limits for the apps' output. Limits apply to each stream of each process.
#[derive(Clone)]
pub struct Output {
    /// Longer lines are truncated to this many bytes (default 8 KiB).
    pub line_limit: usize,
    /// Mean rate beyond which lines are dropped and counted, in bytes per
    /// second (default 1 MiB).
    pub rate: u32,
    /// The burst allowed above the rate, in bytes (default 1 MiB).
    pub burst: u32,
    /// Receives the lines; the log by default. It runs on the runtime and must not block.
    pub sink: Sink,
}

impl Default for Output {
    fn default() -> Output {
        Output { line_limit: 8 << 10, rate: 1 << 20, burst: 1 << 20, sink: Arc::new(log) }
    }
}

impl fmt::Debug for Output {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Output")
            .field("line_limit", &self.line_limit)
            .field("rate", &self.rate)
            .field("burst", &self.burst)
            .finish_non_exhaustive()
    }
}

fn log(line: Line<'_>) {
    let pod = line.pod;
    let text = line.text;
    match line.stream {
        Stream::Stdout => tracing::info!(target: "app", %pod, stream = "stdout", "{text}"),
        Stream::Stderr => tracing::info!(target: "app", %pod, stream = "stderr", "{text}"),
        Stream::Note => tracing::warn!(target: "app", %pod, "{text}"),
    }
}

/// One stream of one process, and where its lines go.
pub(super) struct Pump {
    pub(super) pod: PodName,
    pub(super) revision: RevisionId,
    pub(super) stream: Stream,
    pub(super) output: Output,
    pub(super) last_words: Arc<Mutex<LastWords>>,
}

/// Bytes per read: the capacity of a pipe.
const READ: usize = 64 << 10;
/// The pause after each read while an app exceeds its rate. It caps the app at about 13 MB/s, which
/// bounds our CPU use.
const SLOWED: Duration = Duration::from_millis(5);
/// How often the backlog of an app that has gone quiet is looked at.
const CATCH_UP_EVERY: Duration = Duration::from_millis(50);
/// Enough reads for the 1 MiB to which an app may have enlarged its pipe.
const LAST_READS_MAX: usize = 16;
/// Dropped lines are reported at most this often.
const REPORT_EVERY: Duration = Duration::from_secs(1);
/// A progress bar's state becomes a line at most this often.
const PROGRESS_EVERY: Duration = Duration::from_secs(1);

impl Pump {
    /// Reads until the last writer has closed the stream. After `finish`, it takes only what is in the pipe already.
    pub(super) async fn run(self, mut from: pipe::Receiver, finish: CancellationToken) {
        let mut buffer = Vec::with_capacity(READ);
        let mut lines = Lines::new(self.output.line_limit);
        let mut backlog = Backlog::default();
        let mut bucket = TokenBucket::new(self.output.rate, self.output.burst, Instant::now());
        let mut reported = Instant::now();
        let mut progress_due = Instant::now();
        loop {
            buffer.clear();
            tokio::select! {
                biased;
                () = finish.cancelled() => break,
                () = sleep_until(progress_due), if lines.has_progress() => {
                    lines.flush(|line| backlog.push(line));
                    progress_due = Instant::now() + PROGRESS_EVERY;
                }
                read = from.read_buf(&mut buffer) => if !read.is_ok_and(|count| count > 0) {
                    break;
                },
                () = sleep(CATCH_UP_EVERY), if backlog.has_lines() || backlog.has_dropped() => {}
            }
            let now = Instant::now();
            lines.feed(&buffer, |line| backlog.push(line));
            bucket.refill(now);
            backlog.pass_while(|line| bucket.allows(line.len()), |line| self.pass(line));
            backlog.trim();
            if backlog.has_dropped() && now.duration_since(reported) >= REPORT_EVERY {
                reported = now;
                self.report(&mut backlog);
            }
            if backlog.has_lines() {
                sleep(SLOWED).await;
            }
        }
        for _ in 0..LAST_READS_MAX {
            buffer.clear();
            if !from.try_read_buf(&mut buffer).is_ok_and(|count| count > 0) {
                break;
            }
            lines.feed(&buffer, |line| backlog.push(line));
        }
        lines.flush(|line| backlog.push(line));
        backlog.trim();
        self.report(&mut backlog);
        // The end passes whatever the rate, because it says why the app has exited.
        backlog.pass_while(|_| true, |line| self.pass(line));
    }

    fn pass(&self, line: &[u8]) {
        let text = input::printable(&without_styling(&String::from_utf8_lossy(line)));
        self.last_words.lock().add(&text);
        self.emit(self.stream, &text);
    }

    fn report(&self, backlog: &mut Backlog) {
        let dropped = backlog.take_dropped();
        if dropped > 0 {
            let rate = self.output.rate;
            self.emit(
                Stream::Note,
                &format!("{dropped} lines dropped: the app wrote more than {rate} bytes per second"),
            );
        }
    }

    fn emit(&self, stream: Stream, text: &str) {
        (self.output.sink)(Line { pod: &self.pod, revision: &self.revision, stream, text });
    }
}
