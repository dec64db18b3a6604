//! A slice of `campaign sizing`.

use extended::simulation::sizing::{Totals, goals, sweep};

#[test]
fn generated_loads_wait_about_as_little_as_in_strict_mode_on_far_fewer_pods() {
    let all = sweep(1, 150, None).unwrap();
    let missed = all.iter().filter(|one| one.rejects_more() || !one.waits_little());
    let missed: Vec<String> = missed.map(ToString::to_string).collect();
    let totals = Totals::new(all.iter());
    for (goal, is_met) in goals(&all) {
        assert!(is_met, "{goal}: {totals:?}\n{}", missed.join("\n"));
    }
}
