//! The `autoscaler-load` campaign at a tenth of its size. A separate binary, because it measures its own
//! memory.

use std::time::Duration;
use tests::scenarios::stat_load::{Settings, run};

#[test]
fn many_revisions_are_decided_on_and_idle_ones_cost_little() {
    let settings = Settings {
        revisions: 2000,
        pods: 5,
        streams: 16,
        load: Duration::from_secs(10),
        window: Duration::from_secs(6),
        // The build for tests is not optimised.
        stat_max: Duration::from_micros(20),
    };
    run(settings).expect("it can be tried").assert();
}
