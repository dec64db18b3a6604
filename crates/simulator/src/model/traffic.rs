//! Requests as amounts per step: how many arrive, wait and are served. The cost of a step does not
//! depend on the request rate.

use super::queue::Queue;
use super::{STEP_SECONDS, STEPS, steps};
use crate::scenario::{Arrivals, Clients, Requests};
use std::collections::VecDeque;
use std::f64::consts::TAU;

/// A fluid below this many requests has drained.
const DRAINED: f64 = 0.01;
/// Above this mean per step, a normal distribution stands in for the Poisson distribution.
const POISSON_MAX: f64 = 10.0;

/// The sums of one second.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Sums {
    /// Request-seconds, including waiting.
    pub(super) inside: f64,
    /// Request-seconds at pods.
    pub(super) served: f64,
    pub(super) arrived: f64,
    /// Requests that reached a pod.
    pub(super) started: f64,
}

#[derive(Debug)]
pub(super) struct Traffic {
    requests: Requests,
    /// A request's duration and the wait limit, in steps.
    duration: f64,
    wait_limit: u64,
    pub(super) queue: Queue,
    /// Requests at pods, and the steps at which they end.
    served: f64,
    ending: VecDeque<(u64, f64)>,
    /// The load that must still accumulate before the next whole request.
    until_next: f64,
    random: fastrand::Rng,
    /// The current second so far.
    pub(super) sums: Sums,
}

impl Traffic {
    pub(super) fn new(requests: Requests) -> Traffic {
        let seed = if let Arrivals::Poisson(seed) = requests.arrivals { seed } else { 0 };
        Traffic {
            requests,
            duration: requests.duration * STEPS as f64,
            wait_limit: steps(requests.wait_limit.as_secs_f64()),
            queue: Queue::default(),
            served: 0.0,
            ending: VecDeque::new(),
            until_next: 0.5,
            random: fastrand::Rng::with_seed(seed),
            sums: Sums::default(),
        }
    }

    /// The requests in progress, including waiting ones.
    pub(super) fn inside(&self) -> f64 {
        self.served + self.queue.len()
    }

    pub(super) fn take_second(&mut self) -> Sums {
        std::mem::take(&mut self.sums)
    }

    /// Advances by one step and returns the requests that arrived.
    pub(super) fn step(&mut self, step: u64, offered: f64, slots: f64) -> f64 {
        let is_fluid = self.requests.arrivals == Arrivals::Fluid;
        if is_fluid {
            self.spread(step, slots);
        }
        let (inside_before, served_before) = (self.inside(), self.served);
        if is_fluid {
            self.served -= self.served / self.duration.max(1.0);
        } else {
            self.end_requests(step);
        }
        // A request shorter than a step holds its slot for only a part of it.
        let share = self.duration.min(1.0);
        let free = (slots - self.served).max(0.0) / share;
        let (arrived, started, abandoned) = match self.requests.clients {
            Clients::Open => {
                let arrived = self.arrivals(offered / self.duration);
                (arrived, free.min(self.queue.len() + arrived), 0.0)
            }
            Clients::Closed => {
                let unserved = (offered - self.served).max(0.0);
                let started = free.min(unserved / share);
                let change = started + (unserved - started * share) - self.queue.len();
                (change.max(0.0), started, (-change).max(0.0))
            }
        };
        self.queue.push(step, arrived);
        self.queue.pop(step, started + abandoned);
        self.queue.reject(step, self.wait_limit, self.requests.held_max);
        self.served += started * share;
        if !is_fluid && started > 0.0 {
            self.begin_requests(step, started);
        } else if is_fluid && offered == 0.0 && self.inside() < DRAINED {
            self.served = 0.0;
            self.queue.pop(step, f64::INFINITY);
        }
        self.sums.inside += (inside_before + self.inside()) / 2.0 * STEP_SECONDS;
        self.sums.served += (served_before + self.served) / 2.0 * STEP_SECONDS;
        self.sums.arrived += arrived;
        self.sums.started += started;
        arrived
    }

    /// A fluid follows a change of the slots at once.
    fn spread(&mut self, step: u64, slots: f64) {
        let served = self.inside().min(slots);
        self.sums.started += served - self.served;
        if served >= self.served {
            self.queue.pop(step, served - self.served);
        } else {
            self.queue.put_back(step, self.served - served);
        }
        self.served = served;
    }

    /// Splits the requests between the two steps around their end, which keeps their mean duration.
    fn begin_requests(&mut self, step: u64, amount: f64) {
        let (end, late) = (step + self.duration as u64, self.duration.fract());
        for (end, amount) in [(end, amount * (1.0 - late)), (end + 1, amount * late)] {
            match self.ending.back_mut() {
                Some((last, sum)) if *last == end => *sum += amount,
                _ if end > step && amount > 0.0 => self.ending.push_back((end, amount)),
                _ => {}
            }
        }
    }

    fn end_requests(&mut self, step: u64) {
        if let Some((_, amount)) = self.ending.pop_front_if(|(end, _)| *end <= step) {
            self.served = if self.ending.is_empty() { 0.0 } else { (self.served - amount).max(0.0) };
        }
    }

    /// The arrivals of a step that has `mean` on average.
    fn arrivals(&mut self, mean: f64) -> f64 {
        match self.requests.arrivals {
            Arrivals::Fluid => mean,
            Arrivals::Even => {
                let arrived = (mean - self.until_next + 1.0).floor().max(0.0);
                self.until_next += arrived - mean;
                arrived
            }
            Arrivals::Poisson(_) if mean > POISSON_MAX => {
                let normal = (2.0 * self.exponential()).sqrt() * (TAU * self.random.f64()).cos();
                (mean + normal * mean.sqrt()).round().max(0.0)
            }
            Arrivals::Poisson(_) => {
                let mut arrived = 0.0;
                self.until_next -= mean;
                while self.until_next < 0.0 {
                    self.until_next += self.exponential();
                    arrived += 1.0;
                }
                arrived
            }
        }
    }

    fn exponential(&mut self) -> f64 {
        -(1.0 - self.random.f64()).ln()
    }
}
