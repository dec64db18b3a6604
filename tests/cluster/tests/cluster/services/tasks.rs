//! The manual's tasks work as pasted. Those for the ingress and the uninstall run with the `system` tests.

use crate::support::*;

#[test]
fn the_idle_time_and_a_static_response() {
    let ns = Namespace::new("task");
    ns.deploy(&App::new("web"));
    ns.do_task("tasks/idle-time");
    ns.do_task("tasks/stays-awake");
    until("the static response", || ns.exec("curl -s -w %{http_code} web/healthz") == "204");
    ns.curl("web");
    until("ten minutes to go", || {
        let status = parse(&sh(&format!("zeroscale status web --kube -n {} --json", ns.0)));
        let seconds = status[0]["revisions"][0]["sleep"]["sleeps_in_seconds"].as_f64();
        seconds.is_some_and(|seconds| (570.0..=610.0).contains(&seconds))
    });
}

#[test]
fn office_hours_and_a_database() {
    let ns = Namespace::new("task");
    ns.deploy(&App::new("web"));
    ns.apply(&App::new("db").stateful().workload.to_string());
    ns.do_task("tasks/office-hours");
    until("a decision with the trigger", || ns.why("web").contains("office-hours"));
    ns.do_task("tasks/database");
    ns.curl("web");
    ns.until_pods("db", 1);
}

/// The installation is shared, so Helm only renders what it would apply.
#[test]
fn the_values_for_the_chart() {
    for page in ["tasks/monitor", "tasks/sizing", "tasks/upgrade"] {
        let example = task_example(page);
        let script = example.script.replace("helm upgrade", "helm template").replace(" --reset-then-reuse-values", "");
        example.assert_printed(&sh(&script));
    }
}
