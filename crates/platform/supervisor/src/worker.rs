//! Runs a worker's process, and reports whether it is ready.

use crate::config::WorkerProbe;
use crate::exec::Exec;
use crate::health::UNREADY_PERIOD;
use crate::inspect::Tree;
use crate::launch::Launched;
use crate::obstacle::{Obstacle, SHOWN_AFTER};
use crate::owner::Owner;
use crate::pod::{Failure, PodEvent, PodTask, READY_MIN, RunEnd, Serving};
use crate::probe::{Miss, Probe};
use crate::readiness::EXEC_INTERVAL;
use crate::{await_container, describe, drain};
use model::service::StartFailureKind;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::OnceLock;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};
use tracing::{info, warn};

/// The pause between two probes of a starting worker's port.
const PORT_INTERVAL: Duration = Duration::from_millis(10);
/// How long a worker may take to find out that its port is taken.
const BIND_TIME: Duration = Duration::from_secs(3);

/// Returns what ended the process, and for how long it had been ready.
pub(super) async fn run(pod: &PodTask, launched: &mut Launched) -> (RunEnd, Option<Duration>) {
    let mut desired = pod.desired.clone();
    let started = launched.process.started();
    let since = launched.since;
    let exec = launched.exec.clone();
    let container = launched.container.clone();
    let on_ready = launched.process.on_ready();
    let pauses = launched.process.pauses();
    let probe = pod.app.worker_probe.as_ref();
    let ready_since = probe.map_or_else(|| OnceLock::from(since), |_| OnceLock::new());
    let working = async {
        let pid = started.await;
        if let Some(probe) = probe {
            if let Err(failure) = until_passed(pod, probe, &exec, pid).await {
                return failure;
            }
            ready_since.get_or_init(Instant::now);
        } else if pod.failed_starts > 0 {
            // After a crash the worker must stay up briefly, or each attempt would clear the failure.
            sleep(READY_MIN).await;
        }
        let start_took = since.elapsed();
        on_ready();
        pod.ready(pid, container, Serving::of_worker(start_took)).await;
        match probe {
            Some(probe) => match watch(pod, probe, &exec, start_took).await {},
            None => match await_container::follow_pauses(pod, pauses, Serving::of_worker(start_took)).await {},
        }
    };
    let run_end = tokio::select! {
        biased;
        end = launched.process.ended() => RunEnd::Ended(end),
        () = drain::stop_requested(&mut desired) => RunEnd::Stop,
        Failure { kind, text, .. } = working => {
            RunEnd::Failed(Failure::new(kind, format!("`{}` {text}{}", launched.command, launched.output_suffix())))
        }
    };
    (run_end, ready_since.get().map(Instant::elapsed))
}

/// Waits until the probe passes because of the process `pid`. The failure's text has no subject.
async fn until_passed(pod: &PodTask, probe: &WorkerProbe, exec: &Exec, pid: Option<u32>) -> Result<(), Failure> {
    let began = Instant::now();
    let limit = pod.app.start_timeout;
    let (least, expected) = match probe {
        WorkerProbe::Exec { command, .. } => (EXEC_INTERVAL, describe::exec_probe(command)),
        WorkerProbe::Port(port, check) => (PORT_INTERVAL, describe::check(check, *port)),
    };
    let obstacle = Obstacle::of(pod);
    let mut has_missed = false;
    while let Err(miss) = once(pod, probe, exec).await {
        has_missed = true;
        if began.elapsed() >= limit {
            let text = format!("did not {expected} within {limit:?}: {miss}{}", describe::timeout_hint(&pod.app));
            return Err(Failure::new(StartFailureKind::StartTimeout, text));
        }
        if began.elapsed() >= SHOWN_AFTER {
            obstacle.set(format!("it has yet to {expected}: {miss}"));
        }
        sleep((began.elapsed() / 50).clamp(least, Duration::from_secs(1))).await;
    }
    match (probe.port(), pid) {
        (Some(port), Some(pid)) => check_owner(pod, port, pid).await,
        (None, Some(pid)) if !has_missed => {
            until_it_listens(pid).await;
            Ok(())
        }
        _ => Ok(()),
    }
}

/// Dependants would use another program that has the worker's port, such as the system's database.
async fn check_owner(pod: &PodTask, port: u16, pid: u32) -> Result<(), Failure> {
    for ip in [IpAddr::from(Ipv4Addr::LOCALHOST), Ipv6Addr::LOCALHOST.into()] {
        if let Err(cause) = Owner::new(pod.name.clone(), pid).check((ip, port).into()).await {
            return Err(Failure::new(StartFailureKind::StartFailed, format!("cannot serve: {cause}")));
        }
    }
    Ok(())
}

/// A command that passes at once may have reached another program. A worker whose port is unknown then fails to open
/// its own socket, and exits. One that listens on no TCP port gets time for that.
async fn until_it_listens(pid: u32) {
    let began = Instant::now();
    while began.elapsed() < BIND_TIME && Tree::of(Some(pid)).listeners().is_empty() {
        sleep(EXEC_INTERVAL).await;
    }
}

/// Reports changes of readiness. An unready worker is not replaced, because a database may be busy or recovering.
async fn watch(pod: &PodTask, probe: &WorkerProbe, exec: &Exec, start_took: Duration) -> ! {
    let probing = pod.probing();
    let mut misses = 0;
    loop {
        let is_ready = misses < probing.failures;
        sleep(if is_ready { probing.period } else { probing.period.min(UNREADY_PERIOD) }).await;
        match once(pod, probe, exec).await {
            Ok(()) => {
                misses = 0;
                if !is_ready {
                    info!(pod = %pod.name, "pod ready again");
                    pod.report(PodEvent::Ready(Serving::of_worker(start_took))).await;
                }
            }
            Err(Miss::AtLimit(limit)) => limit.report(),
            Err(miss) if is_ready => {
                misses += 1;
                if misses == probing.failures {
                    warn!(pod = %pod.name, cause = %miss, "pod no longer ready");
                    pod.report(PodEvent::Unready).await;
                }
            }
            Err(_) => {}
        }
    }
}

async fn once(pod: &PodTask, probe: &WorkerProbe, exec: &Exec) -> Result<(), Miss> {
    let attempt = pod.probing().attempt;
    match probe {
        WorkerProbe::Exec { command, .. } => timeout(attempt, exec.run(command)).await.map_err(|_| Miss::Silent)?,
        WorkerProbe::Port(port, check) => {
            let probe = Probe { app: (Ipv4Addr::LOCALHOST, *port).into(), check, attempt, exec };
            probe.on_either_loopback().await.1.map(drop)
        }
    }
}
