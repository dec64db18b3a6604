//! The streams of a client's connection, which are polled with it: no task of
//! their own, and their handlers' room is used again by the thread.
//!
//! A stream that is woken rings its bell: it is noted, and the connection's
//! task is woken unless it is about to look anyway.

use super::drive::{Driver, Fault};
use super::link::{Receiving, Sending};
use super::message::RequestHead;
use super::{Incoming, Pipe, Reason, RefuseStream, heads};
use crate::body::Body;
use crate::conn::Busy;
use http::{Method, Request, Response, Version};
use http_body::Body as _;
use parking_lot::{Mutex, MutexGuard};
use std::any::Any;
use std::cell::RefCell;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker, ready};

/// Rooms of handlers that a thread keeps for the next.
const ROOMS_KEPT: usize = 64;

/// A handler at work, or the room for one.
type Room<F> = Pin<Box<Option<F>>>;

pub(super) struct Streams<F> {
    places: Vec<Place<F>>,
    free: Vec<usize>,
    bells: Arc<Bells>,
    /// Those to be polled; empty between turns.
    rung: Vec<usize>,
}

struct Place<F> {
    stream: Stream<F>,
    bell: Arc<Bell>,
    waker: Waker,
}

/// One stream: a request, and its answer.
enum Stream<F> {
    Over,
    Answering {
        room: Room<F>,
        busy: Option<Busy>,
        respond: Sending,
    },
    /// In a box: most are over at once, and places are to be small.
    Body(Box<Pipe>),
}

impl<F: Future<Output = Response<Body>> + 'static> Streams<F> {
    pub(super) fn new() -> Streams<F> {
        Streams { places: Vec::new(), free: Vec::new(), bells: Arc::default(), rung: Vec::new() }
    }

    /// Polls the streams that were woken, takes in what has come and polls those
    /// whom it concerns, and then writes what they all said. Ready when the
    /// connection has ended.
    pub(super) fn poll_turn(
        &mut self,
        cx: &mut Context<'_>,
        driver: &mut Driver,
        begin: impl Fn(Request<Incoming>) -> (F, Busy),
    ) -> Poll<Result<(), Fault>> {
        self.bells.begin_turn(cx.waker());
        driver.begin(cx);
        self.poll_rung();
        let read = driver.read(cx);
        // All that has come is taken in before any handler begins: a stream
        // that was opened and reset takes no place of anybody.
        while let Some((head, receiving, respond)) = driver.link().accept() {
            self.add(head, receiving, respond, &begin);
        }
        self.poll_rung();
        let written = driver.write(cx);
        self.bells.end_turn();
        read?;
        written
    }

    /// Polls those that have rung, and those that are new.
    fn poll_rung(&mut self) {
        self.bells.take(&mut self.rung);
        let mut rung = std::mem::take(&mut self.rung);
        rung.drain(..).for_each(|place| self.poll_place(place));
        self.rung = rung;
    }

    fn add(
        &mut self,
        head: RequestHead,
        receiving: Option<Receiving>,
        respond: Sending,
        begin: impl Fn(Request<Incoming>) -> (F, Busy),
    ) {
        let mut incoming = match head.method == Method::CONNECT {
            true => Incoming::shut(receiving),
            false => Incoming::new(receiving, head.length),
        };
        (incoming.interim, incoming.expects_continue) = (Some(respond.interim()), head.expects_continue);
        let mut request = Request::new(incoming);
        if let Some(target) = head.raw_path {
            request.extensions_mut().insert(*target);
        }
        *request.method_mut() = head.method;
        *request.uri_mut() = head.uri;
        *request.version_mut() = Version::HTTP_2;
        *request.headers_mut() = head.fields;
        let (answer, busy) = begin(request);
        let stream = Stream::Answering { room: give_room(answer), busy: Some(busy), respond };
        let at = self.free.pop().unwrap_or_else(|| {
            self.places.push(Place::new(&self.bells, self.places.len()));
            self.places.len() - 1
        });
        self.places[at].stream = stream;
        self.rung.push(at);
    }

    fn poll_place(&mut self, at: usize) {
        let place = &mut self.places[at];
        // With what whoever rang had done before: what comes from now on rings again.
        place.bell.rung.swap(false, Ordering::AcqRel);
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
    fn new(bells: &Arc<Bells>, at: usize) -> Place<F> {
        let bell = Arc::new(Bell { at, rung: AtomicBool::new(false), bells: bells.clone() });
        Place { stream: Stream::Over, waker: Waker::from(bell.clone()), bell }
    }
}

impl<F: Future<Output = Response<Body>> + 'static> Stream<F> {
    /// Ready when it is over; a handler's room is left as soon as it has answered.
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let (room, respond) = match self {
            Stream::Over => return Poll::Ready(()),
            Stream::Body(pipe) => return Pin::new(&mut **pipe).poll(cx),
            Stream::Answering { room, respond, .. } => (room, respond),
        };
        let answer = room.as_mut().as_pin_mut().map(|answer| answer.poll(cx));
        let Some(Poll::Ready(response)) = answer else {
            // A client that resets the stream has no more use for the answer.
            let reset = ready!(respond.poll_reset(cx));
            tracing::debug!(%reset, "a stream has ended");
            return Poll::Ready(());
        };
        let Stream::Answering { room, busy, respond } = std::mem::replace(self, Stream::Over) else {
            return Poll::Ready(());
        };
        leave(room);
        let Some(mut pipe) = send(respond, response, busy) else { return Poll::Ready(()) };
        let polled = Pin::new(&mut pipe).poll(cx);
        if polled.is_pending() {
            *self = Stream::Body(Box::new(pipe));
        }
        polled
    }

    /// Its handler ends, if it has one.
    fn leave(self) {
        if let Stream::Answering { room, .. } = self {
            leave(room);
        }
    }
}

/// A handler ends; its room is for another.
fn leave<F: 'static>(mut room: Room<F>) {
    room.set(None);
    with_rooms(|rooms| {
        if rooms.len() < ROOMS_KEPT {
            rooms.push(room);
        }
    });
}

/// Sends the head of an answer; its body is to follow, if there is one.
fn send(mut respond: Sending, response: Response<Body>, busy: Option<Busy>) -> Option<Pipe> {
    let (mut parts, body) = response.into_parts();
    if parts.extensions.get::<RefuseStream>().is_some() {
        respond.send_reset(Reason::REFUSED_STREAM);
        return None;
    }
    let body = body.keeping(busy);
    heads::for_client(&mut parts.headers, &body);
    let ended = body.is_end_stream();
    match respond.send_answer(parts.status, &parts.headers, ended) {
        Ok(()) => (!ended).then(|| Pipe::new(respond, body)),
        Err(error) => {
            tracing::debug!(%error, "an answer could not be sent");
            None
        }
    }
}

thread_local! {
    /// Empty rooms: a list for each kind of handler.
    static ROOMS: RefCell<Vec<Box<dyn Any>>> = const { RefCell::new(Vec::new()) };
}

/// `None` on a thread that ends.
fn with_rooms<F: 'static, R>(change: impl FnOnce(&mut Vec<Room<F>>) -> R) -> Option<R> {
    let with = |kinds: &RefCell<Vec<Box<dyn Any>>>| {
        let mut kinds = kinds.borrow_mut();
        let known = kinds.iter().position(|kind| kind.is::<Vec<Room<F>>>());
        let at = known.unwrap_or_else(|| {
            kinds.push(Box::new(Vec::<Room<F>>::new()));
            kinds.len() - 1
        });
        kinds[at].downcast_mut().map(change)
    };
    ROOMS.try_with(with).ok().flatten()
}

fn give_room<F: 'static>(handler: F) -> Room<F> {
    match with_rooms(Vec::pop).flatten() {
        Some(mut room) => {
            room.set(Some(handler));
            room
        }
        None => Box::pin(Some(handler)),
    }
}

/// Which streams were woken.
#[derive(Default)]
struct Bells(Mutex<Rung>);

#[derive(Default)]
struct Rung {
    places: Vec<usize>,
    /// The connection's task is at it, or has been woken.
    looks: bool,
    task: Option<Waker>,
}

impl Bells {
    fn begin_turn(&self, task: &Waker) {
        let mut rung = self.0.lock();
        rung.looks = true;
        if !rung.task.as_ref().is_some_and(|known| known.will_wake(task)) {
            rung.task = Some(task.clone());
        }
    }

    /// Adds those that have rung.
    fn take(&self, places: &mut Vec<usize>) {
        places.append(&mut self.0.lock().places);
    }

    /// Whoever rang and was not looked at has the next turn.
    fn end_turn(&self) {
        let mut rung = self.0.lock();
        rung.looks = false;
        if !rung.places.is_empty() {
            Bells::wake(rung);
        }
    }

    fn ring(&self, place: usize) {
        let mut rung = self.0.lock();
        rung.places.push(place);
        Bells::wake(rung);
    }

    fn wake(mut rung: MutexGuard<'_, Rung>) {
        if !std::mem::replace(&mut rung.looks, true) {
            let task = rung.task.clone();
            drop(rung);
            task.into_iter().for_each(Waker::wake);
        }
    }
}

/// Wakes a stream.
struct Bell {
    at: usize,
    rung: AtomicBool,
    bells: Arc<Bells>,
}

impl Wake for Bell {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        if !self.rung.swap(true, Ordering::AcqRel) {
            self.bells.ring(self.at);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::conn::Caller;
    use crate::h1::Upgraded;
    use crate::http2::{Limits, serve};
    use crate::socket::Socket;
    use bytes::Bytes;
    use std::sync::atomic::AtomicUsize;
    use tokio::net::{TcpListener, TcpStream};
    use tokio::sync::Notify;

    #[derive(Default)]
    struct Woken(AtomicUsize);

    impl Wake for Woken {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    #[test]
    fn the_task_is_woken_once_and_not_while_it_is_about_to_look() {
        let (woken, bells) = (Arc::<Woken>::default(), Arc::<Bells>::default());
        let count = || woken.0.load(Ordering::Relaxed);
        let (task, mut rung) = (Waker::from(woken.clone()), Vec::new());
        bells.begin_turn(&task);
        bells.ring(1);
        bells.take(&mut rung);
        bells.end_turn();
        assert_eq!(count(), 0, "all was looked at");
        bells.ring(2);
        bells.ring(4);
        assert_eq!(count(), 1, "it is awake already");
        bells.begin_turn(&task);
        bells.take(&mut rung);
        assert_eq!(rung, [1, 2, 4]);
        bells.ring(3);
        assert_eq!(count(), 1);
        bells.end_turn();
        assert_eq!(count(), 2, "one has rung and was not looked at");
    }

    /// A server whose handlers wait for `go`, and count themselves meanwhile.
    async fn server(go: Arc<Notify>, inside: Arc<AtomicUsize>) -> TcpStream {
        struct Inside(Arc<AtomicUsize>);
        impl Drop for Inside {
            fn drop(&mut self) {
                self.0.fetch_sub(1, Ordering::SeqCst);
            }
        }
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let socket = Upgraded::new(Socket::Plain(listener.accept().await.unwrap().0), Bytes::new());
        tokio::spawn(async move {
            let caller = Caller::anybody();
            let begin = |request: Request<Incoming>| {
                inside.fetch_add(1, Ordering::SeqCst);
                let (here, go) = (Inside(inside.clone()), go.clone());
                let answer = async move {
                    let _here = here;
                    if request.uri().path() == "/wait" {
                        go.notified().await;
                    }
                    Response::new(Body::full(Bytes::from_static(b"hello")))
                };
                (answer, caller.begin())
            };
            let limits = Limits { streams_max: 1000, head_bytes_max: 1 << 14, strict: false };
            let _ = serve(socket, limits, std::future::pending(), begin).await;
            assert!(!caller.is_busy());
        });
        client
    }

    #[tokio::test]
    async fn each_stream_is_answered_when_its_handler_is_ready_and_left_when_it_is_reset() {
        let (go, inside) = (Arc::<Notify>::default(), Arc::<AtomicUsize>::default());
        let (sender, connection) = h2::client::handshake(server(go.clone(), inside.clone()).await).await.unwrap();
        tokio::spawn(connection);
        let is_inside = async |count: usize| {
            while inside.load(Ordering::SeqCst) != count {
                tokio::task::yield_now().await;
            }
        };
        // More than there are rooms kept, and again, in what was left behind.
        for _ in 0..3 {
            let mut waiting = Vec::new();
            for number in 0..3 * ROOMS_KEPT {
                let path = if number % 3 == 0 { "http://a/" } else { "http://a/wait" };
                let request = Request::get(path).body(()).unwrap();
                let mut sender: h2::client::SendRequest<Bytes> = sender.clone().ready().await.unwrap();
                waiting.push(sender.send_request(request, true).unwrap().0);
            }
            is_inside(2 * ROOMS_KEPT).await;
            // Those at even places leave.
            let mut at = 0;
            waiting.retain(|_| {
                at += 1;
                at % 2 == 0
            });
            is_inside(ROOMS_KEPT).await;
            for _ in 0..ROOMS_KEPT {
                go.notify_one();
                tokio::task::yield_now().await;
            }
            for answer in waiting {
                let mut body = answer.await.unwrap().into_body();
                assert_eq!(body.data().await.unwrap().unwrap(), "hello");
            }
            is_inside(0).await;
        }
    }
}
