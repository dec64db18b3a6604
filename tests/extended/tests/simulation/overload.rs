//! A slice of `campaign overload`.

use extended::simulation::overload::{Row, capacity, ejection, healthy, queue};

#[track_caller]
fn assert_met(rows: &[Row]) {
    let table = Vec::from_iter(rows.iter().map(Row::to_string)).join("\n");
    assert!(rows.iter().all(|row| row.is_met != Some(false)), "{table}");
}

#[test]
fn healthy_loads_are_not_harmed() {
    let sweep = healthy::sweep(1, 100).unwrap();
    // The goal is 1 % of 1,000 loads. At that rate, 100 loads may well hold three.
    let mut shares = sweep.rows.iter().filter(|row| row.is_met.is_some());
    assert!(shares.all(|row| row.ours <= 3.0), "{}", sweep.failures.join("\n"));
}

#[test]
fn an_overloaded_queue_serves_what_it_can_where_arrival_order_serves_next_to_nothing() {
    let rows = queue::sweep(1, 2).unwrap();
    assert_met(&rows);
    for row in rows.iter().filter(|row| row.measure.starts_with("goodput")) {
        // An app with streams stops its work when a client leaves, so it loses less. So does a pod whose direct
        // callers alone do not overload it, because they starve the activator's requests.
        let loses_less = row.case.contains("streams") || row.case.contains("direct");
        assert!(row.before < if loses_less { 60.0 } else { 20.0 }, "{row}");
    }
}

#[test]
fn a_failing_pod_costs_few_requests_and_a_shared_failure_no_pods() {
    let rows = ejection::sweep(1, 1).unwrap();
    assert_met(&rows);
    assert!(rows[0].before > 30.0, "{}", rows[0]);
}

#[test]
fn a_learned_capacity_serves_impatient_clients_where_pods_help_and_costs_little_elsewhere() {
    let rows = capacity::sweep(1, 1, 900).unwrap();
    assert_met(&rows);
    assert!(rows[0].before < 80.0, "{}", rows[0]);
}
