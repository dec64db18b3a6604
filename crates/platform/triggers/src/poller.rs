//! Polls each of a service's triggers in its own task, so that a slow one delays no other.

use crate::credentials::{self, Credentials};
use crate::failure::Failure;
use crate::fields::Fields;
use crate::network::{Forbidden, Network};
use crate::plan::{self, Plan, Poll};
use crate::sources::{Query, Sample, Settings, Source, external};
use crate::trigger::{Invalid, Trigger};
use policy::signal::{Reading, TriggerValue};
use runtime::backoff::Backoff;
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout};

/// How long credentials are used before they are looked up again. A failed poll also renews them.
const CREDENTIALS_MAX_AGE: Duration = Duration::from_secs(300);
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);
/// Scalers may push many times a second; this is the shortest time between the polls that follow.
const PUSH_SPACING: Duration = Duration::from_secs(1);
const RECONNECT_MIN: Duration = Duration::from_secs(2);
const RECONNECT_MAX: Duration = Duration::from_secs(60);

/// Reads the triggers of one service.
pub struct Poller {
    /// The service's namespace, which is sent to external scalers.
    pub namespace: String,
    pub name: String,
    /// The triggers. Those of type `cpu` and `memory` are left to the platform.
    pub triggers: Vec<Trigger>,
    /// The time between two polls of a trigger.
    pub interval: Duration,
    /// What the triggers may refer to.
    pub credentials: Arc<dyn Credentials>,
    /// Whether triggers may connect to loopback and link-local addresses. In a cluster these would be
    /// the autoscaler's own ports and its node's metadata service.
    pub local_addresses: bool,
}

/// One trigger's task.
struct Task {
    poller: Arc<Poller>,
    report: Arc<dyn Fn(Reading) + Send + Sync>,
    poll: Poll,
    network: Network,
    /// Signals that the scaler has pushed `true`.
    pushed: Notify,
}

/// A source, and the credentials to mask in its errors.
struct Opened {
    source: Source,
    secrets: Vec<String>,
    at: Instant,
}

impl Poller {
    /// Validates the triggers together with their credentials. It connects to no event source.
    ///
    /// # Errors
    /// The first invalid field or missing credential.
    pub async fn check(&self) -> Result<(), Invalid> {
        for (index, plan) in plan::plans(&self.triggers)?.iter().enumerate() {
            if let Plan::Poll(poll) = plan {
                self.settings(poll).await.map_err(|invalid| invalid.at(index))?;
            }
        }
        Ok(())
    }

    /// Polls each trigger at once and then at every interval, until the future is dropped.
    pub async fn run(self, report: impl Fn(Reading) + Send + Sync + 'static) -> ! {
        run_except(self, Arc::new(|_| None), report).await
    }

    async fn settings(&self, poll: &Poll) -> Result<Settings, Invalid> {
        let lookup = timeout(LOOKUP_TIMEOUT, credentials::resolve(&poll.trigger, &*self.credentials)).await;
        let resolved =
            lookup.map_err(|_| Invalid::new("authenticationRef", "looking up the credentials timed out"))??;
        poll.query.settings(Fields { metadata: &poll.trigger.metadata, resolved: &resolved })
    }
}

/// [`Poller::run`] without connections to the `forbidden` addresses.
pub async fn run_except(poller: Poller, forbidden: Forbidden, report: impl Fn(Reading) + Send + Sync + 'static) -> ! {
    let plans = plan::plans(&poller.triggers).unwrap_or_else(|invalid| {
        tracing::error!(service = poller.name, %invalid, "invalid triggers are not polled");
        Vec::new()
    });
    let network = Network { local_addresses: poller.local_addresses, forbidden };
    let poller = Arc::new(poller);
    let report = Arc::new(report);
    let mut tasks = JoinSet::new();
    for plan in plans {
        let Plan::Poll(poll) = plan else { continue };
        let poller = poller.clone();
        let report = report.clone();
        let network = network.clone();
        let task = Task { poller, report, poll: *poll, network, pushed: Notify::new() };
        tasks.spawn(async move { tokio::join!(task.keep_polling(), task.keep_listening()) });
    }
    // A task only ends by panicking. Its readings then expire, which counts as failure.
    std::future::pending().await
}

impl Task {
    async fn keep_polling(&self) {
        let Poll { name, metric_type, .. } = &self.poll;
        let mut opened = None;
        let mut failing = false;
        loop {
            let started = Instant::now();
            let result = self.read(&mut opened).await;
            let service = &self.poller.name;
            let trigger = &**name;
            match &result {
                Err(error) if !failing => tracing::warn!(service, trigger, error, "cannot read the trigger"),
                Ok(_) if failing => tracing::info!(service, trigger, "the trigger has recovered"),
                _ => {}
            }
            failing = result.is_err();
            let active = result.as_ref().is_ok_and(|sample| sample.active);
            let value = result.map_err(Arc::from).map(|Sample { value, target, active }| TriggerValue {
                value,
                target,
                metric_type: *metric_type,
                active,
            });
            let next = self.next_poll(started);
            (self.report)(Reading::Trigger { name: name.clone(), value });
            // A push ends the wait of an idle or failing trigger, so that the pod count follows without delay.
            tokio::select! {
                () = sleep_until(next) => {}
                () = self.pushed.notified(), if !active => sleep_until(started + PUSH_SPACING).await,
            }
        }
    }

    /// A `cron` window opens and closes on the minute, however long the interval is.
    fn next_poll(&self, started: Instant) -> Instant {
        let next = started + self.poller.interval;
        let Query::Cron(_) = self.poll.query else { return next };
        let into_minute = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() % 60_000;
        next.min(Instant::now() + Duration::from_millis(60_000 - into_minute as u64))
    }

    /// Keeps the source in `kept` only after a success, so that a failure renews connections and credentials.
    async fn read(&self, kept: &mut Option<Opened>) -> Result<Sample, String> {
        let opened = match kept.take().filter(|opened| opened.at.elapsed() < CREDENTIALS_MAX_AGE) {
            Some(opened) => opened,
            None => self.open().await?,
        };
        let timed_out = |_| Err(Failure::new(format!("timed out after {}", model::duration::text(self.poll.timeout))));
        let result = timeout(self.poll.timeout, opened.source.read()).await.unwrap_or_else(timed_out);
        let sample = result.map_err(|failure| failure.text(&opened.secrets))?;
        *kept = Some(opened);
        Ok(sample)
    }

    async fn open(&self) -> Result<Opened, String> {
        let Poller { namespace, name, .. } = &*self.poller;
        let settings = self.poller.settings(&self.poll).await.map_err(|invalid| invalid.to_string())?;
        let secrets = settings.secrets();
        let source = settings.open(self.network.clone(), namespace, name).await;
        Ok(Opened { source: source.map_err(|failure| failure.text(&secrets))?, secrets, at: Instant::now() })
    }

    /// Holds the `StreamIsActive` call of an `external-push` trigger open. The polls continue without it.
    async fn keep_listening(&self) {
        let Query::External { push: true } = self.poll.query else { return };
        let mut backoff = Backoff::doubling(RECONNECT_MIN, RECONNECT_MAX);
        loop {
            match self.listen(&mut backoff).await {
                Ok(()) => backoff.reset(),
                Err(error) if !backoff.has_failed() => {
                    let service = &self.poller.name;
                    let trigger = &*self.poll.name;
                    tracing::warn!(service, trigger, error, "lost the trigger's push stream; reconnecting");
                }
                Err(_) => {}
            }
            sleep(backoff.after_failure()).await;
        }
    }

    /// Resets `backoff` when a message shows that the stream works.
    async fn listen(&self, backoff: &mut Backoff) -> Result<(), String> {
        let Opened { source: Source::External(scaler), secrets, .. } = self.open().await? else { return Ok(()) };
        let mut stream = scaler.stream_is_active().await.map_err(|failure| failure.text(&secrets))?;
        let failed = |status| external::failed("StreamIsActive")(status).text(&secrets);
        let mut reported: Option<Instant> = None;
        while let Some(message) = stream.message().await.map_err(failed)? {
            backoff.reset();
            // As in KEDA, only a poll makes a trigger inactive.
            if message.result && reported.is_none_or(|at| at.elapsed() >= PUSH_SPACING / 10) {
                reported = Some(Instant::now());
                (self.report)(Reading::Activated { name: self.poll.name.clone() });
                self.pushed.notify_one();
            }
        }
        Ok(())
    }
}
