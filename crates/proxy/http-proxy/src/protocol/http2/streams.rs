//! Runs a downstream connection's streams inside its task, reusing the allocations of handler
//! futures.
//!
//! A stream's waker puts it on a ready queue, and wakes the task unless that is already running.

use super::drive::{DriveError, Driver};
use super::link::{Receiving, Sending};
use super::message::Opened;
use super::{Incoming, Pipe, Reason, heads};
use crate::body::Body;
use crate::message::request::RequestHead;
use crate::message::response::Reply;
use crate::server::downstream::Busy;
use crate::server::handled::{Handled, Handling, HeldRequest};
use http::Method;
use http_body::Body as _;
use parking_lot::{Mutex, MutexGuard};
use std::any::Any;
use std::cell::RefCell;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker, ready};

/// Handler allocations that a thread keeps for reuse.
const BOXES_KEPT: usize = 64;

/// A running handler, or a reusable allocation for one.
type HandlerBox<F> = Pin<Box<Option<F>>>;

pub(super) struct Streams<F> {
    places: Vec<Place<F>>,
    free: Vec<usize>,
    ready_queue: Arc<ReadyQueue>,
    /// The streams to poll; empty between turns.
    woken: Vec<usize>,
}

struct Place<F> {
    stream: Stream<F>,
    stream_waker: Arc<StreamWaker>,
    waker: Waker,
}

/// One stream: a request, and its response.
enum Stream<F> {
    Over,
    Handling {
        handler: Handler<F>,
        busy: Option<Busy>,
        respond: Sending,
        head_only: bool,
    },
    /// Boxed, since most responses finish at once.
    Body(Box<Pipe>),
}

/// Where a stream's response will come from.
enum Handler<F> {
    Running(HandlerBox<F>),
    /// A request that waits has no future.
    Held(Box<dyn HeldRequest>),
    Resumed(Handling),
    Ended,
}

impl<F: Future<Output = Handled> + 'static> Streams<F> {
    pub(super) fn new() -> Streams<F> {
        Streams { places: Vec::new(), free: Vec::new(), ready_queue: Arc::default(), woken: Vec::new() }
    }

    /// Polls woken streams, reads input, polls the streams that it affects, and writes all output
    /// together. Ready when the connection has ended.
    pub(super) fn poll_turn(
        &mut self,
        cx: &mut Context<'_>,
        driver: &mut Driver,
        begin: impl Fn(RequestHead, Incoming) -> (F, Busy),
    ) -> Poll<Result<(), DriveError>> {
        self.ready_queue.begin_turn(cx.waker());
        driver.begin(cx);
        self.poll_woken();
        let read = driver.read(cx);
        // Read all input before starting handlers, so that a stream that is reset at once never
        // takes a slot.
        while let Some((head, receiving, respond)) = driver.link().accept() {
            self.add(head, receiving, respond, &begin);
        }
        self.poll_woken();
        let written = driver.write(cx);
        self.ready_queue.end_turn();
        read?;
        written
    }

    /// Polls woken and new streams.
    fn poll_woken(&mut self) {
        self.ready_queue.take(&mut self.woken);
        let mut woken = std::mem::take(&mut self.woken);
        woken.drain(..).for_each(|place| self.poll_place(place));
        self.woken = woken;
    }

    fn add(
        &mut self,
        Opened { head, expects_continue, length }: Opened,
        receiving: Option<Receiving>,
        respond: Sending,
        begin: impl Fn(RequestHead, Incoming) -> (F, Busy),
    ) {
        let mut incoming = match head.method == Method::CONNECT {
            true => Incoming::shut(receiving),
            false => Incoming::new(receiving, length),
        };
        incoming.interim = Some(respond.interim());
        incoming.expects_continue = expects_continue;
        let head_only = head.method == Method::HEAD;
        let (handling, busy) = begin(head, incoming);
        let stream =
            Stream::Handling { handler: Handler::Running(box_handler(handling)), busy: Some(busy), respond, head_only };
        let at = self.free.pop().unwrap_or_else(|| {
            self.places.push(Place::new(&self.ready_queue, self.places.len()));
            self.places.len() - 1
        });
        self.places[at].stream = stream;
        self.woken.push(at);
    }

    fn poll_place(&mut self, at: usize) {
        let place = &mut self.places[at];
        // Acquire the waker's earlier writes. A later wake-up queues the stream again.
        place.stream_waker.woken.swap(false, Ordering::AcqRel);
        // A waker may be older than the stream that it wakes.
        if matches!(place.stream, Stream::Over) {
            return;
        }
        if place.stream.poll(&mut Context::from_waker(&place.waker)).is_ready() {
            std::mem::replace(&mut place.stream, Stream::Over).leave();
            self.free.push(at);
        }
    }
}

impl<F> Place<F> {
    fn new(ready_queue: &Arc<ReadyQueue>, at: usize) -> Place<F> {
        let stream_waker =
            Arc::new(StreamWaker { at, woken: AtomicBool::new(false), ready_queue: ready_queue.clone() });
        Place { stream: Stream::Over, waker: Waker::from(stream_waker.clone()), stream_waker }
    }
}

impl<F: Future<Output = Handled> + 'static> Stream<F> {
    /// Ready when the stream is finished. The handler is recycled as soon as it responds.
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let (handler, respond) = match self {
            Stream::Over => return Poll::Ready(()),
            Stream::Body(pipe) => return Pin::new(&mut **pipe).poll(cx),
            Stream::Handling { handler, respond, .. } => (handler, respond),
        };
        let Poll::Ready(response) = handler.poll(cx) else {
            // A client that resets the stream has no more use for the response.
            let reset = ready!(respond.poll_reset(cx));
            tracing::debug!(%reset, "a stream has ended");
            return Poll::Ready(());
        };
        let Stream::Handling { busy, respond, head_only, .. } = std::mem::replace(self, Stream::Over) else {
            return Poll::Ready(());
        };
        let Some(mut pipe) = send(respond, response, busy, head_only) else { return Poll::Ready(()) };
        let polled = Pin::new(&mut pipe).poll(cx);
        if polled.is_pending() {
            *self = Stream::Body(Box::new(pipe));
        }
        polled
    }

    /// Cancels the handler, if any.
    fn leave(self) {
        if let Stream::Handling { handler: Handler::Running(handler_box), .. } = self {
            leave(handler_box);
        }
    }
}

impl<F: Future<Output = Handled> + 'static> Handler<F> {
    /// Waits for the response, however often the request is held.
    #[inline]
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Reply<Body>> {
        loop {
            let handled = match self {
                Handler::Running(handler_box) => {
                    let Some(handling) = handler_box.as_mut().as_pin_mut() else { return Poll::Pending };
                    ready!(handling.poll(cx))
                }
                Handler::Held(request) => {
                    ready!(request.poll_turn(cx));
                    if let Handler::Held(request) = std::mem::replace(self, Handler::Ended) {
                        *self = Handler::Resumed(request.resume());
                    }
                    continue;
                }
                Handler::Resumed(handling) => ready!(handling.as_mut().poll(cx)),
                Handler::Ended => return Poll::Pending,
            };
            if let Handler::Running(handler_box) = std::mem::replace(self, Handler::Ended) {
                leave(handler_box);
            }
            match handled {
                Handled::Reply(reply) => return Poll::Ready(reply),
                Handled::Held(request) => *self = Handler::Held(request),
            }
        }
    }
}

/// Drops a handler and keeps its allocation.
fn leave<F: 'static>(mut handler_box: HandlerBox<F>) {
    handler_box.set(None);
    with_free_boxes(|boxes| {
        if boxes.len() < BOXES_KEPT {
            boxes.push(handler_box);
        }
    });
}

/// Sends the head of a response; its body is to follow, if there is one.
fn send(
    mut respond: Sending,
    Reply { mut head, body }: Reply<Body>,
    busy: Option<Busy>,
    head_only: bool,
) -> Option<Pipe> {
    if head.refuses_stream {
        respond.send_reset(Reason::REFUSED_STREAM);
        return None;
    }
    let body = body.keeping(busy);
    heads::for_client(&mut head, &body);
    // An upstream's response to HEAD is empty already.
    let body = if head_only && body.is_in_memory() { body.emptied() } else { body };
    let ended = body.is_end_stream();
    match respond.send_response(head.status(), &head, ended) {
        Ok(()) => (!ended).then(|| Pipe::new(respond, body)),
        Err(error) => {
            tracing::debug!(%error, "a response could not be sent");
            None
        }
    }
}

thread_local! {
    /// Free allocations, in one list per handler type.
    static FREE_BOXES: RefCell<Vec<Box<dyn Any>>> = const { RefCell::new(Vec::new()) };
}

/// `None` if the thread is exiting.
fn with_free_boxes<F: 'static, R>(change: impl FnOnce(&mut Vec<HandlerBox<F>>) -> R) -> Option<R> {
    let with = |kinds: &RefCell<Vec<Box<dyn Any>>>| {
        let mut kinds = kinds.borrow_mut();
        let known = kinds.iter().position(|kind| kind.is::<Vec<HandlerBox<F>>>());
        let at = known.unwrap_or_else(|| {
            kinds.push(Box::new(Vec::<HandlerBox<F>>::new()));
            kinds.len() - 1
        });
        kinds[at].downcast_mut().map(change)
    };
    FREE_BOXES.try_with(with).ok().flatten()
}

fn box_handler<F: 'static>(handler: F) -> HandlerBox<F> {
    match with_free_boxes(Vec::pop).flatten() {
        Some(mut handler_box) => {
            handler_box.set(Some(handler));
            handler_box
        }
        None => Box::pin(Some(handler)),
    }
}

/// Which streams were woken.
#[derive(Default)]
struct ReadyQueue(Mutex<Woken>);

#[derive(Default)]
struct Woken {
    places: Vec<usize>,
    /// The connection's task is running or has been woken.
    scheduled: bool,
    task: Option<Waker>,
}

impl ReadyQueue {
    fn begin_turn(&self, task: &Waker) {
        let mut woken = self.0.lock();
        woken.scheduled = true;
        if !woken.task.as_ref().is_some_and(|known| known.will_wake(task)) {
            woken.task = Some(task.clone());
        }
    }

    /// Appends the woken streams.
    fn take(&self, places: &mut Vec<usize>) {
        places.append(&mut self.0.lock().places);
    }

    /// Schedules another turn if streams were woken meanwhile.
    fn end_turn(&self) {
        let mut woken = self.0.lock();
        woken.scheduled = false;
        if !woken.places.is_empty() {
            ReadyQueue::wake(woken);
        }
    }

    fn ring(&self, place: usize) {
        let mut woken = self.0.lock();
        woken.places.push(place);
        ReadyQueue::wake(woken);
    }

    fn wake(mut woken: MutexGuard<'_, Woken>) {
        if !std::mem::replace(&mut woken.scheduled, true) {
            let task = woken.task.clone();
            drop(woken);
            task.into_iter().for_each(Waker::wake);
        }
    }
}

/// Wakes a stream.
struct StreamWaker {
    at: usize,
    woken: AtomicBool,
    ready_queue: Arc<ReadyQueue>,
}

impl Wake for StreamWaker {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        if !self.woken.swap(true, Ordering::AcqRel) {
            self.ready_queue.ring(self.at);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::request::RequestHead;
    use crate::net::socket::Socket;
    use crate::protocol::h1::Upgraded;
    use crate::protocol::http2::{Limits, serve};
    use crate::server::downstream::Downstream;
    use bytes::Bytes;
    use http::{Request, Response};
    use std::sync::atomic::AtomicUsize;
    use tokio::net::{TcpListener, TcpStream};
    use tokio::sync::Notify;
    use tokio::task::JoinHandle;

    #[derive(Default)]
    struct Woken(AtomicUsize);

    impl Wake for Woken {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    #[test]
    fn the_task_is_woken_once_and_not_while_it_is_polling() {
        let woken = Arc::<Woken>::default();
        let ready_queue = Arc::<ReadyQueue>::default();
        let count = || woken.0.load(Ordering::Relaxed);
        let task = Waker::from(woken.clone());
        let mut woken = Vec::new();
        ready_queue.begin_turn(&task);
        ready_queue.ring(1);
        ready_queue.take(&mut woken);
        ready_queue.end_turn();
        assert_eq!(count(), 0, "all was looked at");
        ready_queue.ring(2);
        ready_queue.ring(4);
        assert_eq!(count(), 1, "it is awake already");
        ready_queue.begin_turn(&task);
        ready_queue.take(&mut woken);
        assert_eq!(woken, [1, 2, 4]);
        ready_queue.ring(3);
        assert_eq!(count(), 1);
        ready_queue.end_turn();
        assert_eq!(count(), 2, "one has rung and was not looked at");
    }

    /// A server whose handlers wait for `go`, and count themselves meanwhile.
    async fn server(go: Arc<Notify>, inside: Arc<AtomicUsize>) -> (TcpStream, JoinHandle<()>) {
        struct Inside(Arc<AtomicUsize>);
        impl Drop for Inside {
            fn drop(&mut self) {
                self.0.fetch_sub(1, Ordering::SeqCst);
            }
        }
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let socket = Upgraded::new(Socket::Plain(listener.accept().await.unwrap().0), Bytes::new());
        let serving = tokio::spawn(async move {
            let caller = Downstream::anybody();
            let begin = |head: RequestHead, _: Incoming| {
                inside.fetch_add(1, Ordering::SeqCst);
                let here = Inside(inside.clone());
                let go = go.clone();
                let handling = async move {
                    let _here = here;
                    if head.target() == "/wait" {
                        go.notified().await;
                    }
                    Handled::Reply(Response::new(Body::full(Bytes::from_static(b"hello"))).into())
                };
                (handling, caller.begin())
            };
            let head_timeout = std::time::Duration::from_secs(60);
            let limits = Limits { streams_max: 1000, head_bytes_max: 1 << 14, head_timeout, strict: false };
            let _ = serve(socket, &caller, limits, std::future::pending(), begin).await;
            assert!(!caller.is_busy());
        });
        (client, serving)
    }

    #[tokio::test]
    async fn each_stream_responds_when_its_handler_is_ready_and_is_dropped_on_reset() {
        let go = Arc::<Notify>::default();
        let inside = Arc::<AtomicUsize>::default();
        let (client, serving) = server(go.clone(), inside.clone()).await;
        let (sender, connection) = h2::client::handshake(client).await.unwrap();
        tokio::spawn(connection);
        let is_inside = async |count: usize| {
            while inside.load(Ordering::SeqCst) != count {
                tokio::task::yield_now().await;
            }
        };
        // More streams than handler boxes are kept, and then again with the reused boxes.
        for _ in 0..3 {
            let mut waiting = Vec::new();
            for number in 0..3 * BOXES_KEPT {
                let path = if number % 3 == 0 { "http://a/" } else { "http://a/wait" };
                let request = Request::get(path).body(()).unwrap();
                let mut sender: h2::client::SendRequest<Bytes> = sender.clone().ready().await.unwrap();
                waiting.push(sender.send_request(request, true).unwrap().0);
            }
            is_inside(2 * BOXES_KEPT).await;
            // Every second client cancels.
            let mut at = 0;
            waiting.retain(|_| {
                at += 1;
                at % 2 == 0
            });
            is_inside(BOXES_KEPT).await;
            for _ in 0..BOXES_KEPT {
                go.notify_one();
                tokio::task::yield_now().await;
            }
            for handling in waiting {
                let mut body = handling.await.unwrap().into_body();
                assert_eq!(body.data().await.unwrap().unwrap(), "hello");
            }
            is_inside(0).await;
        }
        drop(sender);
        serving.await.unwrap();
    }
}
