//! One evaluation of a revision.
//!
//! [`policy::scaling::evaluate`] calculates the pod count for the revision's own demand. The decider then adds the pods
//! that dependants need, decides whether the last pod dozes, records the decision in its history and builds the order.

use super::load::SCRAPE_VALID_FOR;
use super::{Decider, Evaluated, path_name, ready, starting};
use crate::scaler::demand::SignalsReport;
use crate::scaler::history::NewDecision;
use crate::scaler::kept::KeptReport;
use crate::scaler::wakes::{self, Causes};
use model::compat::Compat;
use model::moment::Moment;
use model::service::Order;
use model::settings::DOZE;
use model::world::{Path, PodName};
use policy::scaling::evaluate::{self, Evaluation, ScaleInputs, ScalerState, evaluate_with_signals};
use policy::scaling::limit::LimitKind;
use policy::scaling::zero::ZeroVerdict;
use policy::scaling::{capacity, doze, needs};
use policy::signal::Demand;
use runtime::clock;
use std::sync::Arc;
use std::time::Duration;

impl Decider {
    /// Evaluates the revision. An unchanged order is repeated on purpose, in case the previous one was lost.
    pub(super) fn evaluate(&mut self, now: Moment) -> Evaluated {
        let state_before = if self.view.needs.is_empty() { None } else { Some(self.state_as_dependant()) };
        if self.compat == Compat::Better {
            self.fill_in_late_stats(now);
        }
        self.early.expire(now);

        // The policy takes a single minimum pod count, so diagnostics must be told where it came from.
        let scheduled_floor = self.scheduled_floor(now);
        let capacity_floor = self.capacity_floor(now);
        let (evaluation, demand) = self.calculate(scheduled_floor.max(capacity_floor), now);
        let Evaluation { decision, verdict } = &evaluation;
        let is_capacity_floor = capacity_floor > scheduled_floor;
        let by_capacity =
            is_capacity_floor && decision.as_ref().is_ok_and(|made| made.why.steps.contains(LimitKind::Override));
        let signals = demand.as_ref().map(|demand| report_signals(demand, is_capacity_floor));

        let kept = self.apply_verdict(verdict, demand.as_ref());
        self.update_doze(verdict, now);
        let doze = self.would_doze && self.needs.need.allows_doze() && kept.is_none();
        let ordered = self.wanted();

        let new = NewDecision {
            at: now,
            decision,
            verdict,
            ordered,
            signals: signals.as_ref(),
            kept: kept.as_ref(),
            by_capacity,
        };
        // A pod that would doze but does not is being kept awake by a dependant.
        let reason = if doze {
            DOZE.name
        } else if kept.is_some() || self.would_doze {
            needs::RULE
        } else {
            short_reason(&new, demand.as_ref())
        };
        let history_bytes_before = self.history.bytes();
        let has_changed = self.history.add(&new);
        if has_changed {
            tracing::info!(revision = %self.id, wanted = ordered, path = path_name(self.path), reason, "decided");
        }
        self.note_use(ordered > Some(0) && !doze, signals.as_deref(), reason, now);

        let order = ordered.map(|wanted| self.order(wanted, reason, doze, now));
        if let Some(evaluations) = &self.evaluations {
            evaluations.send_replace(());
        }
        Evaluated {
            evaluation,
            signals,
            by_capacity,
            ordered,
            order,
            kept,
            concerns_dependencies: state_before.is_some_and(|before| before != self.state_as_dependant()),
            history_bytes_before,
            history_bytes_after: self.history.bytes(),
        }
    }

    /// Loads the memory that [`Decider::evaluate`] reads into the CPU cache. The result has no meaning.
    pub(crate) fn prefetch_evaluation(&self, now: Moment) -> u64 {
        self.prefetch(now, Some(0)) ^ u64::from(self.view.over_limit) ^ self.history.prefetch()
    }

    /// Returns the highest minimum pod count among the schedules that are active.
    fn scheduled_floor(&mut self, now: Moment) -> Option<i32> {
        self.schedules.iter_mut().filter_map(|schedule| schedule.floor(clock::to_wall(now))).max()
    }

    /// Returns the minimum pod count that follows from a learned capacity.
    fn capacity_floor(&mut self, now: Moment) -> Option<i32> {
        if self.capacity.is_some() && !self.watches_capacity() {
            self.capacity = None;
        }
        self.capacity.as_mut()?.floor(&self.view.spec, ready(&self.view), now)
    }

    /// Runs the scaling policy. Also returns the signals' demand, if the revision has signals.
    fn calculate(&mut self, floor: Option<i32>, now: Moment) -> (Evaluation, Option<Demand>) {
        let view = &self.view;
        let inputs = ScaleInputs {
            ready: ready(view),
            starting: starting(view),
            pods: !view.pods.is_empty(),
            floor,
            in_path_for: (view.path == Path::Activator).then(|| now.since(view.path_since)),
        };
        let state = ScalerState {
            collection: &mut self.collection,
            backlog: &mut self.backlog,
            memory: &mut self.memory,
            status: &mut self.status,
            zero: &mut self.zero,
        };
        let Some(signals) = &mut self.signals else {
            return (evaluate::evaluate(&view.spec, &inputs, state, self.compat, now), None);
        };
        let (evaluation, demand) =
            evaluate_with_signals(&view.spec, &inputs, state, signals, self.ordered, &self.needs, now);
        (evaluation, Some(demand))
    }

    /// Stores the verdict's pod count and path, and adds the pods that dependants need. Returns the need that raised
    /// the count, if any.
    fn apply_verdict(&mut self, verdict: &ZeroVerdict, demand: Option<&Demand>) -> Option<KeptReport> {
        if let Some(pods) = verdict.order {
            self.ordered = Some(pods);
        }
        self.needs.keep(&self.view, &mut self.ordered, demand.map(|demand| demand.pods));
        let kept = KeptReport::of(&self.needs, self.ordered);
        let requested = kept.as_ref().map_or(verdict.want, |kept| kept.to);
        if requested >= 0 {
            self.requested = Some(requested);
        }
        self.path = verdict.path;
        self.decisions += 1;
        kept
    }

    /// Decides whether the revision's own demand lets its last pod doze.
    fn update_doze(&mut self, verdict: &ZeroVerdict, now: Moment) {
        // A pod that was idle before its first stats arrived has never been ordered, but may doze all the same.
        let has_unordered_pod = self.ordered.is_none() && ready(&self.view) > 0;
        let retained = if has_unordered_pod { Some(1) } else { self.ordered };
        self.would_doze = doze::is_due(&self.view.spec, &self.zero, verdict, retained, now);
        if self.would_doze {
            self.ordered = retained;
        }
    }

    /// Records for diagnostics what has woken the revision, and whether a dependant or a trigger is using it.
    fn note_use(&mut self, is_awake: bool, signals: Option<&SignalsReport>, rule: &'static str, now: Moment) {
        let need = &self.needs.need;
        let has_requests = !self.is_worker() && self.was_used_within(SCRAPE_VALID_FOR, now);
        self.wakes.note_decision(&self.id, is_awake, &Causes { has_requests, need, signals, rule }, now);
        let has_active_dependant = !need.allows_doze();
        if has_active_dependant || signals.and_then(wakes::active_trigger).is_some() {
            self.last_used = Some(now);
        }
    }

    fn was_used_within(&self, span: Duration, now: Moment) -> bool {
        self.last_used.is_some_and(|at| now.since(at) < span)
    }

    fn order(&self, wanted: u32, reason: &'static str, doze: bool, now: Moment) -> Order {
        Order {
            revision: self.id.clone(),
            wanted,
            for_needs: wanted - self.ordered.unwrap_or(wanted),
            path: self.path,
            reason,
            go_first: self.pods_to_remove_first(wanted, now),
            doze,
            is_used: self.was_used_within(self.view.spec.windows.stable, now),
            profile: self.backlog.profile(),
        }
    }

    /// Chooses the pods to remove when scaling down to `wanted`. Strict mode leaves the choice to the platform.
    fn pods_to_remove_first(&self, wanted: u32, now: Moment) -> Vec<PodName> {
        let staying = self.view.pods.iter().filter(|pod| !pod.is_leaving()).count();
        let excess = staying.saturating_sub(wanted as usize);
        if excess == 0 || self.compat == Compat::Strict {
            return Vec::new();
        }
        self.reporters.surplus(&self.view.pods, excess, now)
    }
}

fn report_signals(demand: &Demand, is_capacity_floor: bool) -> Arc<SignalsReport> {
    let mut report = SignalsReport::of(demand);
    if is_capacity_floor {
        report.attribute_floor_to_capacity();
    }
    Arc::new(report)
}

/// Returns the reason for a decision in a few words, for the log and the order. The limit that acted last names it.
fn short_reason(new: &NewDecision<'_>, demand: Option<&Demand>) -> &'static str {
    let decision = match new.decision {
        Ok(decision) => decision,
        Err(undecided) => return undecided.as_str(),
    };
    if let Some(step) = new.verdict.steps.iter().last() {
        return step.limit.as_str();
    }
    if let Some((rule, _from, _to)) = demand.and_then(|demand| demand.steps.last()) {
        return rule.as_str();
    }
    if new.by_capacity {
        capacity::RULE
    } else if decision.panic {
        "panic"
    } else if new.ordered == Some(0) {
        "idle"
    } else {
        "load"
    }
}
