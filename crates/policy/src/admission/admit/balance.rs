//! Chooses the pod for a request, and keeps requests from pods that respond with errors.

use super::{Admission, Pod, PodKey, Ticket};
use crate::admission::server_errors::Streak;
use crate::eject::{FailureKind, may_eject};
use crate::pick::{Candidate, Rule, pick};
use model::moment::Moment;
use std::time::Duration;

impl Admission {
    /// Counts a server error from a pod's app. If that ejects the pod, the caller must call [`Admission::advance`]
    /// after the returned time.
    #[doc(hidden)]
    pub fn note_error(&mut self, pod: PodKey, now: Moment) -> Option<Duration> {
        // If all pods fail, the cause is a dependency or the requests, and an ejection would only cost capacity.
        let has_alternative =
            self.listed().any(|(key, other)| key != pod && !other.suspended && other.streak.is_none());
        let may_eject = has_alternative && may_eject(FailureKind::Late, self.order.len(), self.out());
        let state = self.pods.get_mut(pod.0).filter(|state| !state.removed)?;
        self.has_streaks = true;
        let streak = state.streak.get_or_insert_with(|| Box::new(Streak::new(now)));
        (streak.extend(now) && may_eject).then(|| streak.eject(now))
    }

    /// A good response from a pod's app ends its errors in a row, and the ejection for them.
    #[doc(hidden)]
    pub fn note_success(&mut self, pod: PodKey, woken: &mut Vec<Ticket>) {
        if let Some(state) = self.pods.get_mut(pod.0) {
            state.streak = None;
        }
        self.hand_out(woken);
    }

    /// False if [`Admission::note_success`] would change nothing.
    #[doc(hidden)]
    pub fn has_errors(&self) -> bool {
        self.has_streaks
    }

    /// Ends the ejections whose time is up, and those that other pods' failures have put beyond half of the pods.
    pub(super) fn readmit(&mut self) {
        let mut excess = self.out().saturating_sub(self.order.len() / 2);
        self.has_streaks = false;
        for key in &self.order {
            let Some(streak) = self.pods.get_mut(key.0).and_then(|pod| pod.streak.as_mut()) else { continue };
            let is_needed = excess > 0 && streak.is_ejected();
            excess -= usize::from(is_needed);
            streak.readmit(self.now, is_needed);
            self.has_streaks = true;
        }
    }

    /// A pod with a free slot.
    pub(super) fn choose(&mut self, draw: u64) -> Option<PodKey> {
        // The common case: the sidecar, and most local services.
        if let [only] = self.order[..] {
            return self.pods.get(only.0).filter(|pod| pod.is_free()).map(|_| only);
        }
        self.choose_among(self.rule, draw, Pod::is_free)
    }

    /// One of the pods that `qualify`. Those with a recent error come last.
    pub(super) fn choose_among(&mut self, rule: Rule, draw: u64, qualify: impl Fn(&Pod) -> bool) -> Option<PodKey> {
        if !self.has_streaks {
            return self.pick(rule, draw, qualify);
        }
        let now = self.now;
        let is_avoided = |pod: &Pod| pod.streak.as_ref().is_some_and(|streak| streak.is_avoided(now));
        self.pick(rule, draw, |pod| qualify(pod) && !is_avoided(pod))
            .or_else(|| self.pick(rule, draw, |pod| qualify(pod) && !pod.is_ejected()))
    }

    fn pick(&mut self, rule: Rule, draw: u64, qualify: impl Fn(&Pod) -> bool) -> Option<PodKey> {
        let candidate = |pod: &Pod| Candidate { in_flight: pod.in_flight, free: qualify(pod) };
        let none = Candidate { in_flight: 0, free: false };
        self.candidates.clear();
        self.candidates.extend(self.order.iter().map(|key| self.pods.get(key.0).map_or(none, candidate)));
        let at = pick(rule, &self.candidates, &mut self.cursor, draw)?;
        Some(self.order[at])
    }

    /// The pods that get no requests, for whatever failure.
    fn out(&self) -> usize {
        self.listed().filter(|(_, pod)| pod.suspended || pod.is_ejected()).count()
    }
}
