//! Probes the app's readiness on behalf of the kubelet and the activators.
//!
//! A *probe* is a container's configured test, a *check* is one run of a probe, and an *attempt* is one connection to
//! the app. A check either makes one attempt, or is *eager* and retries rapidly until enough attempts pass. The pod is
//! ready if the check of each container passes. Callers that ask at the same time share the running checks.

mod attempt;
mod body;
mod get;
mod grpc;
mod share;
mod spec;

pub use spec::{Check, HttpGet, Probe, Readiness, Target};

pub(crate) use attempt::connect;
use attempt::{AttemptSettings, ProbeError, attempt};
use http_proxy::scheduling::wheel::Wheel;
use http_proxy::server::worker::Worker;
use model::compat::Compat;
use model::moment::Moment;
use parking_lot::Mutex;
use policy::sidecar::probe::{EAGER_ATTEMPT_MAX, Eager, Manner, Streak, backoff};
use runtime::clock;
use runtime::shutdown::Shutdown;
use share::SharedCheck;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::task::Poll;
use std::time::Duration;

/// The part of an attempt's timeout after which the response's body is no longer read. The rest is a margin, so that a
/// slow body cannot time the attempt out.
const BODY_SHARE_OF_TIMEOUT: f64 = 0.8;

/// Probes the app. Clones share their state.
#[derive(Clone)]
pub(crate) struct Prober {
    containers: Arc<[Container]>,
    detect_http2: bool,
    compat: Compat,
    /// Whether the sidecar runs in a pod. Elsewhere failures are logged only at the debug level, because the platform
    /// inside `zeroscale` probes every millisecond until the app is up.
    in_pod: bool,
    is_embedded: bool,
    shared_check: SharedCheck,
}

/// One container's probe, and what its earlier attempts have shown.
struct Container {
    probe: Probe,
    /// The consecutive attempts that have passed, for an eager probe.
    streak: Mutex<Streak>,
    /// Whether the app has shown that it speaks only HTTP/1.
    http1_only: AtomicBool,
    /// The reason why the previous check failed, or `None` if that check passed.
    last_error: Mutex<Option<String>>,
    /// The current run of failures, from which the backoff is computed.
    unready: Mutex<Option<UnreadyPeriod>>,
}

/// A run of consecutive attempts that reached the app and failed.
#[derive(Clone, Copy)]
struct UnreadyPeriod {
    first_failure: Moment,
    last_failure: Moment,
}

impl Container {
    fn new(probe: &Probe) -> Container {
        Container {
            probe: probe.clone(),
            streak: Mutex::default(),
            http1_only: AtomicBool::new(false),
            last_error: Mutex::default(),
            unready: Mutex::default(),
        }
    }
}

impl UnreadyPeriod {
    /// Returns how long the next attempt must still wait, or `None` if its backoff is over.
    fn remaining_backoff(self, now: Moment) -> Option<Duration> {
        let pause = backoff(self.last_failure.since(self.first_failure));
        pause.checked_sub(now.since(self.last_failure))
    }
}

impl Prober {
    pub(crate) fn new(readiness: &Readiness, compat: Compat, in_pod: bool) -> Prober {
        Prober {
            containers: readiness.probes.iter().map(Container::new).collect(),
            detect_http2: readiness.detect_http2,
            compat,
            in_pod,
            is_embedded: false,
            shared_check: SharedCheck::default(),
        }
    }

    /// Sets whether the sidecar is embedded. An embedded sidecar's probes do not follow redirects.
    pub(crate) fn with_embedded(self, is_embedded: bool) -> Prober {
        Prober { is_embedded, ..self }
    }

    /// Returns whether all containers are ready. The check fails when `shutdown` drains.
    pub(crate) async fn probe(&self, worker: &Worker, shutdown: &Shutdown) -> bool {
        if self.containers.is_empty() {
            return true;
        }
        self.shared_check.run(worker, shutdown, || self.clone().check_all(worker.wheel().clone())).await
    }

    /// Probes all containers concurrently. It waits for all of them, so that every failure is logged.
    async fn check_all(self, wheel: Wheel) -> bool {
        let mut running: Vec<Pin<Box<dyn Future<Output = bool> + Send + '_>>> = Vec::new();
        for container in self.containers.iter() {
            running.push(Box::pin(self.check_container(container, &wheel)));
        }
        let mut all_passed = true;
        std::future::poll_fn(|cx| {
            // Each check is polled, and is removed once it has finished.
            running.retain_mut(|check| {
                let Poll::Ready(passed) = check.as_mut().poll(cx) else { return true };
                all_passed &= passed;
                false
            });
            if running.is_empty() { Poll::Ready(()) } else { Poll::Pending }
        })
        .await;
        all_passed
    }

    async fn check_container(&self, container: &Container, wheel: &Wheel) -> bool {
        let manner = match container.probe.check {
            // These handlers always fail, so retrying them is useless.
            Check::Exec | Check::Nothing => Manner::Once { limit: EAGER_ATTEMPT_MAX },
            _ => container.probe.manner,
        };
        match manner {
            Manner::Once { limit } => self.check_once(container, limit, wheel).await,
            Manner::Eager { threshold } => self.check_eagerly(container, threshold, wheel).await,
        }
    }

    /// Makes one attempt, after a backoff if the app has been responding that it is not ready.
    ///
    /// During a cold start the activator probes every millisecond. That is cheap while the app's port is closed, but it
    /// would burden an app that is warming up.
    async fn check_once(&self, container: &Container, timeout: Duration, wheel: &Wheel) -> bool {
        let unready = *container.unready.lock();
        if self.compat == Compat::Better
            && let Some(period) = unready
            && let Some(pause) = period.remaining_backoff(clock::now())
        {
            wheel.sleep(pause).await;
        }
        let result = self.attempt(container, timeout, wheel).await;
        let now = clock::now();
        *container.unready.lock() = match result {
            Err(ProbeError::Failed(_)) => {
                let first_failure = unready.map_or(now, |period| period.first_failure);
                Some(UnreadyPeriod { first_failure, last_failure: now })
            }
            Ok(()) | Err(ProbeError::Connect(_)) => None,
        };
        if let Err(error) = result {
            let reason = error.into_text();
            let message = &reason;
            self.record_failure(container, &reason, message);
            return false;
        }
        self.record_success(container);
        true
    }

    /// Retries until `threshold` consecutive attempts have passed, or until the time for an eager check is up.
    async fn check_eagerly(&self, container: &Container, threshold: u32, wheel: &Wheel) -> bool {
        let mut retries = Eager::new(clock::now());
        let mut reason = "not enough attempts passed".to_owned();
        loop {
            let began = clock::now();
            let result = self.attempt(container, EAGER_ATTEMPT_MAX, wheel).await;
            let has_reached_threshold = container.streak.lock().note(result.is_ok(), threshold);
            if has_reached_threshold {
                self.record_success(container);
                return true;
            }
            if let Err(error) = result {
                retries.failed();
                reason = error.into_text();
            }
            let now = clock::now();
            let Some(next_attempt) = retries.next(began, now) else {
                let message = format!("aggressive probe error (failed {} times): {reason}", retries.failures());
                self.record_failure(container, &reason, &message);
                return false;
            };
            if next_attempt > now {
                wheel.sleep(next_attempt.since(now)).await;
            }
        }
    }

    async fn attempt(&self, container: &Container, timeout: Duration, wheel: &Wheel) -> Result<(), ProbeError> {
        let settings = AttemptSettings {
            compat: self.compat,
            detect_http2: self.detect_http2,
            follows_redirects: !self.is_embedded,
            http1_only: &container.http1_only,
            timeout,
            body_deadline: tokio::time::Instant::now() + timeout.mul_f64(BODY_SHARE_OF_TIMEOUT),
        };
        tokio::select! {
            biased;
            result = attempt(&container.probe.check, &settings) => result,
            () = wheel.sleep(timeout) => {
                Err(ProbeError::Failed(format!("no response within {}", model::duration::text(timeout))))
            }
        }
    }

    /// Records a failed check, and logs `message`. The default mode warns only if `reason` has changed, because probes
    /// repeat about every second.
    fn record_failure(&self, container: &Container, reason: &str, message: &str) {
        let previous_reason = container.last_error.lock().replace(reason.to_owned());
        if !self.in_pod {
            tracing::debug!(error = message, "the app is not ready");
        } else if self.compat == Compat::Strict {
            // Like Knative, strict mode writes a plain line each time, even into a JSON log.
            runtime::telemetry::log_writer::stderr().push(format!("{message}\n").as_bytes());
        } else if previous_reason.as_deref() != Some(reason) {
            tracing::warn!(error = message, "the app is not ready");
        }
    }

    fn record_success(&self, container: &Container) {
        let was_failing = container.last_error.lock().take().is_some();
        if was_failing && self.in_pod && self.compat == Compat::Better {
            tracing::info!("the app is ready again");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use runtime::net::fds::Budget;
    use tokio::net::TcpListener;
    use tokio::time::Instant;

    fn eager(app: std::net::SocketAddr, threshold: u32) -> Readiness {
        let probe = Probe { check: Check::Tcp(app.into()), manner: Manner::Eager { threshold } };
        Readiness { probes: vec![probe], detect_http2: false }
    }

    async fn timed_probe(readiness: &Readiness) -> (bool, Duration) {
        let end = Shutdown::new();
        let worker = Worker::here(&end, Budget::unlimited());
        let began = Instant::now();
        let ready = Prober::new(readiness, Compat::Strict, false).probe(&worker, &end).await;
        (ready, began.elapsed())
    }

    async fn nobody() -> std::net::SocketAddr {
        TcpListener::bind("127.0.0.1:0").await.unwrap().local_addr().unwrap()
    }

    #[tokio::test]
    async fn an_eager_check_fails_after_ten_seconds_and_a_plain_one_at_once() {
        tokio::time::pause();
        let app = nobody().await;
        let (ready, took) = timed_probe(&eager(app, 1)).await;
        assert!(!ready && took >= Duration::from_millis(9_900) && took <= Duration::from_secs(12), "{took:?}");
        let (ready, took) = timed_probe(&Readiness::tcp(app)).await;
        assert!(!ready && took < Duration::from_secs(1), "{took:?}");
    }

    #[tokio::test]
    async fn an_eager_check_waits_for_enough_successes_in_a_row() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (ready, took) = timed_probe(&eager(listener.local_addr().unwrap(), 3)).await;
        assert!(ready && took >= Duration::from_millis(100), "{took:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn no_probe_is_ready_and_a_probe_without_a_handler_is_not() {
        assert!(timed_probe(&Readiness::none()).await.0);
        for check in [Check::Exec, Check::Nothing] {
            let probe = Probe { check, manner: Manner::Eager { threshold: 1 } };
            let (ready, took) = timed_probe(&Readiness { probes: vec![probe], detect_http2: false }).await;
            assert!(!ready && took.is_zero(), "{took:?}");
        }
    }

    #[tokio::test]
    async fn all_containers_must_pass() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut both = Readiness::tcp(listener.local_addr().unwrap());
        assert!(timed_probe(&both).await.0);
        both.probes.extend(Readiness::tcp(nobody().await).probes);
        assert!(!timed_probe(&both).await.0);
    }
}
