//! Probes a starting app until it passes, and sets the intervals between the attempts.

use crate::config::Check;
use crate::container::command::delegates_its_port;
use crate::inspect::Tree;
use crate::owner::ContainerPort;
use crate::probe::{Miss, Probe};
use http::HeaderValue;
use runtime::alarm::Alarm;
use rustix::io::Errno;
use rustix::net::{self, RecvFlags};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};

/// The least time between two runs of a probe's command, each of which starts a process.
pub(super) const EXEC_INTERVAL: Duration = Duration::from_millis(100);

/// The first successful probe of a starting app.
pub(super) struct Passed {
    pub(super) app: SocketAddr,
    /// The form of the check that has passed.
    pub(super) check: Check,
    /// The connection of a TCP probe, closed for writing.
    connection: Option<TcpStream>,
}

impl Passed {
    /// Whether an app that has exited never accepted the probe's connection, and
    /// so served nobody: the kernel resets what is left in a closed listener's queue.
    pub(super) fn was_never_accepted(&self) -> bool {
        self.connection.as_ref().is_some_and(|stream| peek(stream) == Err(Errno::CONNRESET))
    }
}

/// What may accept a TCP probe's connection while the app does not listen yet.
#[derive(Clone, Copy)]
pub(super) enum Forwarder {
    None,
    /// The command with this PID may be a port forwarder, or have started one.
    Possible(u32),
    /// A container engine publishes the port.
    Engine,
}

/// Probes the address, `::1` and the container's port until an attempt passes; `missed` gets each failure. See
/// [`Check::for_hosts`] for `hosts`.
pub(super) async fn until_passed(
    probe: Probe<'_>,
    hosts: &[HeaderValue],
    crowd: &Crowd,
    forwarder: Forwarder,
    mut container_port: Option<ContainerPort>,
    missed: impl Fn(Miss),
) -> Passed {
    let began = Instant::now();
    let _member = crowd.join();
    // The interval adds to every cold start, and tokio's timers resolve only milliseconds.
    let alarm = Alarm::new();
    let mut open_since = None;
    let forms = probe.check.for_hosts(hosts);
    let probe = Probe { check: &forms[0], ..probe };
    loop {
        let (mut app, mut outcome) = probe.on_either_loopback().await;
        if matches!(outcome, Err(Miss::Refused))
            && let Some(opened) = container_port.as_mut().and_then(ContainerPort::opened)
        {
            app = opened;
            outcome = Probe { app, ..probe }.once().await;
        }
        if let Ok(Some(stream)) = &mut outcome {
            let open_for = open_since.map(|since: Instant| since.elapsed());
            match reaches_app(stream, forwarder, open_for, probe.attempt, &alarm).await {
                Ok(()) => _ = stream.shutdown().await,
                Err(miss) => outcome = Err(miss),
            }
        }
        let miss = match outcome {
            Ok(connection) => return Passed { app, check: probe.check.clone(), connection },
            Err(miss) => miss,
        };
        // An app refuses a host that it does not know with a status such as 400, 403 or 421.
        if let Miss::Status(400..500) = miss {
            for check in &forms[1..] {
                if let Ok(connection) = (Probe { app, check, ..probe }).once().await {
                    return Passed { app, check: check.clone(), connection };
                }
            }
        }
        let mut wait = step(began.elapsed(), crowd.size());
        if miss != Miss::Refused {
            let least = if matches!(probe.check, Check::Exec(_)) { EXEC_INTERVAL } else { Duration::ZERO };
            wait = wait
                .max(least)
                .max(policy::sidecar::probe::backoff(open_since.get_or_insert_with(Instant::now).elapsed()));
        }
        missed(miss);
        alarm.after(wait).await;
    }
}

/// Checks that the app is behind an open connection. `open_for` is the time since one first failed that check.
async fn reaches_app(
    stream: &mut TcpStream,
    forwarder: Forwarder,
    open_for: Option<Duration>,
    attempt: Duration,
    alarm: &Alarm,
) -> Result<(), Miss> {
    match forwarder {
        Forwarder::None => return Ok(()),
        Forwarder::Engine => {}
        Forwarder::Possible(pid) => {
            let tree = Tree::of(Some(pid));
            let has_socket = tree.has_tcp_socket();
            if has_socket || !delegates_its_port(&tree) {
                let is_likely = open_for.is_some() || !has_socket;
                return stays_open(stream, pid, tree, is_likely, alarm).await.then_some(()).ok_or(Miss::Closed);
            }
        }
    }
    // Docker's proxy holds a connection for 3 s if the container's network is not up yet, so early attempts are short.
    let limit = (open_for.unwrap_or_default() / 2).max(RESPONSE_WAIT_MIN).min(attempt);
    timeout(limit, responds(stream)).await.unwrap_or(Err(Miss::Silent))
}

/// The shortest wait for a response through a published port.
const RESPONSE_WAIT_MIN: Duration = Duration::from_millis(200);
/// It asks for no resource, so it changes nothing in the app.
const OPTIONS: &[u8] =
    b"OPTIONS * HTTP/1.1\r\nHost: localhost\r\nUser-Agent: zeroscale-probe\r\nConnection: close\r\n\r\n";

/// Any response passes: an error shows the app too, and so do the settings of one that speaks only HTTP/2.
async fn responds(stream: &mut TcpStream) -> Result<(), Miss> {
    stream.write_all(OPTIONS).await.map_err(|_| Miss::Closed)?;
    // It takes a usual response whole, because closing with unread data would reset the app's connection.
    match stream.read(&mut vec![0; 16 << 10]).await {
        Ok(1..) => Ok(()),
        _ => Err(Miss::Closed),
    }
}

/// How long a connection to a likely port forwarder must stay open.
const FORWARDER_WAIT: Duration = Duration::from_millis(100);
/// The same for an app whose threads keep running.
const BUSY_WAIT: Duration = Duration::from_millis(20);

/// Distinguishes a server, which waits for a request, from a port forwarder with nothing
/// behind it, which closes the connection.
///
/// A fixed wait would lengthen every cold start. Once all of the app's threads
/// sleep, it has done what it will do with the connection. That shortcut does not
/// hold if a forwarder `is_likely`: another program has the port, or an earlier connection was closed.
async fn stays_open(stream: &TcpStream, pid: u32, mut tree: Tree, is_likely: bool, alarm: &Alarm) -> bool {
    let began = Instant::now();
    if is_likely {
        let _ = timeout(FORWARDER_WAIT, stream.readable()).await;
    }
    while tree.busy && began.elapsed() < BUSY_WAIT && peek(stream) == Err(Errno::AGAIN) {
        alarm.after((began.elapsed() / 4).max(Duration::from_micros(100))).await;
        tree = Tree::of(Some(pid));
    }
    matches!(peek(stream), Ok(1..) | Err(Errno::AGAIN))
}

/// Asks the kernel directly, because the runtime's view of the socket may lag.
fn peek(stream: &TcpStream) -> Result<usize, Errno> {
    net::recv(stream, &mut [0_u8; 1], RecvFlags::PEEK | RecvFlags::DONTWAIT).map(|(count, _)| count)
}

/// Time to the next attempt: a sixteenth of the time spent, from a quarter of a
/// millisecond to a whole one in the first 2 s; 10 ms until 10 s, then a
/// hundredth of the time spent, at most 1 s. An attempt costs about 25 µs of
/// CPU, so the interval grows with the number of starting pods.
fn step(elapsed: Duration, starting: u32) -> Duration {
    let alone = match elapsed.as_millis() {
        0..2_000 => (elapsed / 16).clamp(Duration::from_micros(250), Duration::from_millis(1)),
        2_000..10_000 => Duration::from_millis(10),
        _ => (elapsed / 100).min(Duration::from_secs(1)),
    };
    (alone * starting.div_ceil(CROWD_UNIT).clamp(1, CROWD_CAP)).min(Duration::from_secs(1))
}

/// Up to this many starting pods are probed at the full rate.
const CROWD_UNIT: u32 = 8;
/// The largest factor by which concurrent starts lengthen the interval.
const CROWD_CAP: u32 = 50;

/// Counts the pods that are starting.
#[derive(Clone, Debug, Default)]
pub(super) struct Crowd(Arc<AtomicU32>);

impl Crowd {
    fn join(&self) -> Member {
        self.0.fetch_add(1, Ordering::Relaxed);
        Member(self.clone())
    }

    fn size(&self) -> u32 {
        self.0.load(Ordering::Relaxed)
    }
}

struct Member(Crowd);

impl Drop for Member {
    fn drop(&mut self) {
        self.0.0.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn micros(elapsed: u64, starting: u32) -> u128 {
        step(Duration::from_millis(elapsed), starting).as_micros()
    }

    #[test]
    fn the_interval_grows_with_elapsed_time_and_concurrent_starts() {
        let times = [0, 4, 8, 16, 1_999, 2_000, 9_999, 10_000, 30_000, 100_000, 900_000];
        let alone = times.map(|elapsed| micros(elapsed, 1));
        assert_eq!(alone, [250, 250, 500, 1_000, 1_000, 10_000, 10_000, 100_000, 300_000, 1_000_000, 1_000_000]);
        assert_eq!((micros(0, 0), micros(0, 8), micros(0, 9), micros(16, 64)), (250, 250, 500, 8_000));
        assert_eq!(micros(900_000, u32::MAX), 1_000_000);
    }
}
