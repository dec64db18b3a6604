//! Chooses the pod for a request, and ejects pods that have a *streak* of server errors (see `server_errors.rs`).

use super::{Admission, Pod, PodKey, Ticket};
use crate::admission::eject::{FailureKind, may_eject};
use crate::admission::list::Key;
use crate::admission::pick::{Candidate, Rule, pick};
use crate::admission::server_errors::{Streak, WAIT_MAX};
use model::moment::Moment;
use std::time::Duration;

/// After so many refusals in a row, a pod's low load no longer speaks for it.
const REFUSALS_MIN: u8 = 3;

impl Admission {
    /// Counts a server error from a pod's app. Returns the length of the ejection, if this error ejects the pod.
    ///
    /// The caller must call [`Admission::advance`] often during the ejection, and at its end.
    #[doc(hidden)]
    pub fn note_error(&mut self, key: PodKey, now: Moment) -> Option<Duration> {
        // Server errors follow the rule for timeouts (`Late`), which ejects at most half of the pods.
        let is_ejection_allowed = may_eject(FailureKind::Late, self.pod_order.len(), self.unavailable_pods());
        let pod = self.pods.get_mut(key.0).filter(|pod| !pod.removed)?;
        self.has_streaks = true;
        self.depends_on_time = true;
        pod.refusals = pod.refusals.saturating_add(1);
        let streak = pod.streak.get_or_insert_with(|| Box::new(Streak::new(now, self.response_balance)));
        streak.extend();
        self.response_balance -= 1;
        if !is_ejection_allowed || !streak.deserves_ejection(now, self.response_balance) {
            return None;
        }
        Some(streak.eject(now, self.response_balance))
    }

    /// Counts a good response from a pod's app, which ends the pod's streak of errors and any ejection for them.
    #[doc(hidden)]
    pub fn note_success(&mut self, key: PodKey, woken: &mut Vec<Ticket>) {
        if let Some(pod) = self.pods.get_mut(key.0) {
            pod.streak = None;
            pod.refusals = 0;
        }
        self.response_balance += 1;
        self.grant_free_slots(woken);
    }

    /// Counts an error that may be the client's, such as 429. For ejections it is a good response.
    #[doc(hidden)]
    pub fn note_refusal(&mut self, key: PodKey, woken: &mut Vec<Ticket>) {
        let refusals = self.pods.get(key.0).map_or(0, |pod| pod.refusals);
        self.note_success(key, woken);
        if let Some(pod) = self.pods.get_mut(key.0) {
            pod.refusals = refusals.saturating_add(1);
            self.has_streaks = true;
            self.depends_on_time = true;
        }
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
    pub(super) fn end_due_ejections(&mut self) {
        let mut excess = self.unavailable_pods().saturating_sub(self.pod_order.len() / 2);
        self.has_streaks = false;
        for key in &self.pod_order {
            let Some(pod) = self.pods.get_mut(key.0) else { continue };
            self.has_streaks |= pod.refusals > 0;
            let Some(streak) = &mut pod.streak else { continue };
            let ends_early = excess > 0 && streak.is_ejected();
            if ends_early {
                excess -= 1;
            }
            streak.readmit(self.now, ends_early);
        }
    }

    pub(super) fn choose_free_pod(&mut self, draw: u64) -> Option<PodKey> {
        // A single pod is the common case, in the sidecar and for most local services. Its errors cannot keep it
        // ejected, since at most half of the pods may be.
        if let [only] = self.pod_order[..] {
            return self.pods.get(only.0)?.is_free().then_some(only);
        }
        self.choose_pod_where(self.rule, draw, |pod| pod.is_free() && !pod.is_ejected())
    }

    /// Returns an ejected pod with a free slot and the oldest request, once that request has waited [`WAIT_MAX`].
    ///
    /// The ejection may be a mistake, so it must not keep a request waiting for long.
    pub(super) fn ejected_pod_for_oldest(&mut self, draw: u64) -> Option<(PodKey, Key)> {
        if !self.has_streaks {
            return None;
        }
        let oldest = self.queue.oldest()?;
        let waited = self.now.since(self.queue.get(oldest)?.arrived);
        if waited < WAIT_MAX {
            return None;
        }
        let pod = self.choose_pod_where(self.rule, draw, Pod::is_free)?;
        Some((pod, oldest))
    }

    /// Chooses by `rule` among the pods for which `is_eligible` holds.
    pub(super) fn choose_pod_where(
        &mut self,
        rule: Rule,
        draw: u64,
        is_eligible: impl Fn(&Pod) -> bool,
    ) -> Option<PodKey> {
        self.candidates.clear();
        self.candidates.extend(self.pod_order.iter().map(|key| match self.pods.get(key.0) {
            Some(pod) => Candidate { in_flight: pod.in_flight, free: is_eligible(pod) },
            None => Candidate { in_flight: 0, free: false },
        }));
        let mut index = pick(rule, &self.candidates, &mut self.cursor, draw)?;
        if self.has_streaks
            && rule == Rule::LeastOfTwo
            && self.pods.get(self.pod_order[index].0)?.refusals >= REFUSALS_MIN
        {
            // A pod that refuses at once always has the lower load. In a tie, it gets only its turn.
            for candidate in &mut self.candidates {
                candidate.in_flight = 0;
            }
            index = pick(rule, &self.candidates, &mut self.cursor, draw)?;
        }
        Some(self.pod_order[index])
    }

    /// Counts the pods that are suspended, or ejected for server errors.
    fn unavailable_pods(&self) -> usize {
        self.current_pods().filter(|pod| pod.suspended || pod.is_ejected()).count()
    }
}
