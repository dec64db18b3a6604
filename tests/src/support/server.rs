//! Loopback TCP servers and background threads, on which apps are built.

use super::{TIMEOUT, poll};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::{Builder, Runtime};
use tokio::task::AbortHandle;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// Lets the kernel choose a loopback port.
pub const ANY_PORT: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 0);

/// A loopback address that no other test uses. It refuses connections until the caller listens on it.
///
/// Binding port 0 and closing it is not enough: a concurrent test may be assigned that port.
pub fn closed_address() -> SocketAddr {
    // Below the ports that tests, `zeroscale` and the kernel assign, which may be bound on all addresses.
    const PORT: u16 = 1999;
    ([127, fastrand::u8(64..255), fastrand::u8(..), fastrand::u8(1..255)], PORT).into()
}

/// Waits until `address` refuses connections. A process that another test is starting holds a copy of a dropped
/// listener until its `exec`.
pub async fn until_closed(address: SocketAddr) {
    poll(TIMEOUT, async || TcpStream::connect(address).await.is_ok(), |open| !*open).await.expect("the port closes");
}

/// A listener with a task per connection. It runs until it is stopped or its runtime ends.
///
/// The runtime swallows a task's panic. So dropping this handle panics if a connection's task has.
#[derive(Clone)]
pub struct TcpServer {
    /// Where it listens.
    pub address: SocketAddr,
    stop: CancellationToken,
    tasks: TaskTracker,
    panics: PanicCheck,
}

#[derive(Clone, Default)]
struct PanicCheck {
    has_panicked: Arc<AtomicBool>,
}

impl Drop for PanicCheck {
    fn drop(&mut self) {
        // A second panic would abort the process.
        assert!(std::thread::panicking() || !self.has_panicked.load(Ordering::SeqCst), "a server's task has panicked");
    }
}

struct SetOnPanic(Arc<AtomicBool>);

impl Drop for SetOnPanic {
    fn drop(&mut self) {
        self.0.fetch_or(std::thread::panicking(), Ordering::SeqCst);
    }
}

impl TcpServer {
    /// Gives each connection to `serve`.
    pub async fn start<F>(address: SocketAddr, serve: impl Fn(TcpStream) -> F + Send + 'static) -> TcpServer
    where
        F: Future<Output: Send> + Send + 'static,
    {
        let listener = TcpListener::bind(address).await.expect("a free port");
        let address = listener.local_addr().expect("an address");
        let server = TcpServer {
            address,
            stop: CancellationToken::new(),
            tasks: TaskTracker::new(),
            panics: PanicCheck::default(),
        };
        let TcpServer { stop, tasks, .. } = server.clone();
        let has_panicked = server.panics.has_panicked.clone();
        server.tasks.spawn(stop.clone().run_until_cancelled_owned(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let on_panic = SetOnPanic(has_panicked.clone());
                let connection = serve(stream);
                tasks.spawn(stop.clone().run_until_cancelled_owned(async move {
                    let _on_panic = on_panic;
                    connection.await
                }));
            }
        }));
        server
    }

    /// Closes the listener and all connections, as a killed process does.
    pub async fn stop(&self) {
        self.stop.cancel();
        self.tasks.close();
        self.tasks.wait().await;
    }
}

/// Starts a [`TcpServer`] on a free port, for an app that needs control over every byte. A panic in `serve` only closes
/// its connection.
pub async fn listen<F>(serve: impl Fn(TcpStream) -> F + Send + 'static) -> SocketAddr
where
    F: Future<Output = ()> + Send + 'static,
{
    TcpServer::start(ANY_PORT, serve).await.address
}

/// Copies bytes both ways between `client` and a new connection to `upstream`.
pub async fn relay(mut client: TcpStream, upstream: SocketAddr) {
    let mut upstream = TcpStream::connect(upstream).await.expect("the upstream listens");
    let _ = tokio::io::copy_bidirectional(&mut client, &mut upstream).await;
}

/// A runtime for the current thread.
pub fn runtime() -> Runtime {
    Builder::new_current_thread().enable_all().build().expect("a runtime")
}

/// Lets a test with `start_paused` use sockets. Aborting the returned task ends that.
///
/// A paused clock jumps to the next timer whenever all tasks wait, even if they wait for a socket. This task keeps each
/// jump to a millisecond, and the clock from running ahead of real time. Time then passes only while the runtime's
/// thread has nothing to do, so a slow host cannot make a timer of that thread overtake its work.
pub fn pace_clock() -> AbortHandle {
    let real = Instant::now();
    let paused = tokio::time::Instant::now();
    let task = tokio::spawn(async move {
        loop {
            tokio::time::sleep(Duration::from_millis(1)).await;
            std::thread::sleep(paused.elapsed().saturating_sub(real.elapsed()));
        }
    });
    task.abort_handle()
}

/// A thread with its own runtime. Dropping it ends all of its tasks.
pub struct Background {
    stop: CancellationToken,
    thread: Option<JoinHandle<()>>,
}

impl Background {
    /// Runs `start` on a new thread, and returns its result. The tasks that it has spawned keep running.
    pub fn start<T: Send + 'static>(start: impl AsyncFnOnce() -> T + Send + 'static) -> (T, Background) {
        let (stop, (sender, started)) = (CancellationToken::new(), std::sync::mpsc::channel());
        let stopped = stop.clone().cancelled_owned();
        let thread = std::thread::spawn(move || {
            runtime().block_on(async {
                let _ = sender.send(start().await);
                stopped.await;
            });
        });
        (started.recv().expect("the thread starts"), Background { stop, thread: Some(thread) })
    }
}

impl Drop for Background {
    fn drop(&mut self) {
        self.stop.cancel();
        let _ = self.thread.take().map(JoinHandle::join);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::AsyncReadExt;

    #[tokio::test]
    #[should_panic = "a server's task has panicked"]
    async fn a_failed_assertion_in_a_server_fails_its_test() {
        let server = TcpServer::start(ANY_PORT, async |_stream| panic!("on purpose")).await;
        let mut client = TcpStream::connect(server.address).await.unwrap();
        assert_eq!(client.read(&mut [0]).await.unwrap(), 0);
    }
}
