//! Warns of an app that other machines can reach past the proxy. Many servers open all addresses when they get `PORT`.

use crate::Shared;
use crate::config::App;
use crate::control::Registry;
use crate::listeners;
use crate::pod::PodTask;
use model::revision::RevisionId;
use model::service::PodName;
use parking_lot::Mutex;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;
use tracing::warn;

/// The pauses before each look at a ready process. The first lets the held requests pass, and a worker may listen late.
const PAUSES: [Duration; 3] = [Duration::from_millis(200), Duration::from_secs(2), Duration::from_secs(30)];

/// Tells the log and `status` about one pod.
pub(crate) struct Exposure {
    registry: Arc<Mutex<Registry>>,
    revision: RevisionId,
    pod: PodName,
}

impl Exposure {
    pub(crate) fn new(shared: &Shared, pod: &PodName, app: &App) -> Exposure {
        Exposure { registry: shared.registry.clone(), revision: app.revision.clone(), pod: pod.clone() }
    }

    /// The log gets only the first of a revision's warnings, because each pod has another port.
    pub(crate) fn set(&self, warning: Option<String>) {
        let mut registry = self.registry.lock();
        let history = registry.histories.entry(self.revision.clone()).or_default();
        if history.exposure.is_none()
            && let Some(warning) = &warning
        {
            warn!(pod = %self.pod, "{warning}");
        }
        history.exposure = warning;
    }
}

pub(crate) fn warning(subject: &str, address: SocketAddr, advice: &str) -> String {
    format!("other machines can reach {subject} at {address}, past zeroscale and its guards; {advice}")
}

/// Looks at the listeners of a pod's process. `port` is named before any other.
pub(crate) async fn watch(pod: &PodTask, pid: Option<u32>, port: Option<u16>) -> Infallible {
    if pid.is_some() && !pod.app.is_in_container() {
        let mut open = None;
        for pause in PAUSES {
            sleep(pause).await;
            open = open_address(pid, port).await;
            if open.is_some() {
                break;
            }
        }
        let advice = "unless that is meant, make it listen on 127.0.0.1";
        Exposure::new(&pod.shared, &pod.name, &pod.app).set(open.map(|address| warning("the app", address, advice)));
    }
    std::future::pending().await
}

async fn open_address(pid: Option<u32>, port: Option<u16>) -> Option<SocketAddr> {
    let own = listeners::of_process(pid).await.into_iter();
    let open = own.filter(|address| !address.ip().to_canonical().is_loopback());
    open.min_by_key(|address| Some(address.port()) != port)
}
