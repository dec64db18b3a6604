//! A service's figures over time, and the pod-seconds that it has used.

use serde::Serialize;
use std::collections::VecDeque;

/// How far the charts go back, in seconds.
const SPAN: f64 = 600.0;
/// The shortest time between two samples, which bounds their number to 1,500.
const STEP_MIN: f64 = 0.4;

/// A service at one moment.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub(crate) struct Figures {
    pub(crate) stable: Option<f32>,
    pub(crate) panic: Option<f32>,
    /// The target of all ready pods together.
    pub(crate) target: Option<f32>,
    pub(crate) wanted: Option<f32>,
    pub(crate) ready: f32,
    /// Pods in any phase.
    pub(crate) pods: f32,
    /// The value and the target of each signal. A target per pod is that of all ready pods together.
    pub(crate) signals: Vec<[Option<f32>; 2]>,
}

#[derive(Default, Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub(crate) struct History {
    /// Unix seconds, oldest first. `None` is a gap, and a constant stretch has only its two ends.
    #[cfg_attr(test, ts(as = "Vec<(f64, Option<Figures>)>"))]
    samples: VecDeque<(f64, Option<Figures>)>,
    /// The totals leave the gaps out, and go back further than the samples.
    observed_seconds: f64,
    pod_seconds: f64,
    peak_pods: f32,
}

impl History {
    pub(crate) fn add(&mut self, now: f64, figures: Option<Figures>) {
        match (self.samples.back(), &figures) {
            (Some((then, _)), _) if now - then < STEP_MIN => return,
            (Some((then, Some(before))), Some(_)) => {
                self.observed_seconds += now - then;
                self.pod_seconds += (now - then) * f64::from(before.pods);
            }
            _ => {}
        }
        self.peak_pods = self.peak_pods.max(figures.as_ref().map_or(0.0, |figures| figures.pods));
        if self.samples.iter().rev().take(2).filter(|(_, before)| *before == figures).count() == 2 {
            self.samples.pop_back();
        }
        self.samples.push_back((now, figures));
        // One older sample stays, so that the lines reach the chart's left edge.
        while self.samples.get(1).is_some_and(|(at, _)| now - at >= SPAN) {
            self.samples.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pods(pods: f32) -> Option<Figures> {
        Some(Figures { stable: None, panic: None, target: None, wanted: None, ready: pods, pods, signals: Vec::new() })
    }

    #[test]
    fn pod_seconds_leave_out_the_time_without_data() {
        let mut history = History::default();
        let samples = [(0, pods(0.0)), (10, pods(3.0)), (12, pods(1.0)), (15, None), (50, pods(1.0)), (54, pods(0.0))];
        samples.into_iter().for_each(|(at, figures)| history.add(f64::from(at), figures));
        assert_eq!((history.observed_seconds, history.pod_seconds, history.peak_pods), (16.0, 10.0, 3.0));
    }

    #[test]
    fn samples_are_bounded_and_an_idle_service_has_two() {
        let mut idle = History::default();
        let mut busy = History::default();
        for tenth in 0..20_000u16 {
            idle.add(f64::from(tenth) / 10.0, pods(0.0));
            busy.add(f64::from(tenth) / 10.0, pods(f32::from(tenth)));
        }
        assert_eq!(idle.samples.len(), 2);
        assert!((1200..=1502).contains(&busy.samples.len()), "{}", busy.samples.len());
    }
}
