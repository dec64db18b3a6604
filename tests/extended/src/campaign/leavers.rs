//! Clients that disconnect before the app has started.

use super::report::table;
use super::{Arguments, Failure, Tally};
use std::io::Write;
use std::time::Duration;
use tests::scenarios::local::leavers::{self, Size};

pub(super) const ABOUT: &str = "clients that give up at zero after 200 ms, before the app listens
    --clients N     so many (1000)
    --rounds N      crowds, one after the other (10)
    --body BYTES    only with such a body";

/// What each client has to send.
const BODIES: [Option<usize>; 3] = [None, Some(100), Some(1_000_000)];

pub(super) fn run(mut arguments: Arguments, out: &mut dyn Write) -> Result<Tally, Failure> {
    let clients = arguments.take("clients")?.unwrap_or(1000);
    let rounds = arguments.take("rounds")?.unwrap_or(10);
    let only: Option<usize> = arguments.take("body")?;
    arguments.finish()?;
    let mut tally = Tally::default();
    for body_bytes in BODIES.into_iter().filter(|_| only.is_none()).chain(only.map(Some)) {
        let title = body_bytes.map_or("without a body".to_owned(), |bytes| format!("a body of {bytes} bytes"));
        let size = Size { clients, body_bytes, rounds, patience: Duration::from_millis(200), growth_percent_max: 10 };
        table(&title, leavers::run(size), &mut tally, out)?;
    }
    Ok(tally)
}
