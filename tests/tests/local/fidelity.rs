//! A short version of `campaign fidelity`.

use tests::scenarios::fidelity::{self, Size};

/// With a window of 6 s, one stall of the machine causes a panic that lasts a sixth of the run. So
/// this checks the three shapes together, and the campaign checks 95 % for each.
#[tokio::test]
async fn the_simulator_follows_a_real_run() {
    let shapes = fidelity::run(Size { window: 6, pods: 4 }).await.unwrap();
    let share = shapes.iter().map(|shape| shape.within(1)).sum::<f64>() / 3.0;
    assert!(share >= 0.75, "{share}: {shapes:?}");
    assert!(shapes.iter().all(|shape| shape.real.iter().max() >= Some(&3)), "{shapes:?}");
}
