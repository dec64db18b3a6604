//! Probes the app's readiness on behalf of kubelet and activators.

mod attempt;
mod body;
mod get;
mod grpc;
mod share;
mod spec;

pub use spec::{Check, HttpGet, Probe, Readiness, Target};

pub(crate) use attempt::connect;
use attempt::{ProbeError, Terms, attempt};
use http_proxy::scheduling::wheel::Wheel;
use http_proxy::server::worker::Worker;
use model::compat::Compat;
use model::moment::Moment;
use parking_lot::Mutex;
use policy::sidecar::probe::{EAGER_ATTEMPT_MAX, Eager, Manner, Streak, backoff};
use runtime::clock;
use runtime::shutdown::Shutdown;
use share::Share;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::task::Poll;
use std::time::Duration;

/// Probes the app. Clones share their state.
#[derive(Clone)]
pub(crate) struct Prober {
    containers: Arc<[Container]>,
    detect_http2: bool,
    compat: Compat,
    /// Whether failures are logged. Inside `zeroscale` they are not, because the platform probes every millisecond
    /// until the app is up.
    in_pod: bool,
    is_embedded: bool,
    share: Share,
}

struct Container {
    probe: Probe,
    streak: Mutex<Streak>,
    http1_only: AtomicBool,
    last_error: Mutex<Option<String>>,
    /// First and last of the consecutive failures that reached the app.
    unready: Mutex<Option<(Moment, Moment)>>,
}

impl Prober {
    pub(crate) fn new(readiness: &Readiness, compat: Compat, in_pod: bool) -> Prober {
        let container = |probe: &Probe| Container {
            probe: probe.clone(),
            streak: Mutex::default(),
            http1_only: AtomicBool::new(false),
            last_error: Mutex::default(),
            unready: Mutex::default(),
        };
        let containers = readiness.probes.iter().map(container).collect();
        Prober {
            containers,
            detect_http2: readiness.detect_http2,
            compat,
            in_pod,
            is_embedded: false,
            share: Share::default(),
        }
    }

    /// For a sidecar inside `zeroscale`.
    pub(crate) fn embedded(self, is_embedded: bool) -> Prober {
        Prober { is_embedded, ..self }
    }

    /// True when all containers are ready.
    pub(crate) async fn probe(&self, worker: &Worker, end: &Shutdown) -> bool {
        if self.containers.is_empty() {
            return true;
        }
        let check = || {
            let prober = self.clone();
            let wheel = worker.wheel().clone();
            async move { prober.check(&wheel).await }
        };
        self.share.run(worker, end, check).await
    }

    /// Probes all containers concurrently, and waits for all, so that every failure is logged.
    async fn check(&self, wheel: &Wheel) -> bool {
        let mut running: Vec<Pin<Box<dyn Future<Output = bool> + Send + '_>>> = Vec::new();
        for container in self.containers.iter() {
            running.push(Box::pin(self.check_one(container, wheel)));
        }
        let mut passed = true;
        std::future::poll_fn(|cx| {
            running.retain_mut(|check| match check.as_mut().poll(cx) {
                Poll::Ready(one) => {
                    passed &= one;
                    false
                }
                Poll::Pending => true,
            });
            if running.is_empty() { Poll::Ready(()) } else { Poll::Pending }
        })
        .await;
        passed
    }

    async fn check_one(&self, container: &Container, wheel: &Wheel) -> bool {
        let manner = match container.probe.check {
            // Retrying these cannot succeed.
            Check::Exec | Check::Nothing => Manner::Once { limit: EAGER_ATTEMPT_MAX },
            _ => container.probe.manner,
        };
        match manner {
            Manner::Once { limit } => match self.attempt_with_backoff(container, limit, wheel).await {
                Ok(()) => self.recovered(container),
                Err(reason) => self.failed(container, &reason, &reason),
            },
            Manner::Eager { threshold } => self.eagerly(container, threshold, wheel).await,
        }
    }

    /// During a cold start our activator probes every millisecond. That is cheap
    /// while the port is closed, but must not reach an app that is warming up.
    async fn attempt_with_backoff(&self, container: &Container, limit: Duration, wheel: &Wheel) -> Result<(), String> {
        let unready = *container.unready.lock();
        if let (Some((first, last)), Compat::Better) = (unready, self.compat)
            && let Some(pause) = backoff(last.since(first)).checked_sub(clock::now().since(last))
        {
            wheel.sleep(pause).await;
        }
        let outcome = self.attempt(container, limit, wheel).await;
        let rejected = matches!(outcome, Err(ProbeError::Failed(_)));
        let now = clock::now();
        *container.unready.lock() = rejected.then(|| (unready.map_or(now, |(first, _)| first), now));
        outcome.map_err(ProbeError::into_text)
    }

    async fn eagerly(&self, container: &Container, threshold: u32, wheel: &Wheel) -> bool {
        let mut check = Eager::new(clock::now());
        let mut reason = "not enough attempts passed".to_owned();
        loop {
            let began = clock::now();
            let outcome = self.attempt(container, EAGER_ATTEMPT_MAX, wheel).await;
            if container.streak.lock().note(outcome.is_ok(), threshold) {
                return self.recovered(container);
            }
            if let Err(error) = outcome {
                check.failed();
                reason = error.into_text();
            }
            let now = clock::now();
            let Some(next) = check.next(began, now) else {
                let message = format!("aggressive probe error (failed {} times): {reason}", check.failures());
                return self.failed(container, &reason, &message);
            };
            if next > now {
                wheel.sleep(next.since(now)).await;
            }
        }
    }

    async fn attempt(&self, container: &Container, limit: Duration, wheel: &Wheel) -> Result<(), ProbeError> {
        let Container { probe, http1_only, .. } = container;
        let body_deadline = tokio::time::Instant::now() + limit.mul_f64(0.8);
        let terms = Terms {
            compat: self.compat,
            detect_http2: self.detect_http2,
            follows_redirects: !self.is_embedded,
            http1_only,
            limit,
            body_deadline,
        };
        tokio::select! {
            biased;
            outcome = attempt(&probe.check, &terms) => outcome,
            () = wheel.sleep(limit) => {
                Err(ProbeError::Failed(format!("no response within {}", model::duration::text(limit))))
            }
        }
    }

    /// Records a failure. The default mode logs only a changed error, since probes repeat every second or so.
    fn failed(&self, container: &Container, reason: &str, message: &str) -> bool {
        let new = container.last_error.lock().replace(reason.to_owned()).is_none_or(|before| before != reason);
        match (self.in_pod, self.compat) {
            // Like Knative, strict mode writes a plain line each time, even into a JSON log.
            (true, Compat::Strict) => runtime::telemetry::log_writer::stderr().push(format!("{message}\n").as_bytes()),
            (true, Compat::Better) if new => tracing::warn!(error = message, "the app is not ready"),
            (true, Compat::Better) => {}
            (false, _) => tracing::debug!(error = message, "the app is not ready"),
        }
        false
    }

    fn recovered(&self, container: &Container) -> bool {
        if container.last_error.lock().take().is_some() && self.in_pod && self.compat == Compat::Better {
            tracing::info!("the app is ready again");
        }
        true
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
