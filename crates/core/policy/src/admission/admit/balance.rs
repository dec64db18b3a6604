//! Chooses the pod for a request, and ejects pods that have a *streak* of server errors (see `server_errors.rs`).

use super::pods::Group;
use super::{Admission, PodKey, Ticket};
use crate::admission::eject::{FailureKind, may_eject};
use crate::admission::list::Key;
use crate::admission::pick::{Choice, Rule};
use crate::admission::server_errors::{Streak, WAIT_MAX};
use model::moment::Moment;
use std::time::Duration;

/// After so many refusals in a row, a pod's low load no longer speaks for it.
const REFUSALS_MIN: u8 = 3;

impl Admission {
    /// Counts a server error from a pod's app. Returns the length of the ejection, if this error ejects the pod.
    ///
    /// The caller must call [`Admission::advance`] often during the ejection, and at its end.
    pub fn note_error(&mut self, key: PodKey, now: Moment) -> Option<Duration> {
        // Server errors follow the rule for timeouts (`Late`), which ejects at most half of the pods.
        let is_ejection_allowed = may_eject(FailureKind::Late, self.pod_order.len(), self.unavailable_pods());
        self.pods.get(key.0).filter(|pod| !pod.removed)?;
        let balance_before = self.response_balance;
        self.response_balance -= 1;
        let balance = self.response_balance;
        let ejection = self.change_pod(key, |pod| {
            pod.refusals = pod.refusals.saturating_add(1);
            let streak = pod.streak.get_or_insert_with(|| Box::new(Streak::new(now, balance_before)));
            streak.extend();
            (is_ejection_allowed && streak.deserves_ejection(now, balance)).then(|| streak.eject(now, balance))
        });
        let length = ejection.flatten()?;
        self.depends_on_time = true;
        self.next_readmission = self.next_readmission.min(now + length);
        Some(length)
    }

    /// Counts a good response from a pod's app, which ends the pod's streak of errors and any ejection for them.
    pub fn note_success(&mut self, key: PodKey, woken: &mut Vec<Ticket>) {
        self.change_pod(key, |pod| {
            pod.streak = None;
            pod.refusals = 0;
        });
        self.response_balance += 1;
        self.grant_free_slots(woken);
    }

    /// Counts an error that may be the client's, such as 429. For ejections it is a good response.
    pub fn note_refusal(&mut self, key: PodKey, woken: &mut Vec<Ticket>) {
        let refusals = self.pods.get(key.0).map_or(0, |pod| pod.refusals);
        self.note_success(key, woken);
        self.change_pod(key, |pod| pod.refusals = refusals.saturating_add(1));
    }

    /// Returns whether some pod's latest response was an error. If not, the caller can skip
    /// [`Admission::note_success`].
    pub fn has_errors(&self) -> bool {
        self.count(Group::Failing) > 0
    }

    /// Ends the ejections whose time is up.
    ///
    /// Other failures may have left more than half of the pods unavailable. Ejections then end early, to make up for
    /// the excess.
    pub(super) fn end_due_ejections(&mut self) {
        let now = self.now;
        let excess = self.unavailable_pods().saturating_sub(self.pod_order.len() / 2);
        if excess == 0 && now < self.next_readmission {
            return;
        }
        let mut ends = Vec::new();
        for (index, key) in self.members(Group::Ejected).into_iter().enumerate() {
            let end = self.change_pod(key, |pod| {
                let streak = pod.streak.as_mut()?;
                streak.readmit(now, index < excess);
                streak.ejected_until()
            });
            ends.extend(end.flatten());
        }
        self.next_readmission = ends.into_iter().min().unwrap_or(now);
    }

    pub(super) fn choose_free_pod(&mut self, draw: u64) -> Option<PodKey> {
        // A single pod is the common case, in the sidecar and for most local services. Its errors cannot keep it
        // ejected, since at most half of the pods may be.
        if let [only] = self.pod_order[..] {
            return self.pods.get(only.0)?.is_free().then_some(only);
        }
        self.choose_among(Group::Free, self.rule, draw)
    }

    /// Returns an ejected pod with a free slot and the oldest request, once that request has waited [`WAIT_MAX`].
    ///
    /// The ejection may be a mistake, so it must not keep a request waiting for long.
    pub(super) fn ejected_pod_for_oldest(&mut self, draw: u64) -> Option<(PodKey, Key)> {
        if self.count(Group::Spare) == 0 {
            return None;
        }
        let oldest = self.queue.oldest_unpinned()?;
        let waited = self.now.since(self.queue.get(oldest)?.arrived);
        if waited < WAIT_MAX {
            return None;
        }
        let pod = self.choose_among(Group::Spare, self.rule, draw)?;
        Some((pod, oldest))
    }

    /// Chooses a pod of `group` by `rule`.
    pub(super) fn choose_among(&mut self, group: Group, rule: Rule, draw: u64) -> Option<PodKey> {
        let pod_at = |position: usize| self.pods.get(self.pod_order[position].0);
        let choice = Choice { free: self.groups.get(group as usize), pods: self.pod_order.len(), draw };
        let in_flight = |position| pod_at(position).map_or(0, |pod| pod.in_flight);
        let mut position = choice.pick(rule, &mut self.cursor, in_flight)?;
        if rule == Rule::LeastOfTwo && pod_at(position)?.refusals >= REFUSALS_MIN {
            // A pod that refuses at once always has the lower load. In a tie, it gets only its turn.
            position = choice.pick(rule, &mut self.cursor, |_| 0)?;
        }
        Some(self.pod_order[position])
    }

    /// Counts the pods that are suspended, or ejected for server errors.
    fn unavailable_pods(&self) -> usize {
        self.pod_order.len() - self.count(Group::Available)
    }
}
