//! The items that releases made public and the programs no longer use. Each converts to the current types and calls
//! the current function.

use crate::scaler::history::file::Written;
use crate::scaler::journal::Extent;
use crate::scaler::task;
use crate::stats::grpc::{self, Access, Limits, intake};
use crate::{Autoscaler, keda};
use model::moment::Moment;
use model::stat::StatBatch;
use parking_lot::Mutex;
use policy::released::convert::Converter;
use policy::world::{Frontends, Order, Snapshot};
use runtime::released::bridge;
use runtime::shutdown::Shutdown;
use runtime::telemetry::stats::{StatSink, StatSource};
use std::io::{self, Write};
use std::sync::Arc;
use tokio::net::TcpListener;
use tokio::sync::{mpsc, watch};

/// An autoscaler's input and output channels.
pub struct Links {
    /// The platform's snapshots.
    pub world: watch::Receiver<Arc<Snapshot>>,
    /// Carries the orders to the platform.
    pub orders: mpsc::Sender<Order>,
    /// The stats of sidecars and activators.
    pub stats: StatSource,
}

/// Runs the decision loop until `shutdown` stops.
pub async fn run(autoscaler: Autoscaler, Links { world, orders, stats }: Links, shutdown: Shutdown) {
    let converter = autoscaler.converter.clone();
    let world = bridge::convert(world, move |snapshot| import(&converter, snapshot));
    task::run(autoscaler, task::Links { snapshots: world, orders, stats: Some(stats) }, shutdown).await;
}

/// Converts a snapshot of the released API to the current type.
fn import(converter: &Mutex<Converter>, snapshot: &Snapshot) -> model::service::Snapshot {
    converter.lock().import(snapshot, &Frontends::new())
}

impl Autoscaler {
    /// Adds and removes revisions to match a snapshot. New ones are due immediately.
    pub fn follow(&self, snapshot: &Snapshot, now: Moment) {
        self.apply(&import(&self.converter, snapshot), now);
    }

    /// Records stats, and returns the orders that pokes among them caused.
    pub fn ingest(&self, batch: &StatBatch, now: Moment) -> Vec<Order> {
        self.record_stats(batch, now).into_iter().map(Order::from).collect()
    }

    /// Evaluates up to `limit` revisions that are due, and passes their orders to `send`.
    pub fn decide(&self, limit: usize, now: Moment, mut send: impl FnMut(Order)) {
        self.evaluate_due(limit, now, |order| send(order.into()));
    }

    /// Writes the histories of all revisions, in the form that [`Autoscaler::read_history`] reads.
    ///
    /// # Errors
    /// If writing fails.
    pub fn write_history(&self, to: &mut impl Write) -> io::Result<()> {
        self.write_histories(Extent::Whole, &mut Written::new(), to)
    }
}

/// Where received stats go.
pub enum Intake {
    /// To a channel, from which they are forwarded to the replica that owns them.
    Link(StatSink),
    /// To this process's autoscaler, with the channel for the orders that pokes cause.
    Decisions(Autoscaler, mpsc::Sender<Order>),
}

impl From<StatSink> for Intake {
    fn from(sink: StatSink) -> Intake {
        Intake::Link(sink)
    }
}

/// Receives stats by gRPC until `shutdown` drains, then closes the listener and sends GOAWAY.
pub async fn serve(listener: TcpListener, into: impl Into<Intake>, limits: Limits, shutdown: Shutdown) {
    serve_with(listener, into.into(), limits, Access::Open, shutdown).await;
}

/// Works like [`serve`], but only for the callers that `access` admits.
pub async fn serve_with(listener: TcpListener, intake: Intake, limits: Limits, access: Access, shutdown: Shutdown) {
    let intake = match intake {
        Intake::Link(sink) => intake::Intake::Link(sink),
        Intake::Decisions(autoscaler, to) => intake::Intake::Decisions(autoscaler, bridge::relay(to, Order::from)),
    };
    grpc::accept(listener, intake, limits, access, shutdown).await;
}

/// Serves KEDA until `shutdown` drains. `autoscaler` must get the stats of all revisions in `world`.
pub async fn serve_keda(
    listener: TcpListener,
    autoscaler: Autoscaler,
    world: watch::Receiver<Arc<Snapshot>>,
    settings: keda::Settings,
    shutdown: Shutdown,
) {
    keda::server::serve(listener, autoscaler, bridge::import(world), settings, shutdown).await;
}
