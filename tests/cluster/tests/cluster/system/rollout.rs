//! Replacing the activators of many services.

use crate::support::*;
use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

const WAKES_MAX: usize = 40;

fn seconds(time: &Value) -> f64 {
    sh(&format!("date -d {} +%s.%N", text(time))).trim().parse().unwrap()
}

#[test]
#[ignore = "slow: runs with --slow, or by name"]
fn a_rollout_loses_nothing_and_delays_no_wake_up_on_own_node() {
    let services = count(200, 2000);
    helm_upgrade("--set activator.env.ZEROSCALE_DRAIN_SETTLE=1s");
    let ns = Namespace::new("rollout");
    in_parallel(0..services, |index| {
        let app = App::new(&format!("app{index}"))
            .service(json!({"selector": null}))
            .scaled(json!({"scaling": {"window": "1h", "maxScale": 1}}));
        // Nothing is sent to the others.
        ns.create_all(if index <= WAKES_MAX { app } else { app.unproxied() });
    });
    [services / 2, services - 1]
        .iter()
        .for_each(|index| _ = ns.until_reason(&format!("app{index}"), "Ready", "Managed"));
    until("all ScaledServices", || list(&ns.0, "scaledservices", "").iter().all(is_ready));
    ns.start_plain(App::plain());
    let addresses: Vec<_> = (0..=WAKES_MAX).map(|index| ns.address(&format!("app{index}"))).collect();
    let loaded = [ns.address("plain"), addresses[0]];
    until("both Services", || loaded.iter().all(|to| post_once(*to).error.is_none()));
    until_at_rest();

    let (before, began, is_over) = (writes().len(), now(), AtomicBool::new(false));
    let old = replicas("activator");
    let slice_writes = || sh(&format!("tail -n +{before} {}/audit.jsonl | grep -c endpointslices || true", own_node()));
    let (mut wakes, mut sweep) = (Vec::new(), 0.0..0.0);
    let outcomes = with_load(
        || loaded.to_vec(),
        || {
            std::thread::scope(|scope| {
                let waking = scope.spawn(|| {
                    let pause = || std::thread::sleep(Duration::from_secs(4));
                    let due = (1..=WAKES_MAX).take_while(|_| !is_over.load(Ordering::Relaxed));
                    due.inspect(|_| pause()).map(|index| (index, post_later(addresses[index]))).collect::<Vec<_>>()
                });
                sh(&format!("kubectl -n {SYSTEM} rollout restart deploy/zeroscale-activator"));
                until("the sweep", || slice_writes().trim() != "0");
                sweep.start = now();
                until("half of the sweep", || slice_writes().trim().parse::<usize>().unwrap() >= services / 2);
                let leader = leader().unwrap();
                // Deleted as well, or the restarted container would keep the Lease.
                request("DELETE", &path(SYSTEM, &format!("pods/{}", name(&leader))), "").unwrap();
                kill(&leader, "autoscaler");
                let is_listed = |pod: &Value| {
                    condition(pod, "zeroscale.dev/Unlisted").is_null() && old.iter().any(|it| name(it) == name(pod))
                };
                until("the old activators to be unlisted", || !replicas("activator").iter().any(is_listed));
                sweep.end = now();
                until_settled();
                is_over.store(true, Ordering::Relaxed);
                wakes.extend(
                    waking.join().unwrap().into_iter().map(|(index, request)| (index, request.join().unwrap())),
                );
            });
        },
    );
    println!(
        "figure: {services} services: unlisted after {:.0} s, replaced after {:.0} s",
        sweep.end - began,
        now() - began
    );
    let is_gone = |slice: &Value| items(&slice["endpoints"]).iter().all(|it| it["conditions"]["terminating"] == false);
    until("the old activators to leave the slices", || list(&ns.0, "endpointslices", "").iter().all(is_gone));

    let (all, mut counts) = (writes().split_off(before), HashMap::<String, usize>::new());
    for write in all.iter().filter(|it| it["objectRef"]["resource"] == "endpointslices") {
        *counts.entry(text(&write["objectRef"]["name"]).split('-').next().unwrap().to_owned()).or_default() += 1;
    }
    let (most, sum) = (*counts.values().max().unwrap(), counts.values().sum::<usize>());
    let scale_write = |(index, wake): &(usize, Outcome)| {
        let is_own =
            |it: &&Value| it["objectRef"]["subresource"] == "scale" && it["objectRef"]["name"] == format!("app{index}");
        1000.0 * (seconds(&all.iter().find(is_own).unwrap()["stageTimestamp"]) - wake.sent)
    };
    let mut millis: Vec<_> = wakes.iter().filter(|(_, wake)| sweep.contains(&wake.sent)).map(scale_write).collect();
    millis.sort_by(f64::total_cmp);
    println!(
        "figure: {sum} slice writes, at most {most} for a service; ms from a request to its stored scale write: {millis:.0?}"
    );
    let failed: Vec<_> = wakes.iter().filter(|(_, wake)| wake.error.is_some()).collect();
    let last = [("plain", loaded[0]), ("scaled", loaded[1])].map(|(what, to)| last_failure(what, &outcomes, to, began));
    assert!(last == [None; 2] && failed.is_empty(), "{failed:?}");
    assert!(most <= 2 * old.len());
    assert!(!is_full() || millis[millis.len() / 2] < 50.0);
}

fn post_later(to: std::net::SocketAddr) -> std::thread::JoinHandle<Outcome> {
    std::thread::spawn(move || post_once(to))
}
