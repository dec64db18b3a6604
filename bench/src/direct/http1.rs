//! HTTP/1 on epoll.

use super::{EVENT, EVENTS, Route, WORK};
use crate::poller::{Alarm, Poller};
use crate::stream::{Got, Stream};
use crate::websocket;
use anyhow::Context;
use slab::Slab;
use std::collections::{HashMap, VecDeque};
use std::net::{SocketAddr, TcpListener};
use std::rc::Rc;
use std::sync::LazyLock;
use std::time::Instant;

const BUFFER: usize = 64 << 10;
const LISTENER: usize = usize::MAX - 1;
const ALARM: usize = usize::MAX - 2;

const LAST_CHUNK: &str = "0\r\n\r\n";
const EVENTS_HEAD: &str = "HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\nTransfer-Encoding: chunked\r\n\r\n";
static EVENT_CHUNK: LazyLock<String> = LazyLock::new(|| chunk(EVENT));
static CHUNKED: LazyLock<String> = LazyLock::new(|| {
    let chunks = chunk(&"x".repeat(256)).repeat(4);
    format!("HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\nTransfer-Encoding: chunked\r\n\r\n{chunks}{LAST_CHUNK}")
});

fn chunk(data: &str) -> String {
    format!("{:x}\r\n{data}\r\n", data.len())
}

/// Serves for ever.
pub(crate) fn run(listen: SocketAddr) -> anyhow::Result<()> {
    let listener = TcpListener::bind(listen).with_context(|| format!("listening at {listen}"))?;
    serve(&listener)
}

/// The same, on a listener that is there.
pub(crate) fn serve(listener: &TcpListener) -> anyhow::Result<()> {
    listener.set_nonblocking(true)?;
    let poller = Poller::new()?;
    let alarm = Alarm::new()?;
    poller.listener(listener, LISTENER)?;
    poller.add(&alarm, ALARM)?;
    let mut server =
        Server { poller, alarm, clients: Slab::new(), late: VecDeque::new(), made: 0, answers: HashMap::new() };
    let mut buffer = vec![0; BUFFER];
    let mut ready = Vec::new();
    loop {
        server.poller.wait_into(&mut ready)?;
        for event in &ready {
            match event.token {
                LISTENER => server.accept(listener),
                ALARM => server.answer_late(&mut buffer)?,
                index => {
                    let Some(client) = server.clients.get_mut(index) else { continue };
                    let fine = client.stream.on(*event).is_ok() && server.turn(index, &mut buffer).is_ok();
                    if !fine {
                        server.clients.try_remove(index);
                    }
                }
            }
        }
    }
}

struct Server {
    poller: Poller,
    alarm: Alarm,
    clients: Slab<Client>,
    /// Who gets a late answer, by when; all wait equally long.
    late: VecDeque<(Instant, usize, u64)>,
    made: u64,
    answers: HashMap<usize, Rc<[u8]>>,
}

struct Client {
    stream: Stream,
    /// Tells it from an earlier one with its index.
    number: u64,
    partial: Vec<u8>,
    body_left: u64,
    /// What follows that body.
    route: Route,
    events_left: usize,
    waits: bool,
    is_websocket: bool,
}

/// The connection cannot go on.
struct Broken;

impl Server {
    fn accept(&mut self, listener: &TcpListener) {
        while let Ok((socket, _)) = listener.accept() {
            let Ok(stream) = Stream::new(socket) else { continue };
            self.made += 1;
            let client = Client {
                stream,
                number: self.made,
                partial: Vec::new(),
                body_left: 0,
                route: Route::Unknown,
                events_left: 0,
                waits: false,
                is_websocket: false,
            };
            let index = self.clients.insert(client);
            let added = self.clients.get_mut(index).is_some_and(|client| {
                let socket = client.stream.socket();
                self.poller.add(socket, index).is_ok()
            });
            if !added {
                self.clients.try_remove(index);
            }
        }
    }

    fn turn(&mut self, index: usize, buffer: &mut [u8]) -> Result<(), Broken> {
        loop {
            let Some(client) = self.clients.get_mut(index) else { return Ok(()) };
            if !client.stream.readable || !client.stream.is_flushed() || client.waits {
                return Ok(());
            }
            match client.stream.read(buffer) {
                Got::Bytes(read) => self.take(index, &buffer[..read])?,
                Got::Nothing => return Ok(()),
                Got::End => return Err(Broken),
            }
        }
    }

    fn take(&mut self, index: usize, bytes: &[u8]) -> Result<(), Broken> {
        let client = self.clients.get_mut(index).ok_or(Broken)?;
        if client.is_websocket {
            // The client waits for each reply, and so small a message arrives in one piece.
            let reply = (bytes == *websocket::FROM_CLIENT).then_some(&websocket::FROM_APP).ok_or(Broken)?;
            return client.stream.write(reply, &[]).map_err(|_| Broken);
        }
        let mut bytes = bytes;
        if client.body_left > 0 {
            let of_body = bytes.len().min(usize::try_from(client.body_left).unwrap_or(usize::MAX));
            client.body_left -= of_body as u64;
            bytes = &bytes[of_body..];
            if client.body_left > 0 {
                return Ok(());
            }
            let route = client.route;
            self.answer(index, route)?;
        }
        if bytes.is_empty() {
            return Ok(());
        }
        let client = self.clients.get_mut(index).ok_or(Broken)?;
        let mut whole = std::mem::take(&mut client.partial);
        if !whole.is_empty() {
            whole.extend_from_slice(bytes);
            bytes = &whole;
        }
        let mut headers = [httparse::EMPTY_HEADER; 64];
        let mut request = httparse::Request::new(&mut headers);
        let httparse::Status::Complete(length) = request.parse(bytes).map_err(|_| Broken)? else {
            client.partial = bytes.to_vec();
            return Ok(());
        };
        let mut body = 0;
        let mut chunked = false;
        for header in request.headers.iter() {
            if header.name.eq_ignore_ascii_case("content-length") {
                body = std::str::from_utf8(header.value).ok().and_then(|text| text.parse().ok()).ok_or(Broken)?;
            }
            if header.name.eq_ignore_ascii_case("sec-websocket-key") {
                client.is_websocket = true;
                return self.write(index, &websocket::accept(header.value), "");
            }
            chunked |= header.name.eq_ignore_ascii_case("transfer-encoding");
        }
        let route = Route::of(request.path.ok_or(Broken)?, body);
        let rest = &bytes[length..];
        if chunked {
            // Only ever small ones, which come with their head.
            if !rest.ends_with(b"0\r\n\r\n") {
                client.partial = bytes.to_vec();
                return Ok(());
            }
            return self.answer(index, route);
        }
        // Whoever sends more before the response is not served here.
        client.body_left = u64::checked_sub(body, rest.len() as u64).ok_or(Broken)?;
        client.route = route;
        if client.body_left > 0 { Ok(()) } else { self.answer(index, route) }
    }

    fn answer(&mut self, index: usize, route: Route) -> Result<(), Broken> {
        let size = match route {
            Route::Bytes(size) => size,
            Route::Slow(_) => return self.delay(index),
            Route::Chunked => return self.write(index, &CHUNKED, ""),
            Route::Events => {
                self.clients.get_mut(index).ok_or(Broken)?.events_left = EVENTS;
                self.write(index, EVENTS_HEAD, "")?;
                return self.delay(index);
            }
            Route::Hold => {
                self.clients.get_mut(index).ok_or(Broken)?.waits = true;
                return Ok(());
            }
            Route::Unary(_) | Route::Stream(..) | Route::Unknown => {
                let none = b"HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\n\r\n";
                return self.clients.get_mut(index).ok_or(Broken)?.stream.write(none, &[]).map_err(|_| Broken);
            }
        };
        self.send(index, size)
    }

    /// Has [`Server::resume`] called after [`WORK`].
    fn delay(&mut self, index: usize) -> Result<(), Broken> {
        let client = self.clients.get_mut(index).ok_or(Broken)?;
        client.waits = true;
        self.late.push_back((Instant::now() + WORK, index, client.number));
        if self.late.len() == 1 {
            self.alarm.set(WORK).map_err(|_| Broken)?;
        }
        Ok(())
    }

    /// Sends the next event, or the response to `/5ms`.
    fn resume(&mut self, index: usize) -> Result<(), Broken> {
        let left = &mut self.clients.get_mut(index).ok_or(Broken)?.events_left;
        match std::mem::replace(left, left.saturating_sub(1)) {
            0 => self.send(index, 1 << 10),
            1 => self.write(index, &EVENT_CHUNK, LAST_CHUNK),
            _ => self.write(index, &EVENT_CHUNK, "").and_then(|()| self.delay(index)),
        }
    }

    fn write(&mut self, index: usize, first: &str, second: &str) -> Result<(), Broken> {
        self.clients.get_mut(index).ok_or(Broken)?.stream.write(first.as_bytes(), second.as_bytes()).map_err(|_| Broken)
    }

    fn send(&mut self, index: usize, size: usize) -> Result<(), Broken> {
        let answer = self.answers.entry(size).or_insert_with(|| {
            let head = format!("HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\nContent-Length: {size}\r\n\r\n");
            let mut answer = head.into_bytes();
            answer.resize(answer.len() + size, b'x');
            answer.into()
        });
        let answer = answer.clone();
        self.clients.get_mut(index).ok_or(Broken)?.stream.write(&answer, &[]).map_err(|_| Broken)
    }

    fn answer_late(&mut self, buffer: &mut [u8]) -> anyhow::Result<()> {
        let now = Instant::now();
        while let Some((due, index, number)) = self.late.front().copied() {
            if due > now {
                self.alarm.set(due - now)?;
                break;
            }
            self.late.pop_front();
            let Some(client) = self.clients.get_mut(index).filter(|client| client.number == number) else { continue };
            client.waits = false;
            if self.resume(index).and_then(|()| self.turn(index, buffer)).is_err() {
                self.clients.try_remove(index);
            }
        }
        Ok(())
    }
}
