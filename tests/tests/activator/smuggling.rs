//! Request smuggling and early responses, through an activator and a sidecar.

use tests::scenarios::early_answer;
use tests::scenarios::smuggling::{self, list, list_h2};
use tests::support::cpu;
use tests::support::front::Through;

#[tokio::test]
async fn over_http1_the_app_never_gets_two_requests_for_one() {
    let _cpu = cpu::reserve();
    smuggling::run(Through::Both, list::all()).await.assert();
}

#[tokio::test]
async fn over_http2_the_app_never_gets_two_requests_for_one() {
    let _cpu = cpu::reserve();
    smuggling::run(Through::Both, list_h2::all()).await.assert();
}

#[tokio::test]
async fn the_answer_of_an_app_that_reads_no_more_always_arrives() {
    let _cpu = cpu::reserve();
    early_answer::run(Through::Both, 20).await.unwrap().assert();
}

#[tokio::test]
async fn and_so_it_does_when_the_pod_has_to_be_woken() {
    let _cpu = cpu::reserve();
    early_answer::run(Through::BothFromZero, 10).await.unwrap().assert();
}
