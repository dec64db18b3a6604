//! Ambiguous requests are rejected or normalised.

use tests::scenarios::smuggling::{self, list, list_h2};
use tests::support::*;

#[tokio::test]
async fn over_http1_the_app_never_gets_two_requests_for_one() {
    let report = smuggling::run(Through::Sidecar, list::all()).await;
    println!("{report}");
    report.assert();
}

#[tokio::test]
async fn over_http2_the_app_never_gets_two_requests_for_one() {
    let report = smuggling::run(Through::Sidecar, list_h2::all()).await;
    println!("{report}");
    report.assert();
}
