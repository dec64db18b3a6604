//! Request and frame floods against the sidecar.

use tests::scenarios::floods;
use tests::support::cpu;
use tests::support::front::Through;

#[tokio::test]
async fn slow_senders_cost_little_each() {
    let _cpu = cpu::reserve();
    floods::slow_senders_cost_little_each(Through::Sidecar).await;
}

#[tokio::test]
async fn heads_of_100_000_bytes_pass_and_of_more_than_a_mebibyte_do_not() {
    let _cpu = cpu::reserve();
    floods::heads_of_100_000_bytes_pass_and_of_more_than_a_mebibyte_do_not(Through::Sidecar).await;
}

#[tokio::test]
async fn ten_thousand_streams_opened_and_reset_leave_nothing_behind() {
    let _cpu = cpu::reserve();
    floods::ten_thousand_streams_opened_and_reset_leave_nothing_behind(Through::Sidecar).await;
}

#[tokio::test]
async fn a_head_that_never_ends_is_cut_off() {
    let _cpu = cpu::reserve();
    floods::a_head_that_never_ends_is_cut_off(Through::Sidecar).await;
}

#[tokio::test]
async fn settings_and_pings_that_nobody_reads_the_answers_to_do_not_pile_up() {
    let _cpu = cpu::reserve();
    floods::settings_and_pings_that_nobody_reads_the_answers_to_do_not_pile_up(Through::Sidecar).await;
}

#[tokio::test]
async fn clients_that_open_no_window_do_not_make_it_buffer_whole_answers() {
    let _cpu = cpu::reserve();
    floods::clients_that_open_no_window_do_not_make_it_buffer_whole_answers(Through::Sidecar).await;
}
