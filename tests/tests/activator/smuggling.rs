//! Request smuggling and early responses, through an activator and a sidecar.

use tests::scenarios::early_answer;
use tests::scenarios::smuggling::{self, list, list_h2};
use tests::support::*;

#[tokio::test]
async fn over_http1_the_app_never_gets_two_requests_for_one() {
    smuggling::run(Through::Both, list::all()).await.assert();
}

#[tokio::test]
async fn over_http2_the_app_never_gets_two_requests_for_one() {
    smuggling::run(Through::Both, list_h2::all()).await.assert();
}

#[tokio::test]
async fn an_early_response_always_arrives() {
    early_answer::run(Through::Both, 20).await.unwrap().assert();
}

#[tokio::test]
async fn an_early_response_always_arrives_after_a_cold_start() {
    early_answer::run(Through::BothFromZero, 10).await.unwrap().assert();
}
