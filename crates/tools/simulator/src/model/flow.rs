//! The two models of requests behind one face: amounts per step, or single requests.

use super::cluster::Cluster;
use super::requests::{Call, Requests};
use super::traffic::{Sums, Traffic};
use super::waits::Waits;
use crate::scenario::Scenario;
use std::sync::Arc;

pub(super) enum Flow {
    Amounts(Box<Traffic>),
    Single(Box<Requests>),
}

impl Flow {
    pub(super) fn new(scenario: &Arc<Scenario>) -> Flow {
        match &scenario.overload {
            Some(model) => Flow::Single(Requests::new(scenario.clone(), model.clone()).into()),
            None => Flow::Amounts(Traffic::new(scenario).into()),
        }
    }

    /// The requests in progress, including waiting ones.
    pub(super) fn inside(&self) -> f64 {
        match self {
            Flow::Amounts(traffic) => traffic.inside(),
            Flow::Single(requests) => requests.inside(),
        }
    }

    pub(super) fn waiting(&self) -> f64 {
        match self {
            Flow::Amounts(traffic) => traffic.queue.len(),
            Flow::Single(requests) => requests.waiting(),
        }
    }

    /// The current second so far.
    pub(super) fn sums(&mut self) -> &mut Sums {
        match self {
            Flow::Amounts(traffic) => &mut traffic.sums,
            Flow::Single(requests) => &mut requests.sums,
        }
    }

    /// Advances by one step and returns the requests that arrived. `limit` is the pods' concurrency limit.
    pub(super) fn step(&mut self, offered: f64, limit: u32, cluster: &Cluster) -> f64 {
        let slots = match (cluster.counts.ready, limit) {
            (1.., 0) => f64::INFINITY,
            (ready, limit) => f64::from(ready) * f64::from(limit),
        };
        match self {
            Flow::Amounts(traffic) => traffic.step(cluster.step, offered, slots),
            Flow::Single(requests) => requests.step(offered, cluster),
        }
    }

    /// The calls that have ended; `None` unless requests are followed one by one.
    pub(super) fn calls(&self) -> Option<&[Call]> {
        match self {
            Flow::Amounts(_) => None,
            Flow::Single(requests) => Some(&requests.calls),
        }
    }

    pub(super) fn finish(self, step: u64) -> Waits {
        match self {
            Flow::Amounts(traffic) => traffic.queue.finish(step),
            Flow::Single(requests) => requests.into_waits(),
        }
    }
}
