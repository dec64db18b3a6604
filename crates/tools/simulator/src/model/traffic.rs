//! Requests as amounts per step: how many arrive, wait and are served. The cost of a step is bounded at
//! any request rate.

use super::queue::{Batch, EPSILON, Queue};
use super::times::RequestTimes;
use super::{STEP_SECONDS, STEPS, steps};
use crate::random::Random;
use crate::scenario::habits::Habits;
use crate::scenario::{Arrivals, Clients, Requests, Scenario};
use policy::scaling::capacity::Responses;
use std::collections::BTreeMap;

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
    /// Only single requests have this.
    pub(super) responses: Responses,
}

#[derive(Debug)]
pub(super) struct Traffic {
    requests: Requests,
    habits: Habits,
    /// The slots in the last step, and how many of them have yet to warm up.
    slots: f64,
    cold_slots: f64,
    /// The mean duration and the wait limit, in steps.
    duration: f64,
    wait_limit: u64,
    times: RequestTimes,
    pub(super) queue: Queue,
    /// Requests at pods, and the steps at which they end.
    served: f64,
    ending: BTreeMap<u64, f64>,
    /// The load that must still accumulate before the next whole request.
    until_next: f64,
    random: Random,
    /// The current second so far.
    pub(super) sums: Sums,
}

impl Traffic {
    pub(super) fn new(scenario: &Scenario) -> Traffic {
        let requests = scenario.requests;
        let seed = if let Arrivals::Poisson(seed) = requests.arrivals { seed } else { 0 };
        Traffic {
            requests,
            habits: scenario.habits,
            slots: 0.0,
            cold_slots: 0.0,
            duration: requests.duration * STEPS as f64,
            wait_limit: steps(requests.wait_limit.as_secs_f64()),
            times: RequestTimes::new(scenario),
            queue: Queue::default(),
            served: 0.0,
            ending: BTreeMap::new(),
            until_next: 0.5,
            random: Random::new(seed),
            sums: Sums::default(),
        }
    }

    /// The requests in progress, including waiting ones.
    pub(super) fn inside(&self) -> f64 {
        self.served + self.queue.len()
    }

    /// Advances by one step and returns the requests that arrived.
    pub(super) fn step(&mut self, step: u64, offered: f64, slots: f64) -> f64 {
        let is_fluid = self.requests.arrivals == Arrivals::Fluid;
        if is_fluid {
            self.spread(step, slots);
        }
        let inside_before = self.inside();
        let served_before = self.served;
        if is_fluid {
            self.served -= self.served / self.duration.max(1.0);
        } else {
            self.end_requests(step);
        }
        if self.habits.warm_up > 0.0 && slots.is_finite() {
            self.cold_slots = (self.cold_slots + slots - self.slots).max(0.0);
            self.slots = slots;
        }
        let free = (slots - self.served).max(0.0);
        let (arrived, started) = match self.requests.clients {
            Clients::Open => (self.arrive(step, offered), self.start_waiting(step, free)),
            Clients::Closed => self.serve_clients(step, offered, free),
        };
        self.queue.reject(step, self.wait_limit, self.requests.held_max);
        if is_fluid && offered == 0.0 && self.inside() < DRAINED {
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
            self.queue.put_back(Batch { arrived: step, amount: self.served - served, duration: self.duration });
        }
        self.served = served;
    }

    /// Queues a step's arrivals and returns their number.
    fn arrive(&mut self, step: u64, offered: f64) -> f64 {
        let offered = match self.habits.paced_at {
            None => offered,
            Some(at) if step % STEPS == at => offered * STEPS as f64,
            Some(_) => 0.0,
        };
        let arrived = self.arrivals(offered / self.duration);
        let group = self.times.group(arrived).unwrap_or(arrived);
        let mut left = arrived;
        while left > 0.0 {
            let amount = group.min(left);
            self.queue.push(Batch { arrived: step, amount, duration: self.times.next(step, amount) });
            left -= amount;
        }
        arrived
    }

    /// Gives the free slots to the oldest requests, and returns how many started.
    fn start_waiting(&mut self, step: u64, mut free: f64) -> f64 {
        let mut started = 0.0;
        while free > EPSILON
            && let Some(Batch { mut amount, mut duration, .. }) = self.queue.oldest()
        {
            if self.cold_slots > EPSILON {
                amount = amount.min(self.cold_slots).min(free);
                duration += self.habits.warm_up * STEPS as f64;
                self.cold_slots -= amount;
            }
            let amount = amount.min(free / slot_share(duration));
            self.queue.pop(step, amount);
            free -= self.begin_requests(step, amount, duration);
            started += amount;
        }
        started
    }

    /// Gives the free slots to clients that send one request after the other. Returns the requests
    /// that arrived, and those that started.
    fn serve_clients(&mut self, step: u64, clients: f64, free: f64) -> (f64, f64) {
        let unserved = (clients - self.served).max(0.0);
        let admitted = free.min(unserved);
        let group = self.times.group(admitted);
        let mut left = admitted;
        let mut started = 0.0;
        while left > EPSILON {
            let duration = self.times.next(step, group.unwrap_or(left));
            let fitting = left / slot_share(duration);
            let amount = group.map_or(fitting, |group| group.min(fitting));
            left -= self.begin_requests(step, amount, duration);
            started += amount;
        }
        let change = started + (unserved - admitted) - self.queue.len();
        let arrived = change.max(0.0);
        let abandoned = (-change).max(0.0);
        self.queue.push(Batch { arrived: step, amount: arrived, duration: self.duration });
        self.queue.pop(step, started + abandoned);
        (arrived, started)
    }

    /// Returns the slots that the requests take in this step. They are split between the two steps
    /// around their end, which keeps their mean duration.
    fn begin_requests(&mut self, step: u64, amount: f64, duration: f64) -> f64 {
        let end = step + duration as u64;
        let late = duration.fract();
        for (end, amount) in [(end, amount * (1.0 - late)), (end + 1, amount * late)] {
            if end > step && amount > 0.0 && self.requests.arrivals != Arrivals::Fluid {
                *self.ending.entry(end).or_default() += amount;
            }
        }
        let slots = amount * slot_share(duration);
        self.served += slots;
        slots
    }

    fn end_requests(&mut self, step: u64) {
        if let Some(amount) = self.ending.remove(&step) {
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
            Arrivals::Poisson(_) if mean > POISSON_MAX => (mean + self.random.normal() * mean.sqrt()).round().max(0.0),
            Arrivals::Poisson(_) => {
                let mut arrived = 0.0;
                self.until_next -= mean;
                while self.until_next < 0.0 {
                    self.until_next += self.random.exponential();
                    arrived += 1.0;
                }
                arrived
            }
        }
    }
}

/// A request shorter than a step holds its slot for only a part of it.
fn slot_share(duration: f64) -> f64 {
    duration.min(1.0)
}
