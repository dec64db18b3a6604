//! Readiness probes of an app, and the intervals between them.

use super::config::Readiness;
use super::inspect::Tree;
use super::pause::Pause;
use http::header::{HeaderName, HeaderValue, USER_AGENT};
use rustix::io::Errno;
use rustix::net::{self, AddressFamily, RecvFlags, SocketFlags, SocketType, sockopt};
use std::fmt;
use std::io;
use std::net::{Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};

/// A readiness probe and its target.
#[derive(Clone, Copy)]
pub(super) struct Probe<'a> {
    pub(super) app: SocketAddr,
    pub(super) readiness: &'a Readiness,
    pub(super) headers: &'a [(HeaderName, HeaderValue)],
    /// The timeout of one attempt.
    pub(super) attempt: Duration,
}

/// Why an attempt did not pass.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Miss {
    /// Nothing listens.
    Refused,
    /// The app accepted the connection and closed it at once.
    Closed,
    /// The app listens, but the attempt timed out.
    Silent,
    /// The app responded or closed the connection without an HTTP status line.
    NotHttp,
    /// The app responded with this failing status.
    Status(u16),
}

impl fmt::Display for Miss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Miss::Refused => f.write_str("the connection was refused"),
            Miss::Closed => f.write_str("connections are closed at once, as by a forwarder with no app behind it"),
            Miss::Silent => f.write_str("the probe timed out (--readiness-timeout)"),
            Miss::NotHttp => f.write_str("the response was not HTTP"),
            Miss::Status(status) => write!(f, "the response had status {status}"),
        }
    }
}

/// The first successful probe of a starting app.
pub(super) struct Passed {
    pub(super) app: SocketAddr,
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

impl Probe<'_> {
    pub(super) async fn once(&self) -> Result<(), Miss> {
        self.ask("").await.map(drop)
    }

    /// Has the sidecar at this address probe its app. A direct probe would wait
    /// behind the sidecar's idle connection if the app serves one at a time.
    pub(super) async fn through_sidecar(&self) -> Result<(), Miss> {
        // With any other user agent the sidecar would forward the probe, and count it as a request.
        let headers = &[(USER_AGENT, HeaderValue::from_static("kube-probe/zeroscale"))];
        Probe { headers, ..*self }.ask("K-Network-Probe: queue\r\n").await.map(drop)
    }

    async fn ask(&self, headers: &str) -> Result<Passed, Miss> {
        let asked = async {
            let stream = connect(self.app).await.map_err(|_| Miss::Refused)?;
            let connection = match self.readiness {
                Readiness::Tcp => Some(stream),
                Readiness::Http(path) => self.get(stream, path, headers).await.map(|()| None)?,
            };
            Ok(Passed { app: self.app, connection })
        };
        timeout(self.attempt, asked).await.unwrap_or(Err(Miss::Silent))
    }

    async fn get(&self, mut stream: TcpStream, path: &str, headers: &str) -> Result<(), Miss> {
        let mut request = format!("GET {path} HTTP/1.1\r\n");
        for (name, value) in [("Host", &*self.app.to_string()), ("User-Agent", "zeroscale-probe"), ("Accept", "*/*")] {
            if !self.headers.iter().any(|(own, _)| *own == name) {
                request += &format!("{name}: {value}\r\n");
            }
        }
        for (name, value) in self.headers {
            request += &format!("{name}: {}\r\n", String::from_utf8_lossy(value.as_bytes()));
        }
        request += &format!("{headers}Connection: close\r\n\r\n");
        stream.write_all(request.as_bytes()).await.map_err(|_| Miss::NotHttp)?;
        let mut head = [0; STATUS_LINE];
        stream.read_exact(&mut head).await.map_err(|_| Miss::NotHttp)?;
        // Drain the response in the background: closing now would reset the app's connection.
        let rest = async move {
            let mut rest = stream.take(REST_LIMIT);
            tokio::io::copy(&mut rest, &mut tokio::io::sink()).await
        };
        tokio::spawn(timeout(self.attempt, rest));
        match status(&head) {
            Some(200..400) => Ok(()),
            Some(status) => Err(Miss::Status(status)),
            None => Err(Miss::NotHttp),
        }
    }

    /// Probes this address and `::1` until an attempt passes; `missed` gets each
    /// failure. Given the app's `pid`, a TCP probe must also pass [`stays_open`].
    pub(super) async fn until_passed(&self, crowd: &Crowd, pid: Option<u32>, missed: impl Fn(Miss)) -> Passed {
        let began = Instant::now();
        let _member = crowd.join();
        let pause = Pause::new();
        let ipv6 = Probe { app: (Ipv6Addr::LOCALHOST, self.app.port()).into(), ..*self };
        let mut open_since = None;
        loop {
            let mut outcome = match self.ask("").await {
                Err(Miss::Refused) => ipv6.ask("").await,
                outcome => outcome,
            };
            if let Ok(Passed { connection: Some(stream), .. }) = &mut outcome {
                if pid.is_none() || stays_open(stream, pid, open_since.is_some(), &pause).await {
                    let _ = stream.shutdown().await;
                } else {
                    outcome = Err(Miss::Closed);
                }
            }
            let miss = match outcome {
                Ok(passed) => return passed,
                Err(miss) => miss,
            };
            missed(miss);
            let mut wait = step(began.elapsed(), crowd.size());
            if miss != Miss::Refused {
                wait = wait.max(policy::probe::backoff(open_since.get_or_insert_with(Instant::now).elapsed()));
            }
            pause.wait(wait).await;
        }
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
/// hold if another program owns the port (`docker run -p`).
async fn stays_open(stream: &TcpStream, pid: Option<u32>, failed_before: bool, pause: &Pause) -> bool {
    let began = Instant::now();
    let mut tree = Tree::of(pid);
    if failed_before || !tree.has_tcp_socket() {
        let _ = timeout(FORWARDER_WAIT, stream.readable()).await;
    }
    while tree.busy && began.elapsed() < BUSY_WAIT && peek(stream) == Err(Errno::AGAIN) {
        pause.wait((began.elapsed() / 4).max(Duration::from_micros(100))).await;
        tree = Tree::of(pid);
    }
    matches!(peek(stream), Ok(1..) | Err(Errno::AGAIN))
}

/// Asks the kernel directly, because the runtime's view of the socket may lag.
fn peek(stream: &TcpStream) -> Result<usize, Errno> {
    net::recv(stream, &mut [0_u8; 1], RecvFlags::PEEK | RecvFlags::DONTWAIT).map(|(count, _)| count)
}

/// Connects to a local app.
///
/// A local refusal is known as soon as `connect` returns, so it is checked before the socket is
/// registered with the runtime. Registration would dominate the CPU cost of probing every millisecond.
async fn connect(app: SocketAddr) -> io::Result<TcpStream> {
    let family = if app.is_ipv4() { AddressFamily::INET } else { AddressFamily::INET6 };
    let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
    let socket = net::socket_with(family, SocketType::STREAM, flags, None)?;
    match net::connect(&socket, &app) {
        Ok(()) | Err(Errno::INPROGRESS) => {}
        Err(error) => return Err(error.into()),
    }
    sockopt::socket_error(&socket)??;
    let stream = TcpStream::from_std(socket.into())?;
    stream.writable().await?;
    match stream.take_error()? {
        Some(error) => Err(error),
        None => Ok(stream),
    }
}

/// `HTTP/1.1 200`, in bytes.
const STATUS_LINE: usize = 12;
/// The most bytes of a response that are drained after its status.
const REST_LIMIT: u64 = 64 << 10;

fn status(line: &[u8; STATUS_LINE]) -> Option<u16> {
    let text = str::from_utf8(line).ok()?;
    let code = text.strip_prefix("HTTP/1.1 ").or_else(|| text.strip_prefix("HTTP/1.0 "))?;
    code.bytes().all(|byte| byte.is_ascii_digit()).then(|| code.parse().ok())?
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

    async fn ask(app: SocketAddr) -> Result<(), Miss> {
        Probe { app, readiness: &Readiness::Tcp, headers: &[], attempt: Duration::from_millis(300) }.once().await
    }

    #[tokio::test]
    async fn a_tcp_probe_passes_is_refused_or_times_out() {
        for host in ["127.0.0.1", "::1"] {
            let place = SocketAddr::new(host.parse().unwrap(), 0);
            let socket =
                if place.is_ipv4() { tokio::net::TcpSocket::new_v4() } else { tokio::net::TcpSocket::new_v6() };
            let socket = socket.unwrap();
            socket.bind(place).unwrap();
            let app = socket.local_addr().unwrap();
            assert_eq!(ask(app).await, Err(Miss::Refused), "{host}: nobody listens yet");
            let listener = socket.listen(1).unwrap();
            assert_eq!(ask(app).await, Ok(()), "{host}: somebody listens");
            // Nobody accepts: once the queue is full, a connection is neither made nor refused.
            let mut waiting = Vec::new();
            while let Ok(Ok(stream)) = timeout(Duration::from_millis(100), connect(app)).await {
                waiting.push(stream);
            }
            assert_eq!(ask(app).await, Err(Miss::Silent), "{host}: its queue is full");
            drop(listener);
            assert_eq!(ask(app).await, Err(Miss::Refused), "{host}: nobody listens any more");
        }
    }

    #[test]
    fn a_status_is_read_from_the_first_twelve_bytes() {
        assert_eq!(status(b"HTTP/1.1 200"), Some(200));
        assert_eq!(status(b"HTTP/1.0 503"), Some(503));
        for not in [b"HTTP/2.0 200", b"HTTP/1.1 +20", b"SSH-2.0-Open", b"HTTP/1.\xc3\xa9200"] {
            assert_eq!(status(not), None, "{not:?}");
        }
    }
}
