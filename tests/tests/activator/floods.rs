//! Request and frame floods against an activator with a sidecar behind it.

use tests::scenarios::floods;
use tests::support::*;

#[tokio::test]
#[ignore = "floods a core"]
async fn slow_senders_cost_little_each() {
    floods::slow_senders_cost_little_each(Through::Both).await.assert();
}

#[tokio::test]
#[ignore = "floods a core"]
async fn heads_of_100_000_bytes_pass_and_of_more_than_a_mebibyte_do_not() {
    floods::heads_of_100_000_bytes_pass_and_of_more_than_a_mebibyte_do_not(Through::Both).await.assert();
}

#[tokio::test]
#[ignore = "floods a core"]
async fn ten_thousand_streams_opened_and_reset_leave_nothing_behind() {
    floods::ten_thousand_streams_opened_and_reset_leave_nothing_behind(Through::Both).await.assert();
}

#[tokio::test]
#[ignore = "floods a core"]
async fn a_head_that_never_ends_is_cut_off() {
    floods::a_head_that_never_ends_is_cut_off(Through::Both).await.assert();
}

#[tokio::test]
#[ignore = "floods a core"]
async fn unread_settings_and_ping_acks_do_not_pile_up() {
    floods::unread_settings_and_ping_acks_do_not_pile_up(Through::Both).await.assert();
}

#[tokio::test]
#[ignore = "floods a core"]
async fn a_closed_flow_control_window_does_not_buffer_whole_responses() {
    floods::a_closed_flow_control_window_does_not_buffer_whole_responses(Through::Both).await.assert();
}
