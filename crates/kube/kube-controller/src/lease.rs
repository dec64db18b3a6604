//! Leader election with a Lease, by client-go's rules in `knative::lease`.
//!
//! Every write has a resource version, so only one of two candidates can win. A leader that cannot
//! renew steps down at the renew deadline, before another replica may take over.

#[cfg(test)]
mod tests;

use k8s_openapi::api::coordination::v1::{Lease, LeaseSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use k8s_openapi::jiff::Timestamp;
use knative::config::ElectionConfig;
use knative::lease::{Claim, Observed, claim};
use kube::Api;
use kube::api::ObjectMeta;
use kube_api::client::calls::{code, post_params};
use kube_api::client::errors::message;
use kube_api::watch::RETRY;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout, timeout_at};

/// This replica, as a candidate for the Leases of one namespace.
pub(crate) struct Candidate {
    pub(crate) api: Api<Lease>,
    pub(crate) identity: String,
    pub(crate) config: ElectionConfig,
    /// The `holderIdentity` of a released Lease. Knative's election writes an empty one, and the controller's none.
    pub(crate) vacant: Option<String>,
}

/// A Lease's last seen content, and when it was first seen.
type LastSeen = Option<(LeaseSpec, Instant)>;

/// The time in which this replica may act as a Lease's holder.
struct Term<'a> {
    lease: &'a str,
    /// `None` unless this replica is the holder.
    ends: Option<Instant>,
    report: &'a (dyn Fn(Option<&str>) + Sync),
}

impl Term<'_> {
    /// Awaits `work`, and steps down if the term ends meanwhile.
    async fn during<T>(&mut self, work: impl Future<Output = T>) -> T {
        let Some(end) = self.ends else { return work.await };
        let mut work = std::pin::pin!(work);
        if let Ok(output) = timeout_at(end, &mut work).await {
            return output;
        }
        tracing::warn!(lease = self.lease, "the Lease was not renewed within the renew deadline");
        self.ends = None;
        (self.report)(None);
        work.await
    }
}

/// Returns when the term begins, for a renewal that `began` earlier and has just succeeded.
///
/// That is normally now, or else this write and the next would both have to fit into one term. But a response that has
/// taken over `renew_deadline` may be old, as after a pause of this process, so the term is dated back by the excess.
fn term_start(began: Instant, renew_deadline: Duration) -> Instant {
    Instant::now().min(began + renew_deadline)
}

impl Candidate {
    /// Competes for the Lease `name` until it is dropped. `report` gets the holder's identity after
    /// each successful attempt, and `None` at the renew deadline. `wake` starts the next attempt early.
    pub(crate) async fn compete(&self, name: &str, wake: &Notify, report: impl Fn(Option<&str>) + Sync) {
        let ElectionConfig { renew_deadline, retry_period, .. } = self.config;
        let mut last_seen = None;
        let mut term = Term { lease: name, ends: None, report: &report };
        loop {
            let began = Instant::now();
            // The end of the term does not cancel an attempt, because on a slow API server none would ever finish.
            let pause = match term.during(self.attempt(name, &mut last_seen)).await {
                Ok((holder, pause)) => {
                    term.ends = (holder == self.identity).then(|| term_start(began, renew_deadline) + renew_deadline);
                    let has_expired_already = term.ends.is_some_and(|end| end <= Instant::now());
                    if !has_expired_already {
                        report(Some(&holder));
                    }
                    pause
                }
                Err(error) => {
                    // A conflict only means that another replica was faster.
                    if code(&error) != Some(409) {
                        tracing::warn!(lease = name, error = message(&error), "cannot read or write the Lease");
                    }
                    RETRY.min(retry_period / 2)
                }
            };
            let _ = term.during(timeout(pause.min(retry_period), wake.notified())).await;
        }
    }

    /// Acquires or renews the Lease if it may. Returns the holder, and the longest pause until the next attempt.
    async fn attempt(&self, name: &str, last_seen: &mut LastSeen) -> kube::Result<(String, Duration)> {
        let began = Instant::now();
        let found = self.api.get_opt(name).await?;
        let exists = found.is_some();
        let new_metadata = || ObjectMeta { name: Some(name.to_owned()), ..ObjectMeta::default() };
        let mut lease = found.unwrap_or_else(|| Lease { metadata: new_metadata(), spec: None });
        let spec = lease.spec.get_or_insert_default();
        // Any change of the Lease restarts the time after which it expires.
        last_seen.take_if(|(seen, _)| *seen != *spec);
        let (_, since) = last_seen.get_or_insert_with(|| (spec.clone(), Instant::now()));
        let observed = Observed {
            holder: spec.holder_identity.as_deref().unwrap_or_default(),
            duration: Duration::from_secs(spec.lease_duration_seconds.unwrap_or(0).try_into().unwrap_or(0)),
            unchanged_for: since.elapsed(),
        };
        let now = Some(MicroTime(Timestamp::now()));
        match claim(&observed, &self.identity) {
            Claim::Wait(remaining) => return Ok((observed.holder.to_owned(), remaining)),
            Claim::Renew => {}
            Claim::Acquire => {
                spec.holder_identity = Some(self.identity.clone());
                spec.acquire_time = now.clone();
                spec.lease_transitions = Some(spec.lease_transitions.map_or(0, |count| count.saturating_add(1)));
            }
        }
        spec.renew_time = now;
        spec.lease_duration_seconds = Some(self.config.lease_duration.as_secs_f64().ceil() as i32);
        if exists {
            self.api.replace(name, &post_params(), &lease).await?;
        } else {
            self.api.create(&post_params(), &lease).await?;
        }
        // A slow renewal must not leave the next one less time.
        Ok((self.identity.clone(), self.config.retry_period.saturating_sub(began.elapsed())))
    }

    /// Releases the Lease unless another replica has it, so that the next holder need not wait for it to expire.
    pub(crate) async fn release(&self, name: &str) {
        let mut result = self.try_release(name).await;
        // A conflict is retried, because it may come from a renewal of ours that was cut off but still arrived.
        if result.as_ref().is_err_and(|error| code(error) == Some(409)) {
            result = self.try_release(name).await;
        }
        if let Err(error) = result {
            tracing::warn!(lease = name, error = message(&error), "cannot release the Lease; it will expire");
        }
    }

    async fn try_release(&self, name: &str) -> kube::Result<()> {
        let Some(mut lease) = self.api.get_opt(name).await? else { return Ok(()) };
        let spec = lease.spec.get_or_insert_default();
        // A free Lease is written too, so that an acquisition that was cut off gets a conflict.
        if spec.holder_identity.as_ref().is_none_or(|holder| holder.is_empty() || *holder == self.identity) {
            spec.holder_identity = self.vacant.clone();
            spec.lease_duration_seconds = Some(1);
            spec.renew_time = Some(MicroTime(Timestamp::now()));
            self.api.replace(name, &post_params(), &lease).await?;
        }
        Ok(())
    }
}
