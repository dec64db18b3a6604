//! Retires direct connections while the pod is overfull, by the rules of [`policy::sidecar::retire`].
//!
//! Only the autoscaler knows whether a client has anywhere better to go. It says so in its reply to each pushed stat,
//! and a sidecar that gets no such replies retires nothing.

use http_proxy::server::downstream::Downstream;
use model::moment::Moment;
use parking_lot::Mutex;
use policy::sidecar::retire::{Allowance, Connection, Second};
use proto::balance::Balance;
use runtime::clock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// How long a reply of the autoscaler stays in force.
const BALANCE_LASTS: Duration = Duration::from_secs(5);

#[derive(Default)]
pub(crate) struct Retirement {
    /// Whether this second began with an allowance. It spares a healthy pod's responses the lock.
    is_due: AtomicBool,
    allowance: Mutex<Allowance>,
    /// The loads of the two seconds before the last, newest first.
    earlier_loads: Mutex<[f64; 2]>,
    /// The autoscaler's last reply, and when it came.
    balance: Mutex<Option<(Balance, Moment)>>,
}

impl Retirement {
    pub(crate) fn note_balance(&self, balance: Balance) {
        *self.balance.lock() = Some((balance, clock::now()));
    }

    /// The autoscaler's last reply, while it is in force.
    pub(crate) fn balance(&self, now: Moment) -> Option<Balance> {
        let last = *self.balance.lock();
        let (balance, received) = last?;
        (now.since(received) < BALANCE_LASTS).then_some(balance)
    }

    pub(crate) fn last_balance(&self) -> Option<Balance> {
        self.balance.lock().map(|(balance, _)| balance)
    }

    /// Renews the allowance from the second that ends `now`. Returns the pod's capacity, if that is known.
    pub(crate) fn end_second(&self, load: f64, overfull_share: f64, now: Moment) -> Option<u32> {
        let mut earlier_loads = self.earlier_loads.lock();
        let [previous_load, load_at_mean] = *earlier_loads;
        *earlier_loads = [load, previous_load];
        let balance = self.balance(now).filter(|balance| balance.capacity > 0);
        let Some(Balance { capacity, mean_load, through_activator, .. }) = balance else {
            self.is_due.store(false, Ordering::Relaxed);
            return None;
        };
        let allowance =
            Allowance::after(&Second { load, capacity, overfull_share, mean_load, load_at_mean, through_activator });
        *self.allowance.lock() = allowance;
        self.is_due.store(!allowance.is_spent(), Ordering::Relaxed);
        Some(capacity)
    }

    #[inline]
    pub(crate) fn is_due(&self) -> bool {
        self.is_due.load(Ordering::Relaxed)
    }

    /// Retires the connection if the allowance covers it. The pod has `in_flight` requests.
    pub(crate) fn consider(&self, downstream: &Downstream, in_flight: u32) {
        let connection =
            downstream.http2_requests().map_or(Connection::Http1, |requests| Connection::Http2 { requests });
        if !downstream.is_closing() && self.allowance.lock().take(connection, in_flight) {
            tracing::debug!(peer = %downstream.peer, "retiring a connection, because the pod is overfull");
            downstream.retire();
        }
    }
}
