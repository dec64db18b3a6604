//! Chooses the pod for a request, and keeps requests from pods that respond with errors.

use super::{Admission, Pod, PodKey, Ticket};
use crate::admission::eject::{FailureKind, may_eject};
use crate::admission::list::Key;
use crate::admission::pick::{Candidate, Rule, pick};
use crate::admission::server_errors::{Streak, WAIT_MAX};
use model::moment::Moment;
use std::time::Duration;

impl Admission {
    /// Counts a server error from a pod's app. Returns the length of the ejection, if this error ejects the pod.
    ///
    /// The caller must call [`Admission::advance`] often during the ejection, and at its end.
    #[doc(hidden)]
    pub fn note_error(&mut self, pod: PodKey, now: Moment) -> Option<Duration> {
        // Server errors eject at most half of the pods, as timeouts do.
        let is_allowed = may_eject(FailureKind::Late, self.order.len(), self.unavailable_pods());
        let state = self.pods.get_mut(pod.0).filter(|state| !state.removed)?;
        self.has_streaks = true;
        self.depends_on_time = true;
        let streak = state.streak.get_or_insert_with(|| Box::new(Streak::new(now, self.balance)));
        streak.extend();
        self.balance -= 1;
        if !is_allowed || !streak.deserves_ejection(now, self.balance) {
            return None;
        }
        Some(streak.eject(now, self.balance))
    }

    /// Counts a good response from a pod's app, which ends the pod's streak of errors and any ejection for them.
    #[doc(hidden)]
    pub fn note_success(&mut self, pod: PodKey, woken: &mut Vec<Ticket>) {
        if let Some(state) = self.pods.get_mut(pod.0) {
            state.streak = None;
        }
        self.balance += 1;
        self.hand_out(woken);
    }

    /// Returns whether some pod may have a streak of errors. If not, the caller can skip [`Admission::note_success`].
    #[doc(hidden)]
    pub fn has_errors(&self) -> bool {
        self.has_streaks
    }

    /// Ends the ejections whose time is up, and recomputes `has_streaks`.
    ///
    /// Other failures may have left more than half of the pods unavailable. Ejections then end early, to make up for
    /// the excess.
    pub(super) fn readmit(&mut self) {
        let mut excess = self.unavailable_pods().saturating_sub(self.order.len() / 2);
        self.has_streaks = false;
        for key in &self.order {
            let Some(streak) = self.pods.get_mut(key.0).and_then(|pod| pod.streak.as_mut()) else { continue };
            let is_needed = excess > 0 && streak.is_ejected();
            if is_needed {
                excess -= 1;
            }
            streak.readmit(self.now, is_needed);
            self.has_streaks = true;
        }
    }

    /// Chooses a pod that has a free slot.
    pub(super) fn choose(&mut self, draw: u64) -> Option<PodKey> {
        // A single pod is the common case, in the sidecar and for most local services.
        if let [only] = self.order[..] {
            return self.pods.get(only.0)?.is_free().then_some(only);
        }
        self.pick(self.rule, draw, |pod| pod.is_free() && !pod.is_ejected())
    }

    /// Returns an ejected pod with a free slot and the oldest request, once that request has waited [`WAIT_MAX`].
    ///
    /// The ejection may be a mistake, and this limits what the mistake costs.
    pub(super) fn ejected_pod_for_oldest(&mut self, draw: u64) -> Option<(PodKey, Key)> {
        if !self.has_streaks {
            return None;
        }
        let waited = self.now.since(self.oldest_since()?);
        if waited < WAIT_MAX {
            return None;
        }
        let pod = self.pick(self.rule, draw, Pod::is_free)?;
        Some((pod, self.queue.oldest()?))
    }

    /// Chooses by `rule` among the pods for which `is_eligible` holds.
    pub(super) fn pick(&mut self, rule: Rule, draw: u64, is_eligible: impl Fn(&Pod) -> bool) -> Option<PodKey> {
        self.candidates.clear();
        self.candidates.extend(self.order.iter().map(|key| match self.pods.get(key.0) {
            Some(pod) => Candidate { in_flight: pod.in_flight, free: is_eligible(pod) },
            None => Candidate { in_flight: 0, free: false },
        }));
        let index = pick(rule, &self.candidates, &mut self.cursor, draw)?;
        Some(self.order[index])
    }

    /// Counts the pods that are suspended, or ejected for server errors.
    fn unavailable_pods(&self) -> usize {
        self.current_pods().filter(|pod| pod.suspended || pod.is_ejected()).count()
    }
}
