//! Status conditions, and how `Ready` is derived from the others.

use model::moment::Moment;
use std::cmp::Reverse;

/// The summary condition.
pub const READY: &str = "Ready";

/// `Ready`'s reason and message between a spec change and its reconciliation.
const NEW_GENERATION: (&str, &str) = ("NewObservedGenFailure", "unsuccessfully observed a new generation");

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Truth {
    True,
    /// The condition does not hold.
    False,
    /// The status is not known yet.
    Unknown,
}

impl Truth {
    pub const fn as_str(self) -> &'static str {
        match self {
            Truth::True => "True",
            Truth::False => "False",
            Truth::Unknown => "Unknown",
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Condition {
    /// The condition's `type`.
    pub kind: String,
    pub truth: Truth,
    /// The condition has severity `Info`, and does not affect `Ready`.
    pub info: bool,
    /// A CamelCase reason.
    pub reason: String,
    /// A human-readable explanation.
    pub message: String,
    /// `lastTransitionTime`.
    pub since: Moment,
}

impl Condition {
    /// Compares everything but the transition time.
    fn same_state(&self, other: &Condition) -> bool {
        let status = |condition: &Condition| (condition.truth, condition.info);
        status(self) == status(other)
            && (&self.kind, &self.reason, &self.message) == (&other.kind, &other.reason, &other.message)
    }
}

/// An object's conditions, sorted by type. It is ready when all those in `needed` are true.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Conditions {
    needed: &'static [&'static str],
    list: Vec<Condition>,
}

impl Conditions {
    /// An empty set, for an object that is ready when those in `needed` are true.
    pub(crate) const fn new(needed: &'static [&'static str]) -> Conditions {
        Conditions { needed, list: Vec::new() }
    }

    /// Rebuilds the set from a stored status.
    pub fn restore(needed: &'static [&'static str], list: impl IntoIterator<Item = Condition>) -> Conditions {
        let mut conditions = Conditions::new(needed);
        conditions.list.extend(list);
        conditions.list.sort_by(|a, b| a.kind.cmp(&b.kind));
        conditions
    }

    /// All conditions, sorted by type.
    pub fn iter(&self) -> impl Iterator<Item = &Condition> {
        self.list.iter()
    }

    pub fn get(&self, kind: &str) -> Option<&Condition> {
        self.list.iter().find(|condition| condition.kind == kind)
    }

    /// True if that condition is there and holds.
    pub(crate) fn holds(&self, kind: &str) -> bool {
        self.get(kind).is_some_and(|condition| condition.truth == Truth::True)
    }

    /// Starts a reconciliation: adds missing conditions, and resets `Ready` if the spec has changed.
    pub(crate) fn begin(&mut self, new_generation: bool, now: Moment) {
        if self.get(READY).is_none() {
            self.set(READY, Truth::Unknown, "", "", now);
        }
        let initial = if self.holds(READY) { Truth::True } else { Truth::Unknown };
        for kind in self.needed {
            if self.get(kind).is_none() {
                self.set(kind, initial, "", "", now);
            }
        }
        if new_generation {
            let (reason, message) = NEW_GENERATION;
            self.mark_unknown(READY, reason, message, now);
        }
    }

    /// Ends a reconciliation: conditions unchanged since `before` keep their transition time, and the others get `now`.
    pub(crate) fn settle(&mut self, before: &Conditions, now: Moment) {
        for condition in &mut self.list {
            let same = before.get(&condition.kind).filter(|before| before.same_state(condition));
            condition.since = same.map_or(now, |before| before.since);
        }
    }

    /// Sets a condition to true. `Ready` copies the most relevant condition that is not true, or becomes true.
    pub(crate) fn mark_true(&mut self, kind: &str, now: Moment) {
        self.set(kind, Truth::True, "", "", now);
        match self.unhappy().cloned() {
            Some(other) => self.set(READY, other.truth, &other.reason, &other.message, now),
            None => self.set(READY, Truth::True, "", "", now),
        }
    }

    /// Sets a condition to unknown, and `Ready` too unless a needed condition is false.
    pub(crate) fn mark_unknown(&mut self, kind: &str, reason: &str, message: &str, now: Moment) {
        self.set(kind, Truth::Unknown, reason, message, now);
        let is = |kind: &str, truth| self.get(kind).is_some_and(|condition| condition.truth == truth);
        if self.needed.iter().any(|kind| is(kind, Truth::False)) {
            if !is(READY, Truth::False) {
                self.set(READY, Truth::False, reason, message, now);
            }
        } else if self.needed.contains(&kind) {
            self.set(READY, Truth::Unknown, reason, message, now);
        }
    }

    /// Sets a condition to false, and `Ready` too if the condition is needed.
    pub(crate) fn mark_false(&mut self, kind: &str, reason: &str, message: &str, now: Moment) {
        self.set(kind, Truth::False, reason, message, now);
        if self.needed.contains(&kind) {
            self.set(READY, Truth::False, reason, message, now);
        }
    }

    /// The needed condition that best explains why the object is not ready: false before unknown, then the most
    /// recently changed, then by type.
    fn unhappy(&self) -> Option<&Condition> {
        let of = |truth| {
            let needed = self.list.iter().filter(|condition| self.needed.contains(&condition.kind.as_str()));
            needed.filter(|condition| condition.truth == truth).min_by_key(|condition| Reverse(condition.since))
        };
        of(Truth::False).or_else(|| of(Truth::Unknown))
    }

    fn set(&mut self, kind: &str, truth: Truth, reason: &str, message: &str, now: Moment) {
        let info = kind != READY && !self.needed.contains(&kind);
        let new = Condition {
            kind: kind.to_owned(),
            truth,
            info,
            reason: reason.to_owned(),
            message: message.to_owned(),
            since: now,
        };
        match self.list.binary_search_by(|condition| condition.kind.as_str().cmp(kind)) {
            Ok(place) if self.list[place].same_state(&new) => {}
            Ok(place) => self.list[place] = new,
            Err(place) => self.list.insert(place, new),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NEEDED: &[&str] = &["Active", "Initialized", "Served"];

    fn second(seconds: i64) -> Moment {
        Moment::from_unix_millis(seconds * 1000)
    }

    fn fresh() -> Conditions {
        let mut conditions = Conditions::new(NEEDED);
        conditions.begin(false, second(0));
        conditions
    }

    fn ready(conditions: &Conditions) -> (Truth, &str) {
        let ready = conditions.get(READY).unwrap();
        (ready.truth, &ready.reason)
    }

    #[test]
    fn an_object_is_ready_when_all_that_is_needed_holds() {
        let mut conditions = fresh();
        assert_eq!(ready(&conditions), (Truth::Unknown, ""));
        for kind in NEEDED {
            conditions.mark_true(kind, second(1));
        }
        assert_eq!(ready(&conditions), (Truth::True, ""));
        conditions.set("Aside", Truth::False, "Why", "why", second(2));
        assert_eq!(ready(&conditions), (Truth::True, ""));
        assert!(conditions.get("Aside").unwrap().info && !conditions.get(READY).unwrap().info);
    }

    #[test]
    fn false_comes_before_unknown_then_the_newer_then_the_order_of_kinds() {
        let mut conditions = fresh();
        conditions.mark_unknown("Active", "A", "", second(1));
        conditions.mark_unknown("Initialized", "I", "", second(2));
        conditions.mark_true("Served", second(3));
        assert_eq!(ready(&conditions), (Truth::Unknown, "I"));
        conditions.mark_unknown("Active", "A2", "", second(2));
        conditions.mark_true("Served", second(3));
        assert_eq!(ready(&conditions), (Truth::Unknown, "A2"));
        conditions.mark_false("Active", "NotAtAll", "", second(1));
        conditions.mark_true("Served", second(3));
        assert_eq!(ready(&conditions), (Truth::False, "NotAtAll"));
    }

    #[test]
    fn an_unknown_one_hides_no_false_one() {
        let mut conditions = fresh();
        conditions.mark_false("Active", "NoTraffic", "", second(1));
        conditions.mark_unknown("Served", "NotReady", "", second(2));
        assert_eq!(ready(&conditions), (Truth::False, "NoTraffic"));
        // A new generation makes `Ready` unknown; the false one makes it false.
        conditions.begin(true, second(3));
        assert_eq!(ready(&conditions), (Truth::False, "NewObservedGenFailure"));
    }

    #[test]
    fn a_new_generation_is_not_known_to_be_ready() {
        let mut conditions = fresh();
        for kind in NEEDED {
            conditions.mark_true(kind, second(1));
        }
        conditions.begin(true, second(2));
        assert_eq!(ready(&conditions), (Truth::Unknown, "NewObservedGenFailure"));
    }

    #[test]
    fn a_missing_condition_of_a_ready_object_starts_true() {
        let mut conditions = fresh();
        for kind in NEEDED {
            conditions.mark_true(kind, second(1));
        }
        let kept = conditions.iter().filter(|condition| condition.kind != "Served").cloned();
        let mut conditions = Conditions::restore(NEEDED, kept);
        conditions.begin(false, second(2));
        assert!(conditions.holds("Served"));
    }

    #[test]
    fn only_a_net_change_updates_the_transition_time() {
        let before = fresh();
        let mut conditions = before.clone();
        conditions.mark_unknown("Active", "Queued", "", second(5));
        conditions.mark_unknown("Active", "", "", second(5));
        conditions.mark_true("Served", second(5));
        conditions.settle(&before, second(6));
        let since = |kind| conditions.get(kind).unwrap().since;
        assert_eq!((since("Active"), since("Served")), (second(0), second(6)));
    }
}
