//! Clients, which send requests, give up and try again.

use super::{Event, Requests};
use crate::model::{STEP_SECONDS, STEPS};
use crate::random::Random;
use crate::scenario::overload::{RequestKind, Route};
use crate::scenario::{Arrivals, Clients};
use std::net::{IpAddr, Ipv4Addr};

/// The pause before a retry.
const RETRY_PAUSE: f64 = 0.2;
/// The pause of a closed loop after a failure.
const LOOP_PAUSE: f64 = 0.05;

/// What a client wanted, and what came of it after all its tries.
#[derive(Clone, Copy, Debug)]
pub struct Call {
    pub crowd: u8,
    pub end: End,
    pub began: f32,
    pub took: f32,
    /// The time that it needs at a pod.
    pub work: f32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    Served,
    GaveUp,
    /// With an error of a pod, or a refusal.
    Failed,
    /// With an error that any pod would have given.
    Doomed,
}

/// One try of a call.
#[derive(Clone, Copy, Debug)]
pub(super) struct Attempt {
    crowd: usize,
    pub(super) kind: RequestKind,
    pub(super) route: Route,
    /// Random bits that choose the pod, where the route leaves that to the client.
    pub(super) pod_draw: u64,
    pub(super) address: IpAddr,
    pub(super) work: f64,
    pub(super) timeout: f64,
    began: f64,
    tries_left: u32,
    is_closed: bool,
}

/// The state of a crowd.
#[derive(Debug)]
pub(super) struct Source {
    /// A crowd has random numbers of its own, so that every policy meets the same requests.
    random: Random,
    /// The load that must still accumulate before its next request.
    until_next: f64,
    /// Its closed clients that have a call, and those that should.
    active: u32,
    wanted: u32,
    calls: u32,
}

impl Source {
    pub(super) fn new(random: Random) -> Source {
        Source { random, until_next: 0.0, active: 0, wanted: 0, calls: 0 }
    }
}

impl Requests {
    /// Schedules the first tries of this step.
    pub(super) fn plan_arrivals(&mut self, offered: f64) {
        let requests = self.scenario.requests;
        for index in 0..self.sources.len() {
            let crowd = &self.model.crowds[index];
            let load = offered * crowd.share;
            let burst = crowd.burst;
            let is_closed = requests.clients == Clients::Closed && crowd.path == RequestKind::Work;
            self.sources[index].wanted = crowd.closed + if is_closed { load.round() as u32 } else { 0 };
            while self.sources[index].active < self.sources[index].wanted {
                self.sources[index].active += 1;
                self.call(index, 0.0, true);
            }
            let mean = if is_closed { 0.0 } else { load / requests.duration / f64::from(burst) * STEP_SECONDS };
            while self.sources[index].until_next < mean {
                let delay = self.sources[index].until_next / mean * STEP_SECONDS;
                (0..burst).for_each(|_| self.call(index, delay, false));
                self.sources[index].until_next += match requests.arrivals {
                    Arrivals::Poisson(_) => self.sources[index].random.exponential(),
                    Arrivals::Even | Arrivals::Fluid => 1.0,
                };
            }
            self.sources[index].until_next -= mean;
        }
    }

    fn call(&mut self, index: usize, delay: f64, is_closed: bool) {
        let crowd = &self.model.crowds[index];
        let Source { random, calls, .. } = &mut self.sources[index];
        let began = self.now + delay;
        let work = match &crowd.duration {
            Some(duration) => duration.draw(random).unwrap_or(f64::INFINITY),
            None => self.times.next((began * STEPS as f64) as u64, 1.0) / STEPS as f64,
        };
        let slowdown = self.model.app.slowdown.as_ref().filter(|(during, _)| during.contains(&began));
        let failures = &self.model.failures;
        let is_doomed = failures.during.contains(&began) && random.uniform() < failures.everywhere;
        *calls += 1;
        let own_address = (index as u32 + 1) << 24 | *calls;
        let attempt = Attempt {
            crowd: index,
            kind: if is_doomed { RequestKind::Broken } else { crowd.path },
            route: crowd.route,
            pod_draw: if matches!(crowd.route, Route::Sticky | Route::Direct) { random.bits() } else { 0 },
            address: Ipv4Addr::from(crowd.address.map_or(own_address, u32::from)).into(),
            work: work * slowdown.map_or(1.0, |(_, factor)| *factor),
            timeout: crowd.timeout.as_ref().and_then(|timeout| timeout.draw(random)).unwrap_or(f64::INFINITY),
            began,
            tries_left: crowd.tries - 1,
            is_closed,
        };
        self.after(delay, Event::Send(attempt));
    }

    /// A client learns what came of its try.
    pub(super) fn conclude(&mut self, attempt: Attempt, end: End) {
        if end != End::Served && attempt.tries_left > 0 {
            return self.after(RETRY_PAUSE, Event::Send(Attempt { tries_left: attempt.tries_left - 1, ..attempt }));
        }
        self.calls.push(Call {
            crowd: attempt.crowd as u8,
            end: if attempt.kind == RequestKind::Broken { End::Doomed } else { end },
            began: attempt.began as f32,
            took: (self.now - attempt.began) as f32,
            work: attempt.work as f32,
        });
        let source = &mut self.sources[attempt.crowd];
        match attempt.is_closed {
            true if source.active > source.wanted => source.active -= 1,
            true => self.call(attempt.crowd, if end == End::Served { 0.0 } else { LOOP_PAUSE }, true),
            false => {}
        }
    }
}
