//! Scraping 1,000 healthy pods and some that misbehave.

use std::time::Duration;
use tests::scenarios::scraped::{Settings, run};
use tests::support::TIMEOUT;

#[tokio::test]
async fn a_thousand_revisions_are_decided_on_despite_misbehaving_pods() {
    let settings = Settings { well: 1000, hostile: true, watched: Duration::from_secs(20), patience: TIMEOUT };
    let report = run(settings).await.unwrap();
    println!("{report}");
    report.assert();
}
