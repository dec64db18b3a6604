use super::plan::*;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use k8s_openapi::jiff::Timestamp;
use kube_api::cache::Entry;
use kube_api::inject::resources::LimitRangeInfo;
use kube_api::name::Name;
use kube_watch::doze::{Dozing, Record, Report, Requests, Resize};
use policy::scaling::doze::Room;
use serde_json::{Value, from_value, json};
use std::sync::Arc;

const MIB: u64 = 1 << 20;
const DOZE: Goal = Goal::Doze(Room::Fits);

fn at(second: i64) -> Timestamp {
    Timestamp::from_second(second).unwrap()
}

fn requests(cpu: &str, memory: &str) -> Requests {
    from_value(json!({"app": {"cpu": cpu, "memory": memory}})).unwrap()
}

fn begun() -> Record {
    Record::new("1".to_owned(), requests("500m", "1Gi"), MicroTime(at(0)))
}

fn paged_out() -> Report {
    Report { usage: [("app".to_owned(), 100 * MIB)].into(), before: 400 * MIB, is_paged_out: true, ..Report::default() }
}

fn lowered(container: Value, range: Value, report: Option<Report>, cap: u64) -> Record {
    let mut spec = json!({"containers": [{"name": "app", "resources": {"limits": {"memory": "2Gi"}}}]});
    json_patch::merge(&mut spec["containers"][0], &container);
    let range = LimitRangeInfo::new(Name::new("a", "b"), from_value(json!({"spec": {"limits": range}})).unwrap(), None);
    let spec = &from_value(spec).unwrap();
    let ranges = &[Arc::new(range)];
    Lowering { spec, obstacle: None, ranges, report: report.as_ref(), cap: cap * MIB }.apply(begun())
}

fn measured() -> Record {
    lowered(json!({}), json!([]), Some(paged_out()), 4096)
}

#[test]
fn requests_fall_as_far_as_the_measurement_the_namespace_and_the_cap_allow() {
    let restarts = json!({"resizePolicy": [{"resourceName": "memory", "restartPolicy": "RestartContainer"}]});
    let range = json!([{"type": "Container", "min": {"cpu": "50m"}, "maxLimitRequestRatio": {"memory": "4"}}]);
    let none = || json!([]);
    let only_cpu = json!({"cpu": "10m"});
    for (container, range, report, cap, expected) in [
        (json!({}), none(), Some(paged_out()), 4096, json!({"cpu": "10m", "memory": "150Mi"})),
        (json!({}), none(), Some(paged_out()), 200, json!({"cpu": "10m", "memory": "824Mi"})),
        (json!({}), none(), Some(paged_out()), 0, only_cpu.clone()),
        (json!({}), range, Some(paged_out()), 4096, json!({"cpu": "50m", "memory": "512Mi"})),
        (restarts, none(), Some(paged_out()), 4096, only_cpu.clone()),
        (json!({}), none(), Some(Report { is_paged_out: false, ..paged_out() }), 4096, only_cpu.clone()),
        (json!({}), none(), Some(Report { has_swap_share: true, ..paged_out() }), 4096, only_cpu.clone()),
        (json!({}), none(), None, 4096, only_cpu.clone()),
    ] {
        assert_eq!(json!(lowered(container, range, report, cap).lowered["app"]), expected);
    }
}

#[test]
fn memory_is_given_back_only_after_the_reclaim_and_within_the_cap() {
    let next = |goal, record: Record, requests, resize| step(goal, Some(&Dozing { record, requests, resize }), at(9));
    let full = || requests("0.5", "1024Mi");
    let low = || requests("10m", "150Mi");
    assert_eq!(step(DOZE, None, at(0)), Some(Step::Begin));
    assert_eq!(next(DOZE, begun(), full(), Resize::Done), Some(Step::Measure));
    assert_eq!(next(DOZE, measured(), full(), Resize::Done), Some(Step::Resize(low())));
    assert_eq!(
        next(Goal::Doze(Room::Waits), measured(), full(), Resize::Done),
        Some(Step::Resize(requests("10m", "1Gi")))
    );
    assert_eq!(next(DOZE, measured(), low(), Resize::InProgress), None);
    assert_eq!(next(DOZE, measured(), low(), Resize::Done), Some(Step::Watch));
    let Some(Step::Write(Some(refused))) = next(DOZE, measured(), low(), Resize::Infeasible) else { panic!() };
    assert_eq!(next(DOZE, *refused, low(), Resize::Infeasible), Some(Step::Resize(requests("10m", "1Gi"))));
}

#[test]
fn from_any_state_the_record_goes_only_after_the_requests_are_back() {
    let resizes = [Resize::Done, Resize::InProgress, Resize::Deferred, Resize::Infeasible];
    let woken = Record { woke: Some(MicroTime(at(0))), ..measured() };
    for record in [begun(), measured(), Record { evicted: true, ..measured() }, woken] {
        for (resize, goal) in resizes.into_iter().flat_map(|it| [(it, Goal::Wake), (it, Goal::Release)]) {
            let next = |requests| step(goal, Some(&Dozing { record: record.clone(), requests, resize }), at(5));
            assert_eq!(next(requests("10m", "1Gi")), Some(Step::Resize(requests("500m", "1Gi"))));
            let restored = next(requests("500m", "1Gi"));
            assert_eq!(restored == Some(Step::Write(None)), resize == Resize::Done || goal == Goal::Release);
            let is_stuck = goal == Goal::Wake && record.woke.is_some() && resizes[2..].contains(&resize);
            assert_eq!(matches!(restored, Some(Step::Write(Some(new))) if new.replace), is_stuck);
        }
    }
    assert!(after_refusal(&measured(), Goal::Wake, "exceeded quota", at(0)).replace);
}

#[test]
fn an_app_that_grows_back_is_paged_out_again_but_not_twice_in_ten_minutes() {
    assert_eq!(after_usage(&measured(), 150 * MIB, at(60)), None);
    let again = Record { reclaim: None, ..after_usage(&measured(), 151 * MIB, at(60)).unwrap() };
    assert!(after_usage(&again, 151 * MIB, at(660)).unwrap().reclaim.is_some());
    let given_up = after_usage(&again, 151 * MIB, at(659)).unwrap();
    assert_eq!((given_up.reclaim, json!(given_up.lowered["app"])), (None, json!({"cpu": "10m"})));
    assert!(given_up.problems["regrew"].contains("151 MiB"));
}

#[test]
fn a_warm_up_that_undoes_the_reclaim_gets_one_more() {
    let undone = Report { usage: [("app".to_owned(), 300 * MIB)].into(), ..paged_out() };
    let again = after_warm_up(&begun(), &undone, at(3)).unwrap();
    assert_eq!((&again.reclaim, again.memory), (&Some(MicroTime(at(3))), Some((400 * MIB, 300 * MIB))));
    assert_eq!(after_warm_up(&again, &undone, at(6)), None);
    assert_eq!(after_warm_up(&begun(), &paged_out(), at(3)), None);
    assert_eq!(after_warm_up(&begun(), &Report { is_paged_out: false, ..undone }, at(3)), None);
}

#[test]
fn a_pod_with_resources_of_its_own_keeps_all_requests() {
    let spec = &from_value(json!({"containers": [{"name": "app"}], "resources": {"requests": {"cpu": "1"}}})).unwrap();
    let record =
        Lowering { spec, obstacle: None, ranges: &[], report: Some(&paged_out()), cap: 4096 * MIB }.apply(begun());
    assert!(record.lowered.is_empty() && record.problems["requests-kept"].contains("pod-level"));
}
