//! One evaluation of a revision.
//!
//! The pod count passes through four stages, and has one name in each:
//!
//! 1. `desired`: [`policy::scaling::evaluate`] makes a *decision* from the load.
//! 2. `bounded`: the *verdict* applies the scale bounds. Its field is [`ZeroVerdict::want`].
//! 3. [`Decider::own_order`]: the pods for the revision's *own demand*. It follows the bounded count, but retains the
//!    last pods until the rules for scaling to zero let them go.
//! 4. [`Decider::wanted`]: a dependant's need may raise that count. The order carries the result.

use super::load::SCRAPE_VALID_FOR;
use super::{Decider, Evaluated, path_name, ready, starting};
use crate::scaler::demand::SignalsReport;
use crate::scaler::history::NewDecision;
use crate::scaler::kept::KeptReport;
use crate::scaler::wakes::{self, Causes};
use model::compat::Compat;
use model::moment::Moment;
use model::service::{Order, Path, PodName};
use model::settings::DOZE;
use policy::scaling::evaluate::{self, Evaluation, ScaleInputs, ScalerState, evaluate_with_signals};
use policy::scaling::limit::{Floor, LimitKind};
use policy::scaling::zero::ZeroVerdict;
use policy::scaling::{doze, needs};
use policy::signal::Demand;
use runtime::clock;
use std::sync::Arc;
use std::time::Duration;

/// What the scaling policy has calculated for the revision's own demand.
struct Calculation {
    evaluation: Evaluation,
    /// The signals' demand, if the revision has signals.
    demand: Option<Demand>,
}

impl Decider {
    /// Evaluates the revision. An unchanged order is repeated on purpose, in case the previous one was lost.
    pub(super) fn evaluate(&mut self, now: Moment) -> Evaluated {
        let state_before = if self.view.needs.is_empty() { None } else { Some(self.state_as_dependant()) };
        if self.compat == Compat::Better {
            self.watch_for_silence(now);
            self.fill_in_late_stats(now);
        }
        self.early.expire(now);

        let Calculation { evaluation, demand } = self.calculate(now);
        let signals = demand.as_ref().map(|demand| Arc::new(SignalsReport::of(demand)));
        let Evaluation { decision, verdict } = &evaluation;

        let kept_for_dependant = self.apply_verdict(verdict, demand.as_ref());
        self.retain_pod_if_dozing(verdict, now);
        let dozes = self.would_doze && self.needs.need.allows_doze() && kept_for_dependant.is_none();
        let wanted = self.wanted();

        let new = NewDecision {
            at: now,
            decision,
            verdict,
            wanted,
            signals: signals.as_ref(),
            kept: kept_for_dependant.as_ref(),
        };
        let reason = self.reason(&new, demand.as_ref(), dozes);
        let history_bytes_before = self.history.bytes();
        let has_changed = self.history.add(&new);
        if has_changed {
            tracing::info!(revision = %self.id, wanted, path = path_name(self.path), reason, "decided");
        }
        let is_awake = wanted.is_some_and(|pods| pods > 0) && !dozes;
        self.note_wake_and_use(is_awake, signals.as_deref(), reason, now);

        let order = wanted.map(|wanted| self.order(wanted, reason, dozes, now));
        if let Some(keda_streams) = &self.evaluations {
            keda_streams.send_replace(());
        }
        Evaluated {
            evaluation,
            signals,
            wanted,
            order,
            kept: kept_for_dependant,
            concerns_dependencies: state_before.is_some_and(|before| before != self.state_as_dependant()),
            history_bytes_before,
            history_bytes_after: self.history.bytes(),
        }
    }

    /// Returns the highest minimum pod count among the schedules that are active.
    fn scheduled_floor(&mut self, now: Moment) -> Option<i32> {
        self.schedules.iter_mut().filter_map(|schedule| schedule.floor(clock::to_wall(now))).max()
    }

    /// Returns the minimum pod count that follows from a learned capacity. Forgets the capacity if the revision's
    /// settings no longer call for it.
    fn capacity_floor(&mut self, now: Moment) -> Option<i32> {
        if self.capacity.is_some() && !self.watches_capacity() {
            self.capacity = None;
        }
        let capacity = self.capacity.as_mut()?;
        let ready = ready(&self.view);
        capacity.advance(&self.view.spec, ready, now);
        capacity.min_scale(&self.view.spec, ready)
    }

    /// Runs the scaling policy, which advances the windows, panic mode and the state of scaling to zero.
    fn calculate(&mut self, now: Moment) -> Calculation {
        let floor = Floor::higher(self.scheduled_floor(now), self.capacity_floor(now));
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
            let evaluation = evaluate::evaluate(&view.spec, &inputs, state, self.compat, now);
            return Calculation { evaluation, demand: None };
        };
        let (evaluation, demand) =
            evaluate_with_signals(&view.spec, &inputs, state, signals, self.own_order, &self.needs, now);
        Calculation { evaluation, demand: Some(demand) }
    }

    /// Stores the verdict's pod count and path, and adds the pods that dependants need. Returns the need that raised
    /// the count, if any.
    fn apply_verdict(&mut self, verdict: &ZeroVerdict, demand: Option<&Demand>) -> Option<KeptReport> {
        if let Some(pods) = verdict.order {
            self.own_order = Some(pods);
        }
        // `keep` sets the dependants' pod count. If the revision is needed before it has an order or a pod, `keep` also
        // sets its own demand to zero.
        let pods_for_signals = demand.map(|demand| demand.pods);
        self.needs.keep(&self.view, &mut self.own_order, pods_for_signals);
        let kept_for_dependant = KeptReport::of(&self.needs, self.own_order);

        let bounded_with_needs = kept_for_dependant.as_ref().map_or(verdict.want, |kept| kept.to);
        let is_known = bounded_with_needs >= 0;
        if is_known {
            self.bounded_with_needs = Some(bounded_with_needs);
        }
        self.path = verdict.path;
        self.decisions += 1;
        kept_for_dependant
    }

    /// Sets [`Decider::would_doze`], and counts a pod that would doze as the revision's own demand.
    fn retain_pod_if_dozing(&mut self, verdict: &ZeroVerdict, now: Moment) {
        // A pod that was idle before its first stats arrived has never been ordered, but may doze all the same.
        let has_unordered_pod = self.own_order.is_none() && ready(&self.view) > 0;
        let own_order = if has_unordered_pod { Some(1) } else { self.own_order };
        self.would_doze = doze::is_due(&self.view.spec, &self.zero, verdict, own_order, now);
        if self.would_doze {
            self.own_order = own_order;
        }
    }

    /// Returns the reason for an order in a few words, for the log and the platform.
    fn reason(&self, new: &NewDecision<'_>, demand: Option<&Demand>, dozes: bool) -> &'static str {
        if dozes {
            return DOZE.name;
        }
        // A pod that would doze but does not is being kept awake by a dependant.
        if new.kept.is_some() || self.would_doze {
            return needs::RULE;
        }
        own_demand_reason(new, demand)
    }

    /// Records for diagnostics what has woken the revision, and whether a dependant or a trigger is using it.
    fn note_wake_and_use(&mut self, is_awake: bool, signals: Option<&SignalsReport>, rule: &'static str, now: Moment) {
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

    fn order(&self, wanted: u32, reason: &'static str, dozes: bool, now: Moment) -> Order {
        let own_order = self.own_order.unwrap_or(wanted);
        Order {
            revision: self.id.clone(),
            wanted,
            for_needs: wanted - own_order,
            path: self.path,
            reason,
            go_first: self.pods_to_remove_first(wanted, now),
            doze: dozes,
            is_used: self.was_used_within(self.view.spec.windows.stable, now),
            profile: self.backlog.profile(),
            silent_pod: if self.path == Path::Direct { self.silent.longest(now) } else { None },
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

/// Returns the reason for the revision's own demand: the limit that acted last, or else the kind of decision.
fn own_demand_reason(new: &NewDecision<'_>, demand: Option<&Demand>) -> &'static str {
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
    if decision.why.steps.contains(LimitKind::Capacity) {
        LimitKind::Capacity.as_str()
    } else if decision.panic {
        "panic"
    } else if new.wanted == Some(0) {
        "idle"
    } else {
        "load"
    }
}
