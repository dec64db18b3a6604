//! The autoscaler as its program puts it together: ingest, decisions and the
//! order file on one thread.

use crate::support::*;
use anyhow::{Context, Result};
use autoscaler::stats::grpc::intake::Intake;
use autoscaler::stats::grpc::{self, Access, Limits};
use autoscaler::{Autoscaler, Config, Links, Tick};
use model::service::Snapshot;
use runtime::shutdown::Shutdown;
use runtime::telemetry::stats;
use snapshot_file::orders::write_orders;
use std::fs;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::channel;
use std::thread::JoinHandle;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

pub(super) struct Side {
    pub(super) autoscaler: Autoscaler,
    pub(super) world: watch::Sender<Arc<Snapshot>>,
    pub(super) address: SocketAddr,
    shutdown: Shutdown,
    times: PathBuf,
    thread: JoinHandle<Result<()>>,
}

impl Side {
    pub(super) fn start(streams: usize) -> Result<Side> {
        // As in the program: series of revisions are part of what they cost.
        runtime::telemetry::metrics::install().map_err(anyhow::Error::msg)?;
        let autoscaler = Autoscaler::new(Config::default());
        let (world, seen) = watch::channel(Arc::new(Snapshot::default()));
        let shutdown = Shutdown::new();
        let (tell, told) = channel();
        let (decides, stop) = (autoscaler.clone(), shutdown.clone());
        let thread = std::thread::spawn(move || {
            runtime().block_on(async move {
                let listener = TcpListener::bind("127.0.0.1:0").await?;
                let folder = tempfile::tempdir()?;
                let over = CancellationToken::new();
                let never_pruned = watch::channel(Arc::default()).1;
                let (orders, written) = write_orders(folder.path().join("orders.yaml"), never_pruned, over.clone());
                let times = fs::read_link("/proc/thread-self")?;
                tell.send((listener.local_addr()?, PathBuf::from("/proc").join(times).join("schedstat")))?;
                // Other ways than the stream come by it.
                let (_sink, stats) = stats::link();
                let limits = Limits { streams, ..Limits::default() };
                let intake = Intake::Decisions(decides.clone(), orders.clone());
                tokio::spawn(grpc::accept(listener, intake, limits, Access::Open, stop.clone()));
                autoscaler::run(decides, Links { snapshots: seen, orders, stats: Some(stats) }, stop).await;
                over.cancel();
                written.await.context("the order file")
            })
        });
        let (address, times) = told.recv_timeout(TIMEOUT)?;
        Ok(Side { autoscaler, world, address, shutdown, times, thread })
    }

    /// Waits for the end of a round of decisions that is later than that one.
    pub(super) fn tick_after(&self, number: u64) -> Result<Tick> {
        poll_blocking(TIMEOUT, || self.autoscaler.last_tick(), |tick| tick.number > number)
    }

    /// Its thread's processor time so far.
    pub(super) fn cpu(&self) -> Result<Duration> {
        let text = fs::read_to_string(&self.times)?;
        let first = text.split_ascii_whitespace().next().context("no time")?;
        Ok(Duration::from_nanos(first.parse()?))
    }

    pub(super) fn stop(self) -> Result<()> {
        self.shutdown.stop();
        self.thread.join().map_err(|_| anyhow::anyhow!("the autoscaler's thread panicked"))?
    }
}
