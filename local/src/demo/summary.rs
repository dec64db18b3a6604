//! The summary printed when the demo finishes.

use super::pod_history::PodHistory;
use super::tally::Counts;
use super::view::{Rates, latency, millis};
use autoscaler::diagnostics::text::Rows;
use std::time::Duration;

pub(crate) struct Summary {
    pub(crate) load: Duration,
    pub(crate) counts: Counts,
    pub(crate) peak_rates: Rates,
    pub(crate) history: PodHistory,
    pub(crate) decisions: u64,
}

impl Summary {
    /// Time from the last response until the last pod exited.
    fn zero_after(&self) -> Option<Duration> {
        let zero = self.history.zero_since?;
        Some(self.counts.last_response.map_or(Duration::ZERO, |completed| zero.saturating_duration_since(completed)))
    }

    /// True when nothing was lost and no process is left.
    pub(crate) fn is_good(&self) -> bool {
        self.counts.losses() == 0 && self.zero_after().is_some()
    }

    /// Scripts parse the last line, so its format must not change.
    pub(crate) fn lines(&self) -> Vec<String> {
        let Summary { load, counts, peak_rates, history, decisions } = self;
        let time = |duration: Option<Duration>| duration.map_or("?".to_owned(), millis);
        let Rates { sent, completed } = peak_rates;
        let mut rows = Rows::new(0, 13);
        rows.add(
            "cold start",
            &format!("{}, of which the app took {} to start", time(counts.cold_start), time(history.first_start)),
        );
        rows.add("latency", &latency(counts));
        rows.add(
            "load",
            &format!("{:.0} s, peaking at {sent:.0} requests/s, {completed:.0} responses/s", load.as_secs_f64()),
        );
        rows.add("decisions", &format!("{decisions}, of which {} switched to the direct path", history.turned_direct));
        counts.lost.iter().for_each(|(cause, count)| rows.add("lost", &format!("{count}: {cause}")));
        let mut lines: Vec<String> = rows.finish().lines().map(str::to_owned).collect();
        let zero = match self.zero_after() {
            Some(span) => format!("zero again after {:.1} s", span.as_secs_f64()),
            None => "not at zero again".to_owned(),
        };
        lines.push(format!("{} requests, {} lost, peak {} pods, {zero}", counts.sent, counts.losses(), history.peak));
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::demo::tally::Tally;
    use std::time::Instant;

    fn summary(lost: &[&str], zero_after: Option<Duration>) -> Summary {
        let tally = Tally::new().unwrap();
        for why in lost {
            tally.send();
            tally.lose((*why).to_owned());
        }
        tally.send();
        tally.complete(Instant::now(), Some(Duration::from_millis(171)));
        let zero_since = zero_after.map(|after| tally.read().last_response.unwrap() + after);
        let history = PodHistory { peak: 6, zero_since, ..PodHistory::default() };
        let peak_rates = Rates { sent: 300.4, completed: 299.0 };
        Summary { load: Duration::from_secs(30), counts: tally.read(), peak_rates, history, decisions: 23 }
    }

    #[test]
    fn the_last_line_has_the_stated_form() {
        let good = summary(&[], Some(Duration::from_millis(8250)));
        let lines = good.lines();
        let last = lines.last().unwrap();
        assert!(last.starts_with("1 requests, 0 lost, peak 6 pods, zero again after 8."), "{last}");
        assert!(lines[0].contains("171 ms"));
        assert!(good.is_good());
    }

    #[test]
    fn a_lost_request_is_no_success_and_its_cause_is_told() {
        let bad = summary(&["503 Service Unavailable queue_full"], Some(Duration::ZERO));
        assert!(!bad.is_good());
        assert!(bad.lines().iter().any(|line| line.ends_with("1: 503 Service Unavailable queue_full")));
        assert!(bad.lines().last().unwrap().starts_with("2 requests, 1 lost, peak 6 pods"));
    }

    #[test]
    fn a_process_that_stays_is_no_success() {
        let bad = summary(&[], None);
        assert!(!bad.is_good());
        assert_eq!(bad.lines().last().unwrap(), "1 requests, 0 lost, peak 6 pods, not at zero again");
    }
}
