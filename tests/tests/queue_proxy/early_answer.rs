//! An app that responds before reading the body: the `early-answers` campaign at a reduced size.

use tests::scenarios::early_answer;
use tests::support::cpu;
use tests::support::front::Through;

#[tokio::test]
async fn the_answer_of_an_app_that_reads_no_more_always_arrives() {
    let _cpu = cpu::reserve();
    early_answer::run(Through::Sidecar, 40).await.unwrap().assert();
}
