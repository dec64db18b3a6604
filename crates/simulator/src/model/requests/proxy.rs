//! What the activator and the sidecars do with a request. One admission state stands for all of them.

use super::clients::{Attempt, End};
use super::{Event, Request, Requests, moment};
use crate::model::steps;
use policy::admission::abandoned::{HOLD_MAX, UNLIMITED_MAX};
use policy::admit::{Claim, Slot, Verdict};
use policy::list::Key;

impl Requests {
    pub(super) fn receive(&mut self, attempt: Attempt) {
        self.sums.arrived += 1.0;
        self.waits.arrived += 1.0;
        let now = moment(self.now);
        let draw = self.random.bits();
        let verdict = match self.model.has_rules {
            true => self.admission.ask_for(attempt.address, now, draw, &mut self.woken),
            false => self.admission.ask(now, draw),
        };
        let key = self.requests.insert(Request {
            attempt,
            arrived: self.now,
            ticket: if let Verdict::Wait(ticket) = verdict { Some(ticket) } else { None },
            has_waited: matches!(verdict, Verdict::Wait(_)),
            slot: None,
            at_pod: None,
            has_worker: false,
            job: None,
            has_client: true,
        });
        if attempt.timeout.is_finite() {
            self.after(attempt.timeout, Event::ClientTimeout(key));
        }
        match verdict {
            Verdict::Go(slot) => self.forward(key, slot),
            Verdict::Wait(ticket) => {
                self.queued.insert(ticket, key);
                self.after(self.scenario.requests.wait_limit.as_secs_f64(), Event::WaitLimit(key));
            }
            Verdict::Refuse(_) => self.refuse(key),
        }
    }

    /// Acts on the waits that the admission state has ended.
    pub(super) fn dispatch(&mut self) {
        for ticket in std::mem::take(&mut self.woken) {
            let Some(key) = self.queued.remove(&ticket) else { continue };
            match self.admission.claim(ticket) {
                Claim::Go(slot) => self.forward(key, slot),
                Claim::Refused(_) | Claim::Pending => self.refuse(key),
            }
        }
    }

    fn forward(&mut self, key: Key, slot: Slot) {
        let Some(request) = self.requests.get_mut(key) else { return };
        request.ticket = None;
        request.slot = Some(slot);
        self.waits.note(steps(self.now - request.arrived), 1.0);
        self.sums.started += 1.0;
        self.sums.responses.arrived += 1;
        self.deliver(key, slot.pod);
    }

    fn refuse(&mut self, key: Key) {
        let Some(request) = self.requests.remove(key) else { return };
        self.waits.rejected += 1.0;
        self.conclude(request.attempt, End::Failed);
    }

    /// The wait limit has passed.
    pub(super) fn end_wait(&mut self, key: Key) {
        if self.leave_queue(key) {
            self.refuse(key);
        }
    }

    /// False if the request is not in the queue.
    fn leave_queue(&mut self, key: Key) -> bool {
        let Some(request) = self.requests.get_mut(key) else { return false };
        let Some(ticket) = request.ticket.take() else { return false };
        self.waits.note(steps(self.now - request.arrived), 1.0);
        self.queued.remove(&ticket);
        self.admission.abandon(ticket, &mut self.woken);
        true
    }

    pub(super) fn client_leaves(&mut self, key: Key) {
        let Some(&Request { attempt, arrived, has_waited, at_pod, .. }) = self.requests.get(key) else { return };
        self.conclude(attempt, End::GaveUp);
        if has_waited && self.model.has_rules {
            self.admission.note_departure(moment(arrived), moment(self.now));
        }
        if self.leave_queue(key) {
            self.requests.remove(key);
            return;
        }
        self.requests.get_mut(key).into_iter().for_each(|request| request.has_client = false);
        let Some((pod, _)) = at_pod else { return };
        let has_place = self.scenario.service.container_concurrency > 0 || self.pods[pod].abandoned < UNLIMITED_MAX;
        self.pods[pod].abandoned += 1;
        self.abandoned += 1;
        self.sums.responses.abandoned += 1;
        if self.model.app.cancels {
            self.cancel(key);
        } else if self.model.has_rules && has_place {
            self.after(HOLD_MAX.as_secs_f64(), Event::HoldEnds(key));
        } else {
            self.release(key);
        }
    }

    /// The app has responded.
    pub(super) fn respond(&mut self, key: Key, is_error: bool) {
        if let Some(&Request { attempt, slot: Some(slot), at_pod: Some((_, since)), has_client: true, .. }) =
            self.requests.get(key)
        {
            if !is_error {
                self.admission.note_success(slot.pod, &mut self.woken);
                self.sums.responses.note_response(((self.now - since) * 1e6) as u32);
            } else if self.model.has_rules
                && let Some(backoff) = self.admission.note_error(slot.pod, moment(self.now))
            {
                self.after(backoff.as_secs_f64() + 1e-6, Event::EjectionEnds);
            }
            self.conclude(attempt, if is_error { End::Failed } else { End::Served });
        }
        self.finish(key);
    }

    /// Frees a request's slot, if it still has one.
    pub(super) fn release(&mut self, key: Key) {
        let Some(request) = self.requests.get_mut(key) else { return };
        let Some(slot) = request.slot.take() else { return };
        if !request.has_client
            && let Some((pod, _)) = request.at_pod
        {
            self.pods[pod].abandoned -= 1;
            self.abandoned -= 1;
        }
        self.admission.release(slot, &mut self.woken);
    }
}
