//! What the activator and the sidecars do with a request.
//!
//! A sidecar hands back what it has no slot for, so the activator's gate stands for all of them. Only with
//! [`Overload::overbooking`](crate::scenario::overload::Overload::overbooking) or with direct callers has each pod a
//! gate too.

use super::clients::{Attempt, End};
use super::gate::{ACTIVATOR, Passage, Place};
use super::{Event, Request, Requests, moment};
use crate::scenario::overload::{Disconnect, RequestKind, Route};
use policy::admission::abandoned::HOLDS_WITHOUT_LIMIT_MAX;
use policy::admission::admit::{Claim, PodKey, Slot, Verdict};
use policy::admission::list::Key;
use std::time::Duration;

impl Requests {
    pub(super) fn receive(&mut self, attempt: Attempt) {
        self.sums.arrived += 1.0;
        self.waits.arrived += 1.0;
        let key = self.requests.insert(Request {
            attempt,
            passages: Vec::new(),
            at_pod: None,
            has_worker: false,
            job: None,
            has_head: false,
            has_client: true,
        });
        self.waiting.insert(key, self.now);
        if attempt.timeout.is_finite() {
            self.after(attempt.timeout, Event::ClientTimeout(key));
        }
        let chosen = if attempt.route == Route::Balanced { None } else { self.ready_pod(attempt.pod_draw) };
        match chosen {
            Some((_, Some(sidecar))) if attempt.route == Route::Direct => self.enter(key, sidecar, None),
            _ => self.enter(key, ACTIVATOR, chosen.map(|(pod, _)| pod)),
        }
    }

    /// Returns the key and the gate of the ready pod that `draw` selects.
    fn ready_pod(&self, draw: u64) -> Option<(PodKey, Option<usize>)> {
        let ready = || self.pods.iter().filter(|pod| pod.is_ready);
        let index = (draw >> 32).checked_rem(ready().count() as u64)?;
        ready().nth(index as usize).map(|pod| (pod.key, pod.gate))
    }

    fn enter(&mut self, key: Key, index: usize, pinned_to: Option<PodKey>) {
        let Some(request) = self.requests.get(key) else { return };
        let gate = &mut self.gates[index];
        let now = moment(self.now);
        let draw = self.random.bits();
        let client = self.model.has_rules.then_some(request.attempt.address);
        let pinned = pinned_to.and_then(|pod| gate.admission.ask_pinned_for(|| client, pod, now, &mut gate.woken));
        let verdict = pinned.unwrap_or_else(|| match client {
            Some(client) => gate.admission.ask_for(client, now, draw, &mut gate.woken),
            None => gate.admission.ask(now, draw),
        });
        self.follow(key, index, verdict);
    }

    /// Acts on a gate's verdict for a request that has just reached it.
    pub(super) fn follow(&mut self, key: Key, index: usize, verdict: Verdict) {
        let Some(request) = self.requests.get_mut(key) else { return };
        let gate = &mut self.gates[index];
        let passage = Passage { gate: index, arrived: self.now, place: Place::Left, granted: None };
        match verdict {
            Verdict::Go(slot) => {
                request.passages.push(passage);
                self.forward(key, slot, None);
            }
            Verdict::Wait(ticket) => {
                request.passages.push(Passage { place: Place::Queued(ticket), ..passage });
                gate.queued.insert(ticket, key);
                self.after(self.scenario.requests.wait_limit.as_secs_f64(), Event::WaitLimit(key));
            }
            Verdict::Refuse(_) => {
                // Refusals at the door would make the waits of the others look short.
                if request.passages.is_empty() {
                    self.waiting.remove(&key);
                }
                self.refuse(key);
            }
        }
    }

    /// Acts on the waits that the gates have ended.
    pub(super) fn dispatch(&mut self) {
        self.claim_slots();
        if self.has_direct_callers() {
            self.poll_full_pods();
            self.claim_slots();
        }
    }

    fn claim_slots(&mut self) {
        for index in 0..self.gates.len() {
            for ticket in std::mem::take(&mut self.gates[index].woken) {
                let Some(key) = self.gates[index].queued.remove(&ticket) else { continue };
                match self.gates[index].admission.claim(ticket) {
                    Claim::Go(slot) => self.forward(key, slot, Some(self.now)),
                    Claim::Refused(_) | Claim::Pending => self.refuse(key),
                }
            }
        }
    }

    fn forward(&mut self, key: Key, slot: Slot, granted: Option<f64>) {
        let Some(request) = self.requests.get_mut(key) else { return };
        let Some(passage) = request.passages.last_mut() else { return };
        passage.place = Place::Running(slot);
        passage.granted = granted;
        let gate = passage.gate;
        if gate != ACTIVATOR {
            let pod = self.pods.iter().position(|pod| pod.gate == Some(gate));
            return pod.into_iter().for_each(|pod| self.deliver(key, pod));
        }
        self.sums.started += 1.0;
        self.sums.responses.arrived += 1;
        self.served += 1;
        let Some(pod) = self.pods.iter().rposition(|pod| pod.key == slot.pod) else { return };
        match self.pods[pod].gate {
            Some(sidecar) if self.has_direct_callers() => self.offer(key, slot, sidecar),
            Some(sidecar) => self.enter(key, sidecar, None),
            None => self.deliver(key, pod),
        }
    }

    fn refuse(&mut self, key: Key) {
        self.note_wait(key);
        self.release(key);
        let Some(request) = self.requests.remove(key) else { return };
        self.waits.rejected += 1.0;
        self.conclude(request.attempt, End::Failed);
    }

    /// The wait limit has passed.
    pub(super) fn end_wait(&mut self, key: Key) {
        if self.requests.get(key).is_some_and(|request| request.at_pod.is_none()) {
            self.refuse(key);
        }
    }

    pub(super) fn client_leaves(&mut self, key: Key) {
        self.note_wait(key);
        let Some(request) = self.requests.get(key) else { return };
        if self.model.has_rules {
            for (passage, slot, granted) in waited_for(request, self.has_direct_callers()) {
                let admission = &mut self.gates[passage.gate].admission;
                admission.note_departure(slot, moment(passage.arrived), moment(granted), moment(self.now));
            }
        }
        let Request { attempt, at_pod, has_head, .. } = *request;
        self.conclude(attempt, End::GaveUp);
        let Some((pod, _)) = at_pod else {
            self.release(key);
            self.requests.remove(key);
            return;
        };
        self.sums.responses.abandoned += u32::from(!has_head);
        // A stream's app finds out when it writes.
        let disconnect = if has_head { Disconnect::Cancels } else { self.model.app.disconnect };
        let has_place =
            self.scenario.service.container_concurrency > 0 || self.pods[pod].holds.len() < HOLDS_WITHOUT_LIMIT_MAX;
        match (disconnect, attempt.kind) {
            (Disconnect::Cancels, _) | (Disconnect::Closes, RequestKind::LongPoll) => return self.cancel(key),
            (Disconnect::Ignores, _) if self.model.has_rules && has_place => self.hold(key, pod),
            (Disconnect::Ignores | Disconnect::Closes, _) => self.release(key),
        }
        self.requests.get_mut(key).into_iter().for_each(|request| request.has_client = false);
    }

    /// Keeps an abandoned request's slot in the last gate.
    fn hold(&mut self, key: Key, pod: usize) {
        match self.pods[pod].gate {
            Some(_) if self.requests.get(key).is_some_and(|request| request.attempt.route == Route::Direct) => {}
            Some(_) => self.leave_gate(key, 0),
            None => self.served -= 1,
        }
        self.pods[pod].holds.push((key, self.now));
        self.after(self.pods[pod].times.hold().as_secs_f64(), Event::HoldEnds(key));
    }

    /// The app sends the head of its response.
    pub(super) fn begin_response(&mut self, key: Key, is_error: bool) {
        let Some(request) = self.requests.get_mut(key).filter(|request| !request.has_head) else { return };
        request.has_head = true;
        let Some((pod, sent)) = request.at_pod else { return };
        let has_client = request.has_client;
        let is_held = self.pods[pod].holds.iter().any(|(held, _)| *held == key);
        if !has_client && !is_held {
            return;
        }
        let took = self.now - sent;
        self.pods[pod].times.note(Duration::from_secs_f64(took));
        while let Some(&(overtaken, _)) = self.pods[pod].holds.first().filter(|(_, left)| *left < sent) {
            self.release(overtaken);
        }
        let activator = &mut self.gates[ACTIVATOR];
        if !has_client {
            self.sums.responses.note_late_response(Duration::from_secs_f64(took));
        } else if !is_error {
            activator.admission.note_success(self.pods[pod].key, &mut activator.woken);
            self.sums.responses.note_response((took * 1e6) as u32);
        } else if self.model.has_rules {
            activator.admission.note_error(self.pods[pod].key, moment(self.now));
        }
    }

    /// The app's response is complete.
    pub(super) fn respond(&mut self, key: Key, is_error: bool) {
        self.begin_response(key, is_error);
        if let Some(request) = self.requests.get(key).filter(|request| request.has_client) {
            for (passage, slot, _) in waited_for(request, self.has_direct_callers()) {
                self.gates[passage.gate].admission.note_served(slot);
            }
            self.conclude(request.attempt, if is_error { End::Failed } else { End::Served });
        }
        self.finish(key);
    }

    /// Takes a request out of the queues and slots that it still has.
    pub(super) fn release(&mut self, key: Key) {
        let Some(request) = self.requests.get(key) else { return };
        let passages = request.passages.len();
        if let Some((pod, _)) = request.at_pod {
            self.pods[pod].holds.retain(|(held, _)| *held != key);
        }
        (0..passages).for_each(|passage| self.leave_gate(key, passage));
    }

    fn leave_gate(&mut self, key: Key, passage: usize) {
        let Some(request) = self.requests.get_mut(key) else { return };
        let passage = &mut request.passages[passage];
        let gate = &mut self.gates[passage.gate];
        let is_activator = passage.gate == ACTIVATOR;
        match std::mem::replace(&mut passage.place, Place::Left) {
            Place::Queued(ticket) => {
                gate.queued.remove(&ticket);
                gate.admission.abandon(ticket, &mut gate.woken);
            }
            Place::Running(slot) => {
                gate.admission.release(slot, &mut gate.woken);
                self.served -= usize::from(is_activator && request.has_client);
            }
            Place::Left => {}
        }
    }
}

/// Returns the slots that a request had to wait for, and when it got each. An offer's wait at a sidecar does not count.
fn waited_for(request: &Request, is_offered: bool) -> impl Iterator<Item = (&Passage, Slot, f64)> {
    let counted = if is_offered { 1 } else { request.passages.len() };
    request.passages.iter().take(counted).filter_map(|passage| match passage.place {
        Place::Running(slot) => Some((passage, slot, passage.granted?)),
        Place::Queued(_) | Place::Left => None,
    })
}
