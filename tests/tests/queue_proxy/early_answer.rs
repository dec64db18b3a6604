//! An app that responds before reading the body: the `early-answers` campaign at a reduced size.

use tests::scenarios::early_answer;
use tests::support::*;

#[tokio::test]
async fn an_early_response_always_arrives() {
    early_answer::run(Through::Sidecar, 40).await.unwrap().assert();
}
