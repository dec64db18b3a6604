//! Reports the app's load once a second.

use crate::config::Config;
use crate::sidecar::Sidecar;
use model::compat::Compat;
use model::moment::Moment;
use model::service::PodName;
use model::stat::{Stat, StatBatch};
use policy::load::timeline::{REPORT_PERIOD, next_report};
use policy::scaling::capacity::Responses;
use proto::stats::Stat as WireStat;
use runtime::alarm::Alarm;
use runtime::clock;
use runtime::telemetry::stats::{Report, StatSink};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, Interval};

/// A report in its wire form: one second's load (the *stat*), and the response counts if the sidecar keeps them.
#[derive(Clone)]
pub(crate) struct WireReport {
    pub(crate) stat: WireStat,
    pub(crate) responses: Option<Responses>,
}

/// The latest report, for scrapes and pushes.
pub(crate) struct Latest {
    /// When the sidecar started, for the uptime in each stat.
    began: Instant,
    /// The report itself. Until the first one is made, it holds only the pod's name.
    report: watch::Sender<WireReport>,
}

impl Latest {
    pub(crate) fn new(pod: &PodName) -> Latest {
        let report = WireReport { stat: WireStat::of_pod(pod), responses: None };
        Latest { began: Instant::now(), report: watch::Sender::new(report) }
    }

    /// Returns the latest report. Reading does not reset it.
    pub(crate) fn get(&self) -> WireReport {
        self.report.borrow().clone()
    }

    /// Subscribes to future reports. A slow subscriber sees only the newest.
    pub(crate) fn subscribe(&self) -> watch::Receiver<WireReport> {
        self.report.subscribe()
    }

    fn set(&self, stat: &Stat, responses: Option<Responses>) {
        self.report.send_replace(WireReport { stat: WireStat::of(stat, self.began.elapsed()), responses });
    }
}

/// Makes a report every second, for ever. Each report is stored in `latest`, and sent to the sink if there is one.
pub(crate) async fn run(sidecar: Arc<Sidecar>, latest: Arc<Latest>, sink: Option<StatSink>) {
    let mut schedule = Schedule::new(&sidecar.config);
    loop {
        schedule.tick().await;
        let load = sidecar.take_load();
        let stat = Stat {
            pod_name: sidecar.config.pod.clone(),
            average_concurrency: load.average_concurrency,
            average_proxied_concurrency: load.average_proxied_concurrency,
            request_count: load.request_count,
            proxied_request_count: load.proxied_request_count,
        };
        let mut responses = sidecar.responses.as_ref().map(|counter| counter.take(load.request_count as u32));
        // A late response is one to a request whose client had already left.
        if let Some(response_time) = sidecar.abandoned.take_quickest_late()
            && let Some(responses) = &mut responses
        {
            responses.note_late_response(response_time);
        }
        latest.set(&stat, responses);
        if let Some(sink) = &sink {
            let stats = vec![(sidecar.config.revision.clone(), stat)];
            // A poke would make the autoscaler evaluate at once.
            let batch = StatBatch { at: clock::now(), stats, poke: false };
            sink.send_report(Report { batch, responses });
        }
    }
}

/// The report schedule.
enum Schedule {
    /// Reports are due at the start of each wall-clock second. This is for a sidecar inside `zeroscale`, where the
    /// autoscaler is in the same process.
    Aligned(Interval),
    /// The first report is due about one period after the start, and each further one a period after the previous.
    InPod {
        /// When the previous report was due.
        previous: Moment,
        /// Computes the next report time from the previous one.
        next: fn(Moment) -> Moment,
        alarm: Alarm,
    },
}

impl Schedule {
    fn new(config: &Config) -> Schedule {
        if config.in_pod {
            return Schedule::in_pod(config.compat, Alarm::new());
        }
        Schedule::Aligned(clock::ticks(REPORT_PERIOD, Duration::ZERO))
    }

    /// Returns the schedule of a sidecar in a pod. The default mode shifts the reports gradually to the start of a
    /// wall-clock second. Strict mode, like Knative, reports at whole seconds after the sidecar's start.
    fn in_pod(compat: Compat, alarm: Alarm) -> Schedule {
        let next = match compat {
            Compat::Better => next_report,
            Compat::Strict => |previous| previous + REPORT_PERIOD,
        };
        Schedule::InPod { previous: clock::now(), next, alarm }
    }

    /// Waits until the next report is due.
    async fn tick(&mut self) {
        match self {
            Schedule::Aligned(ticks) => {
                ticks.tick().await;
            }
            Schedule::InPod { previous, next, alarm } => {
                let due = next(*previous);
                let now = clock::now();
                alarm.after(due.since(now)).await;
                // Reports missed during a stall are skipped.
                *previous = if now.since(due) > REPORT_PERIOD { now } else { due };
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_stat_has_only_a_name_until_the_first_report_and_then_stays() {
        let latest = Latest::new(&"pod-1".into());
        assert_eq!(proto::encode(&latest.get().stat), b"\x0a\x05pod-1");
        tokio::time::advance(Duration::from_millis(400)).await;
        let stat = Stat {
            pod_name: "pod-1".into(),
            average_concurrency: 1.0,
            average_proxied_concurrency: 0.0,
            request_count: 2.0,
            proxied_request_count: 0.0,
        };
        latest.set(&stat, None);
        for _ in 0..2 {
            let stat = latest.get().stat;
            assert_eq!((stat.request_count, stat.process_uptime, stat.timestamp), (2.0, 0.4, 0));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn in_a_pod_the_first_period_is_whole_and_reports_reach_the_second() {
        let mut schedule = Schedule::in_pod(Compat::Better, Alarm::of_the_runtime());
        let mut before = clock::now();
        for _ in 0..30 {
            schedule.tick().await;
            let period = clock::now().since(before).as_millis();
            assert!((979..=1022).contains(&period), "{period} ms");
            before = clock::now();
        }
        let past = before.since(before.truncated_to_second());
        assert!(past < Duration::from_millis(3), "{past:?} into the second");
        tokio::time::advance(Duration::from_secs(60)).await;
        for _ in 0..2 {
            schedule.tick().await;
        }
        assert!(clock::now().since(before) < Duration::from_secs(63), "a standstill is not made up for");
    }

    #[tokio::test(start_paused = true)]
    async fn strict_mode_reports_each_second_from_the_start() {
        let mut schedule = Schedule::in_pod(Compat::Strict, Alarm::of_the_runtime());
        let began = Instant::now();
        for second in 1..=3 {
            schedule.tick().await;
            assert_eq!(began.elapsed(), Duration::from_secs(second));
        }
    }
}
