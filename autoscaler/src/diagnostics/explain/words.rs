//! Formats replayed decisions as text.

use super::Step;
use crate::diagnostics::signals::SignalsReport;
use crate::diagnostics::status;
use crate::diagnostics::text::{self, Calculation};
use crate::scaler::kept::KeptReport;
use crate::scaler::recording::decided::{Decided, Limit, LoadDecision};
use model::compat::Compat;
use model::moment::Moment;
use model::revision::Metric;

/// In UTC, to the millisecond.
pub(super) fn time(moment: Moment) -> String {
    match jiff::Timestamp::from_millisecond(moment.unix_millis()) {
        Ok(time) => format!("{time:.3}"),
        Err(_) => moment.unix_millis().to_string(),
    }
}

pub(super) fn mode(compat: Compat) -> &'static str {
    match compat {
        Compat::Better => "default",
        Compat::Strict => "strict",
    }
}

impl Step {
    /// The recorded and the replayed decision, each as `OUTCOME: REASON`.
    pub fn in_words(&self) -> (String, String) {
        let words = |decided: Option<&Decided>| match decided {
            Some(decided) => decided.in_words(self.metric),
            None => "no decision".to_owned(),
        };
        (words(self.recorded.as_ref()), words(self.now.as_ref()))
    }
}

impl Decided {
    fn in_words(&self, metric: Metric) -> String {
        let reason = match &self.wish {
            Some(wish) => wish.calculation(metric).to_string(),
            None => text::no_decision(self.undecided.as_deref().unwrap_or("unknown")),
        };
        let reason = SignalsReport::sentence(self.signals.as_deref(), reason);
        let start = format!("{}: {reason}", text::outcome(self.ordered, self.direct));
        let words = |(name, from, to): &Limit| text::limit(name, *from, *to);
        let load = self.wish.iter().flat_map(|wish| &wish.limits).map(words);
        let signals = self.signals.iter().flat_map(|of| &of.limits).map(|of| text::limit(&of.limit, of.from, of.to));
        let needs = self.needs.iter().map(KeptReport::phrase);
        load.chain(signals)
            .chain(self.bounds.iter().map(words))
            .chain(needs)
            .fold(start, |line, limit| line + ", " + &limit)
    }
}

impl LoadDecision {
    fn calculation(&self, metric: Metric) -> Calculation<'static> {
        let (window, load, needed) = match self.by_panic_window {
            true => ("panic", self.panic.0, self.wish_panic.0),
            false => ("stable", self.stable.0, self.wish_stable.0),
        };
        let metric = status::metric(metric);
        let load = status::tidy(load);
        Calculation { metric, window, load, target: self.target.0, needed, in_panic: self.in_panic }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_utc_to_the_millisecond() {
        assert_eq!(time(Moment::from_unix_millis(1_767_225_600_100)), "2026-01-01T00:00:00.100Z");
        assert_eq!(time(Moment::from_unix_millis(i64::MAX)), "2262-04-11T23:47:16.854Z");
    }
}
