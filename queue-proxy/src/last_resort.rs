//! Lets a draining pod serve while its service has no ready pod, as kube-proxy does.
//!
//! The activators then probe the pod, and use it once its sidecar responds that it is a *last resort*. Nothing here may
//! delay the app's SIGTERM. A request that was taken while our hook holds that signal back would either delay it or be
//! cut off by it, so it waits for the next pod instead.
//!
//! The autoscaler's last reply counts at any age. If it is silent, the next pod is the more likely to be late.

use crate::sidecar::Sidecar;
use std::str::FromStr;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// How long an app must go on listening after our hook's release. Until then it may just not have reacted yet.
const SIGNAL_TIME: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// From when a draining pod is a last resort.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LastResort {
    /// The app has a preStop hook of its own, which decides when it gets SIGTERM.
    AtOnce,
    /// The app has our hook.
    AfterSignal,
}

impl FromStr for LastResort {
    type Err = String;

    fn from_str(text: &str) -> Result<LastResort, String> {
        match text {
            "at-once" => Ok(LastResort::AtOnce),
            "after-signal" => Ok(LastResort::AfterSignal),
            _ => Err("must be at-once or after-signal".to_owned()),
        }
    }
}

/// Call it when the drain begins. Returns `None` if the pod is never to be a last resort, as on the way to zero.
pub(crate) fn begin(sidecar: &Sidecar) -> Option<LastResort> {
    let from = sidecar.config.last_resort?;
    let balance = sidecar.retirement.last_balance()?;
    if !balance.is_wanted {
        return None;
    }
    sidecar.is_last_resort.store(from == LastResort::AtOnce, Ordering::Relaxed);
    Some(from)
}

/// Call it after the quiet period. Returns when another pod is ready or the app has gone.
pub(crate) async fn serve(sidecar: &Sidecar, from: LastResort) {
    if from == LastResort::AfterSignal {
        // The hook is to wait for what is open, and that needs a closed port.
        if sidecar.has_open_requests() || !is_alone(sidecar) {
            return;
        }
        let _ = sidecar.drain_finished.set(());
    }
    let released = Instant::now();
    while is_alone(sidecar) && sidecar.app.is_listening().await {
        if released.elapsed() >= SIGNAL_TIME {
            sidecar.is_last_resort.store(true, Ordering::Relaxed);
        }
        sleep(POLL_INTERVAL).await;
    }
    sidecar.is_last_resort.store(false, Ordering::Relaxed);
}

fn is_alone(sidecar: &Sidecar) -> bool {
    sidecar.retirement.last_balance().is_some_and(|balance| !balance.has_other_pods)
}
