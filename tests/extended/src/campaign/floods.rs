//! Floods against both proxies.

use super::report::table;
use super::{Arguments, Failure, Tally};
use std::io::Write;
use tests::scenarios::floods;
use tests::support::Through;

pub(super) const ABOUT: &str = "six floods against the sidecar and the activator: memory, and another client's wait";

pub(super) fn run(arguments: Arguments, out: &mut dyn Write) -> Result<Tally, Failure> {
    arguments.finish()?;
    let mut tally = Tally::default();
    for through in [Through::Sidecar, Through::Both] {
        let flood = async { Ok(floods::slow_senders_cost_little_each(through).await) };
        table(&format!("slow senders, {through:?}"), flood, &mut tally, out)?;
        let flood = async { Ok(floods::heads_of_100_000_bytes_pass_and_of_more_than_a_mebibyte_do_not(through).await) };
        table(&format!("large heads, {through:?}"), flood, &mut tally, out)?;
        let flood = async { Ok(floods::ten_thousand_streams_opened_and_reset_leave_nothing_behind(through).await) };
        table(&format!("rapid resets, {through:?}"), flood, &mut tally, out)?;
        let flood = async { Ok(floods::a_head_that_never_ends_is_cut_off(through).await) };
        table(&format!("heads without an end, {through:?}"), flood, &mut tally, out)?;
        let flood = async { Ok(floods::unread_settings_and_ping_acks_do_not_pile_up(through).await) };
        table(&format!("settings and pings, {through:?}"), flood, &mut tally, out)?;
        let flood = async { Ok(floods::a_closed_flow_control_window_does_not_buffer_whole_responses(through).await) };
        table(&format!("no window, {through:?}"), flood, &mut tally, out)?;
    }
    Ok(tally)
}
