//! How the activator gets slots at pods that direct callers use too: by offers, handbacks and polls.

use super::gate::{ACTIVATOR, Place};
use super::{Requests, moment};
use crate::scenario::overload::Route;
use policy::admission::admit::{Slot, Verdict};
use policy::admission::list::Key;
use std::time::Duration;

impl Requests {
    pub(super) fn has_direct_callers(&self) -> bool {
        self.model.crowds.iter().any(|crowd| crowd.route == Route::Direct)
    }

    /// Sends a request that has one of the activator's slots to the pod's `sidecar`.
    pub(super) fn offer(&mut self, key: Key, slot: Slot, sidecar: usize) {
        let Some(request) = self.requests.get(key) else { return };
        let now = moment(self.now);
        let waited = now.since(moment(request.passages[0].arrived));
        let has_alternative = !slot.is_pinned() && self.gates[ACTIVATOR].admission.has_free_pod_besides(slot.pod);
        if let Some(own_slot) = self.gates[sidecar].admission.try_take(now, 0) {
            self.follow(key, sidecar, Verdict::Go(own_slot));
        } else if !has_alternative && self.has_turn(sidecar, waited) {
            let verdict = self.gates[sidecar].admission.ask_first(now);
            self.follow(key, sidecar, verdict);
        } else {
            self.hand_back(key, slot);
        }
    }

    fn has_turn(&self, sidecar: usize, waited: Duration) -> bool {
        self.model.has_rules && self.gates[sidecar].admission.is_turn_of(waited, moment(self.now))
    }

    fn hand_back(&mut self, key: Key, slot: Slot) {
        let Some(request) = self.requests.get_mut(key) else { return };
        let activator = &mut self.gates[ACTIVATOR];
        activator.admission.note_full(slot.pod);
        let ticket = match slot.is_pinned() {
            true => activator.admission.hand_back_pinned(slot, &mut activator.woken),
            false => activator.admission.hand_back(slot, &mut activator.woken),
        };
        if self.model.has_rules {
            activator.admission.identify(ticket, request.attempt.address);
        }
        activator.queued.insert(ticket, key);
        request.passages[0].place = Place::Queued(ticket);
        self.served -= 1;
    }

    /// Gives the activator a slot at each full pod whose sidecar would end a poll now.
    pub(super) fn poll_full_pods(&mut self) {
        for pod in &self.pods {
            let Some(sidecar) = pod.gate else { continue };
            let Some(waited) = self.gates[ACTIVATOR].admission.continue_polling(pod.key, moment(self.now)) else {
                continue;
            };
            if self.gates[sidecar].admission.free() != Some(0) || self.has_turn(sidecar, waited) {
                let activator = &mut self.gates[ACTIVATOR];
                activator.admission.note_free(pod.key, 1, &mut activator.woken);
            }
        }
    }
}
