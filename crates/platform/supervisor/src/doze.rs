//! Lets a ready pod doze while that is ordered: pages it out, warms it up, and watches its memory.

use crate::cgroups::{self, PodCgroup};
use crate::config::{App, Check};
use crate::container::Located;
use crate::pod::{PodEvent, PodTask};
use http_proxy::server::callee::Callee;
use http_proxy::warm_up::{Target, WarmUp};
use model::doze::Doze;
use policy::scaling::doze::{self, reason};
use runtime::cgroup::{Cgroup, Reclaimed, problem, swap_bytes};
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use tracing::info;

const USAGE_POLL: Duration = Duration::from_secs(5);
const STILL_SAVED: &str = "a dozing pod still has no cold start";

/// What keeps this machine from giving a dozing pod's memory back, and what is saved all the same.
pub(crate) fn obstacle() -> Option<String> {
    cgroups::parent().err().map(|cause| no_cgroup(&cause)).or_else(no_swap)
}

/// Like [`obstacle`]. A container has a cgroup already.
pub(super) fn obstacle_for(app: &App) -> Option<String> {
    if app.is_in_container() { no_swap() } else { obstacle() }
}

fn no_swap() -> Option<String> {
    (swap_bytes() == 0).then(|| format!("the machine has no swap, so only cached files are given back; {STILL_SAVED}"))
}

fn no_cgroup(cause: &str) -> String {
    format!("no memory is given back, although {STILL_SAVED}: {cause}")
}

/// Follows the pod's orders. The warm-up's requests go to `sidecar`, and name `host`.
pub(super) async fn follow(
    pod: &PodTask,
    cgroup: Option<&Result<PodCgroup, String>>,
    container: &Located,
    host: &str,
    sidecar: &Arc<Callee>,
) -> ! {
    let mut ordered = pod.doze.clone();
    let ready_since = Instant::now();
    let cgroup = || match (container.get(), cgroup) {
        (Some(Ok(container)), _) => Ok(&container.memory),
        (None, Some(Ok(PodCgroup(cgroup)))) => Ok(cgroup),
        (Some(Err(cause)), _) | (None, Some(Err(cause))) => Err(cause.as_str()),
        (None, None) if pod.app.is_in_container() => Err("its container has not been found"),
        // Memory stays charged to the cgroup in which a process allocated it.
        (None, None) => Err("the pod started before dozing was turned on; `zeroscale restart` replaces it"),
    };
    // An error means that the reconciler is gone, which stops the pod.
    while ordered.wait_for(|dozes| *dozes).await.is_ok() {
        let dozing = async {
            sleep(doze::time_until_allowed(&pod.spec(), ready_since.elapsed())).await;
            doze(pod, cgroup(), host, sidecar).await;
            pending::<!>().await
        };
        tokio::select! {
            never = dozing => never,
            () = async { _ = ordered.wait_for(|dozes| !*dozes).await } => pod.report(PodEvent::Doze(None)).await,
        }
    }
    pending().await
}

/// Returns when nothing is left to do but wait.
async fn doze(pod: &PodTask, cgroup: Result<&Cgroup, &str>, host: &str, sidecar: &Arc<Callee>) {
    let mut state = Doze { since: (pod.shared.links.now)(), ..Doze::default() };
    let report = async |state: &Doze| {
        let memory = state.memory.map(|(before, after)| (doze::mebibytes(before), doze::mebibytes(after)));
        info!(pod = %pod.name, "pod dozing: {}", doze::describe(memory, &state.problems));
        pod.report(PodEvent::Doze(Some(Arc::new(state.clone())))).await;
    };
    let cgroup = match cgroup {
        Ok(cgroup) if cgroup.processes() > 0 => cgroup,
        other => {
            let cause = other.err().unwrap_or("the app's processes are not in their cgroup");
            return report(&Doze { problems: problem(reason::NO_CGROUP, no_cgroup(cause)), ..state }).await;
        }
    };
    pod.report(PodEvent::Doze(Some(Arc::new(state.clone())))).await;
    let spec = pod.spec();
    let paths = match &pod.app.readiness {
        Check::Http { path, .. } if spec.doze_warm.is_empty() => vec![path.clone()],
        _ => spec.doze_warm.clone(),
    };
    let warm_up = WarmUp { target: Target::Callee(sidecar.clone()), host: host.to_owned(), paths };
    let mut repeated = None::<Instant>;
    loop {
        let Reclaimed { before, is_paged_out, problems } = cgroup.reclaim(false).await;
        state.problems = problems;
        if let Err(message) = warm_up.send(cgroup.processes()).await {
            state.problems.insert(reason::WARM_UP_FAILED.to_owned(), message);
        }
        let Ok(mut usage) = cgroup.usage() else { return };
        if is_paged_out && state.memory.is_none() && doze::needs_second_page_out(before, usage) {
            state.memory = Some((before, usage));
            continue;
        }
        let before = state.memory.map_or(before, |(first, _)| first);
        let allowance = doze::allowance(usage);
        state.memory = Some((before, usage));
        report(&state).await;
        if !is_paged_out {
            return;
        }
        while usage <= allowance {
            sleep(USAGE_POLL).await;
            usage = cgroup.usage().unwrap_or(0);
        }
        if !doze::may_repeat(repeated.replace(Instant::now()).map(|at| at.elapsed())) {
            state.problems.extend([doze::regrew(usage)]);
            return report(&state).await;
        }
    }
}
