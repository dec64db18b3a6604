//! Serves a downstream HTTP/2 connection.

use super::drive::{DriveError, Driver};
use super::streams::Streams;
use super::{Incoming, connection};
use crate::message::request::RequestHead;
use crate::net::unacked;
use crate::protocol::h1::Upgraded;
use crate::protocol::h1::limits::LINGER_TIME_MAX;
use crate::scheduling::stall::StallTimer;
use crate::scheduling::wheel::Sleep;
use crate::server::blocked_write::BlockedWrite;
use crate::server::close::{self, Input};
use crate::server::downstream::{Busy, Downstream};
use crate::server::handled::Handled;
use std::future::{Future, poll_fn};
use std::pin::{Pin, pin};
use std::task::{Context, Poll, ready};
use std::time::Duration;

/// How long a client has to reply to the PINGs around the first GOAWAY, before it gets the final one anyway.
const GOAWAY_TIMEOUT: Duration = Duration::from_secs(1);

pub(crate) struct Limits {
    pub(crate) streams_max: u32,
    pub(crate) head_bytes_max: usize,
    /// Time from a head's first frame to its last.
    pub(crate) head_timeout: Duration,
    /// See [`crate::server::serve::PortService::is_strict`].
    pub(crate) strict: bool,
}

/// `begin` returns each request's handler, and a guard that lives until the response ends. Once
/// `drain` is ready, the connection sends GOAWAY and closes after its last stream.
///
/// # Errors
/// If the connection ends abnormally.
pub(crate) async fn serve<A, F>(
    socket: Upgraded,
    client: &Downstream,
    limits: Limits,
    drain: impl Future<Output = ()>,
    begin: A,
) -> Result<(), DriveError>
where
    A: Fn(RequestHead, Incoming) -> (F, Busy),
    F: Future<Output = Handled> + 'static,
{
    let (socket, early) = socket.into_socket();
    let Limits { streams_max, head_bytes_max, head_timeout, strict } = limits;
    let mut driver = Driver::of_client(socket, early, connection::Limits { streams_max, head_bytes_max });
    driver.link().lock().strict = strict;
    let mut drain = pin!(drain);
    let mut leaving: Option<Box<Leaving>> = None;
    let mut streams = Streams::new();
    let mut timers = Timers { head_timeout, head: None, write: BlockedWrite::default() };
    poll_fn(|cx| {
        if let Poll::Ready(ended) = streams.poll_turn(cx, &mut driver, &begin) {
            return Poll::Ready(ended);
        }
        // After the turn, because a request may start the drain.
        if leaving.is_none() && drain.as_mut().poll(cx).is_ready() {
            leaving = Some(Box::new(Leaving::Announced(client.worker.wheel().sleep(GOAWAY_TIMEOUT))));
            driver.link().lock().leave();
            cx.waker().wake_by_ref();
        }
        if leaving.as_mut().is_some_and(|leaving| leaving.poll(&driver, client, cx).is_ready()) {
            return Poll::Ready(Err(DriveError::Stalled));
        }
        timers.poll(&driver, client, cx).map(|()| Err(DriveError::Stalled))
    })
    .await?;
    drop(streams);
    // Without an end, it is our GOAWAY that closes the connection, and the client may still be receiving.
    if driver.link().lock().end().is_none() {
        let input = if client.requests_begun() > 0 { Input::Expected } else { Input::Finished };
        Box::pin(close::gracefully(driver.socket_mut(), input, client.worker.wheel())).await;
    }
    Ok(())
}

/// The timer of a connection that has sent its first GOAWAY.
enum Leaving {
    /// The final GOAWAY is due when it expires.
    Announced(Sleep),
    /// The same, after one delay for input that had arrived in time.
    Delayed(Sleep),
    /// The timer runs while no request is left, and only unwritten output keeps the connection.
    Final(Option<Sleep>),
}

impl Leaving {
    /// Ready when the connection must be dropped.
    fn poll(&mut self, driver: &Driver, client: &Downstream, cx: &mut Context<'_>) -> Poll<()> {
        let wheel = client.worker.wheel();
        loop {
            match self {
                Leaving::Announced(timer) => {
                    ready!(Pin::new(timer).poll(cx));
                    let delay = if driver.socket().has_unread() { GOAWAY_TIMEOUT } else { Duration::ZERO };
                    *self = Leaving::Delayed(wheel.sleep(delay));
                }
                Leaving::Delayed(timer) => {
                    ready!(Pin::new(timer).poll(cx));
                    driver.link().lock().refuse_new_streams();
                    cx.waker().wake_by_ref();
                    *self = Leaving::Final(None);
                }
                Leaving::Final(_) if client.is_busy() => return Poll::Pending,
                Leaving::Final(timer) => {
                    return Pin::new(timer.get_or_insert_with(|| wheel.sleep(LINGER_TIME_MAX))).poll(cx);
                }
            }
        }
    }
}

/// The timeouts that concern the whole connection.
struct Timers {
    head_timeout: Duration,
    head: Option<Box<StallTimer>>,
    write: BlockedWrite,
}

impl Timers {
    /// Ready when the connection must be dropped.
    #[inline]
    fn poll(&mut self, driver: &Driver, client: &Downstream, cx: &mut Context<'_>) -> Poll<()> {
        if driver.write_blocked {
            // Reading may be paused, so a head cannot be expected to arrive.
            self.head = None;
            let socket = driver.socket();
            let progress = &mut || Some(driver.link().lock().outbox.sent << 32 | unacked::bytes(socket.tcp()));
            ready!(self.write.poll_stalled(Some(client), progress, cx));
            socket.reset_on_close();
            return Poll::Ready(());
        }
        self.write.clear();
        if !driver.unfinished_head {
            self.head = None;
            return Poll::Pending;
        }
        let progress = || driver.link().lock().unfinished_head();
        let start = || Box::new(StallTimer::new(client.worker.wheel(), self.head_timeout, progress()));
        ready!(self.head.get_or_insert_with(start).poll(cx, progress));
        // Input that has arrived will wake this task, and may finish the head.
        if driver.socket().has_unread() { Poll::Pending } else { Poll::Ready(()) }
    }
}
