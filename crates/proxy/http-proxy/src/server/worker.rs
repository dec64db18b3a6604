//! A worker: one thread, one runtime, and state that its requests share
//! without contention.

use crate::client::Pool;
use crate::scheduling::wheel::Wheel;
use runtime::alarm::Alarm;
use runtime::critical;
use runtime::net::fds::Budget;
use runtime::net::peer::Sockets;
use runtime::shutdown::Shutdown;
use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use tokio::runtime::Handle;
use tokio_util::task::AbortOnDropHandle;

/// A request task's handle to its thread.
#[derive(Clone)]
pub struct Worker {
    shared: Arc<Shared>,
}

struct Shared {
    runtime: Handle,
    wheel: Wheel,
    pool: Pool,
    sockets: Sockets,
    fds: Budget,
    connections: AtomicUsize,
}

impl Worker {
    /// A worker on the current runtime; its timers run as a task of `shutdown`.
    /// `fds` is the process's budget of descriptors.
    pub fn here(shutdown: &Shutdown, fds: Budget) -> Worker {
        Worker::with_alarm(shutdown, fds, Alarm::of_the_runtime())
    }

    /// [`Worker::here`] for a thread that serves requests, which should have no timer of the runtime's.
    pub fn with_alarm(shutdown: &Shutdown, fds: Budget, alarm: Alarm) -> Worker {
        let wheel = Wheel::new();
        let driver = critical::watch("timer", wheel.clone().drive(alarm));
        let stop = shutdown.clone();
        tokio::spawn(async move {
            tokio::select! { () = driver => {}, () = stop.stopping() => {} }
        });
        let pool = Pool::new(wheel.clone(), fds.clone());
        let sweeper = critical::watch("connection pool", pool.clone().sweep());
        let stop = shutdown.clone();
        tokio::spawn(async move {
            tokio::select! { () = sweeper => {}, () = stop.stopping() => {} }
        });
        let shared = Shared {
            runtime: Handle::current(),
            wheel,
            pool,
            sockets: Sockets::default(),
            fds,
            connections: AtomicUsize::new(0),
        };
        Worker { shared: Arc::new(shared) }
    }

    pub fn wheel(&self) -> &Wheel {
        &self.shared.wheel
    }

    /// The worker's connections to pods or to the app.
    pub fn pool(&self) -> &Pool {
        &self.shared.pool
    }

    /// The process's budget of descriptors.
    pub fn fds(&self) -> &Budget {
        &self.shared.fds
    }

    pub(crate) fn sockets(&self) -> &Sockets {
        &self.shared.sockets
    }

    /// Runs a task on the worker's thread.
    pub fn spawn<F>(&self, task: F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        self.shared.runtime.spawn(task);
    }

    /// Runs a task on the worker's thread. Dropping the result cancels it.
    pub(crate) fn run<T: Send + 'static>(
        &self,
        task: impl Future<Output = T> + Send + 'static,
    ) -> AbortOnDropHandle<T> {
        AbortOnDropHandle::new(self.shared.runtime.spawn(task))
    }

    /// Counts a connection that the worker serves, until the guard is dropped.
    pub(crate) fn count_connection(&self) -> ConnectionCount {
        self.shared.connections.fetch_add(1, Ordering::Relaxed);
        ConnectionCount { worker: self.clone() }
    }

    /// Connections that the worker serves now.
    pub(crate) fn connections(&self) -> usize {
        self.shared.connections.load(Ordering::Relaxed)
    }
}

/// See [`Worker::count_connection`].
pub(crate) struct ConnectionCount {
    worker: Worker,
}

impl Drop for ConnectionCount {
    fn drop(&mut self) {
        self.worker.shared.connections.fetch_sub(1, Ordering::Relaxed);
    }
}

#[derive(Clone)]
pub struct Workers {
    all: Arc<[Worker]>,
}

impl Workers {
    /// Starts `count` threads (at least one), each with a current-thread
    /// runtime that runs until `shutdown`'s second stage. They share the
    /// budget of descriptors.
    ///
    /// # Errors
    /// When a thread or a runtime cannot be made.
    pub fn spawn(count: usize, shutdown: &Shutdown, fds: &Budget) -> std::io::Result<Workers> {
        let mut all = Vec::new();
        for index in 0..count.max(1) {
            let runtime = runtime::executor::for_thread()?;
            let (send, receive) = std::sync::mpsc::sync_channel(1);
            let shutdown = shutdown.clone();
            let fds = fds.clone();
            std::thread::Builder::new().name(format!("worker-{index}")).spawn(move || {
                runtime.block_on(async move {
                    let _ = send.send(Worker::with_alarm(&shutdown, fds, Alarm::new()));
                    shutdown.stopping().await;
                });
            })?;
            all.push(receive.recv().map_err(|_| std::io::Error::other("a worker thread ended at its start"))?);
        }
        Ok(Workers { all: all.into() })
    }

    /// Keeps one worker's idle connections from blocking another's new ones, at an app that serves few at a time.
    pub fn join_pools(&self) {
        Pool::join(&Vec::from_iter(self.all.iter().map(Worker::pool)));
    }

    /// Only the current runtime.
    pub fn only(worker: Worker) -> Workers {
        Workers { all: Arc::from([worker]) }
    }

    /// The process's budget of descriptors.
    pub(crate) fn fds(&self) -> &Budget {
        self.all[0].fds()
    }

    /// Runs `task` on the first worker's thread. Dropping the future cancels it. It is spawned even
    /// on that thread, or each of its wake-ups would also poll whatever else the caller waits for.
    pub(crate) async fn run_on_first(&self, task: impl Future<Output = ()> + Send + 'static) {
        if let Err(error) = self.all[0].run(task).await
            && let Ok(panic) = error.try_into_panic()
        {
            std::panic::resume_unwind(panic);
        }
    }

    /// The worker with the fewest connections.
    pub fn least_busy(&self) -> &Worker {
        let mut best = &self.all[0];
        for worker in &self.all[1..] {
            if worker.connections() < best.connections() {
                best = worker;
            }
        }
        best
    }
}
