//! Scraping 1,000 healthy pods and some that misbehave.

use std::time::Duration;
use tests::scenarios::scraped::{Settings, run};
use tests::support::cpu;

#[tokio::test]
async fn a_thousand_revisions_are_decided_on_in_time_despite_misbehaving_pods() {
    let _cpu = cpu::reserve();
    let settings = Settings {
        well: 1000,
        hostile: true,
        watched: Duration::from_secs(20),
        patience: Duration::from_secs(60),
        slack: 10,
    };
    let report = run(settings).await.unwrap();
    println!("{report}");
    report.assert();
}
