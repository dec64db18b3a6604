//! Connects channels of the released types to those of the current model, with a task each.

use model::service::Snapshot;
use policy::released::convert::Converter;
use policy::world as released;
use policy::world::Frontends;
use std::sync::Arc;
use tokio::sync::mpsc;
use tokio::sync::watch::{self, Receiver};

/// Current snapshots as released ones.
pub fn export(world: Receiver<Arc<Snapshot>>) -> Receiver<Arc<released::Snapshot>> {
    export_with(world, watch::channel(()).1).0
}

/// Like [`export`]. A value of `routes` never overtakes the snapshot that preceded it.
pub fn export_with<R: Clone + Send + Sync + 'static>(
    world: Receiver<Arc<Snapshot>>,
    routes: Receiver<R>,
) -> (Receiver<Arc<released::Snapshot>>, Receiver<R>) {
    let mut converter = Converter::default();
    mirror(world, routes, move |snapshot| converter.export(snapshot))
}

/// Released snapshots as current ones.
pub fn import(world: Receiver<Arc<released::Snapshot>>) -> Receiver<Arc<Snapshot>> {
    let mut converter = Converter::default();
    convert(world, move |snapshot| converter.import(snapshot, &Frontends::new()))
}

/// Publishes each value of `from` converted.
pub fn convert<A: Send + Sync + 'static, B: Send + Sync + 'static>(
    from: Receiver<Arc<A>>,
    convert: impl FnMut(&A) -> B + Send + 'static,
) -> Receiver<Arc<B>> {
    mirror(from, watch::channel(()).1, convert).0
}

/// Publishes each value of `from` converted, and then the value of `after` that followed it.
pub fn mirror<A: Send + Sync + 'static, B: Send + Sync + 'static, R: Clone + Send + Sync + 'static>(
    mut from: Receiver<Arc<A>>,
    mut after: Receiver<R>,
    mut convert: impl FnMut(&A) -> B + Send + 'static,
) -> (Receiver<Arc<B>>, Receiver<R>) {
    let (to_after, mirrored_after) = watch::channel(after.borrow_and_update().clone());
    let mut last = from.borrow_and_update().clone();
    let (to, mirrored) = watch::channel(Arc::new(convert(&last)));
    tokio::spawn(async move {
        loop {
            let follower = tokio::select! {
                biased;
                Ok(()) = after.changed() => Some(after.borrow_and_update().clone()),
                changed = from.changed() => if changed.is_ok() { None } else { return },
                _ = async { tokio::join!(to.closed(), to_after.closed()) } => return,
            };
            let next = from.borrow_and_update().clone();
            if !Arc::ptr_eq(&next, &last) {
                to.send_replace(Arc::new(convert(&next)));
                last = next;
            }
            if let Some(follower) = follower {
                to_after.send_replace(follower);
            }
        }
    });
    (mirrored, mirrored_after)
}

/// A sender whose messages reach `to` converted.
pub fn relay<A: Send + 'static, B: Send + 'static>(to: mpsc::Sender<B>, convert: fn(A) -> B) -> mpsc::Sender<A> {
    let (sender, mut receiver) = mpsc::channel(to.max_capacity());
    tokio::spawn(async move {
        while let Some(message) = tokio::select! { message = receiver.recv() => message, () = to.closed() => None } {
            let _ = to.send(convert(message)).await;
        }
    });
    sender
}
