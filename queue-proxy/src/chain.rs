//! The request path of the sidecar, one function, outermost step first.

use crate::sidecar::{Inside, Sidecar};
use crate::{lease, probes, version};
use http::header::{CONTENT_LENGTH, COOKIE, EXPECT, HeaderValue};
use http::{Method, Request, Response, StatusCode, Version, request};
use observe::{End, RequestFacts, Watch};
use plumbing::body::{Body, Guard, Origin};
use plumbing::clock;
use plumbing::conn::Caller;
use plumbing::deadline::Limits;
use plumbing::forward::{Answer, Received, SendError, Trip};
use plumbing::h1::{Answered, Hold, OnUpgrade, Plain, Relay, Rules, Withheld};
use plumbing::head::Head;
use plumbing::incoming::Incoming;
use plumbing::limiter::{self, Permit};
use plumbing::marks::Marks;
use plumbing::reason::Reason;
use plumbing::refuse::Refusal;
use plumbing::serve::Service;
use plumbing::target::{self, AsItCame};
use plumbing::{grpc_status, headers, tunnel};
use policy::compat::Compat;
use policy::moment::Moment;
use std::future::{Future, poll_fn};
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::Instant;

/// How long an app that has been told `Expect: 100-continue` may take to ask
/// for the body before it is sent all the same: there are some that never ask.
const EXPECT_PATIENCE: Duration = Duration::from_millis(5);
/// The original's.
const EXPECT_PATIENCE_STRICT: Duration = Duration::from_secs(1);

/// The requests of the main port.
#[derive(Clone)]
pub(crate) struct Chain(pub(crate) Arc<Sidecar>);

impl Service for Chain {
    fn whole(
        &self,
        caller: Arc<Caller>,
        request: Request<Incoming>,
    ) -> impl Future<Output = Response<Body>> + Send + 'static + use<> {
        serve(self.0.clone(), caller, request)
    }

    fn is_strict(&self) -> bool {
        self.0.config.compat == Compat::Strict
    }

    /// Strict mode, held slots and telemetry that reads headers need the general path.
    fn rules(&self, caller: &Caller) -> Option<Rules> {
        let short = !self.is_strict() && !self.0.options.hold_slot && !self.0.observer.wants_heads();
        short.then(|| Rules::of(caller.ip(), &self.0.config.trust))
    }

    fn plain(&self, caller: &Arc<Caller>, request: Plain) -> impl Future<Output = Option<Answered<Body>>> + Send {
        pass_plain(&self.0, caller, request)
    }
}

/// Serves one request. To a gRPC call, an answer of ours is a gRPC status.
async fn serve(sidecar: Arc<Sidecar>, caller: Arc<Caller>, request: Request<Incoming>) -> Response<Body> {
    let is_grpc = sidecar.config.compat == Compat::Better && grpc_status::is_call(request.headers());
    let answer = pass(sidecar, caller, request).await;
    if is_grpc { grpc_status::instead_of(answer) } else { answer }
}

async fn pass(sidecar: Arc<Sidecar>, caller: Arc<Caller>, request: Request<Incoming>) -> Response<Body> {
    let (mut arrival, mut watch) = Arrival::of(request, &sidecar, &caller);
    if let Some(probe) = &arrival.head.probe {
        return watch.answers(probes::answer(&sidecar, &caller, probe, &arrival.parts.headers).await, End::Whole);
    }
    sidecar.drain.seen_request();
    if caller.fds_scarce {
        return refuse(&sidecar, watch, Refusal::new(Reason::FdLimit).closing());
    }
    let offered = match offered(&sidecar, arrival.head.offer.as_ref()) {
        Ok(permit) => permit,
        Err(full) => return watch.answers(*full, End::Whole),
    };
    // As the reference, in strict mode alone: past the limit and the counts.
    let counted = !(arrival.head.kubelet_probe && sidecar.config.compat == Compat::Strict);
    let (mut now, mut at) = arrival.came;
    let inside = counted.then(|| sidecar.enter(arrival.head.proxied, at));
    watch.proxied();
    let mut limits = Limits::since(caller.worker.wheel(), &sidecar.config.timeouts, now);
    let permit = match offered {
        Some(permit) => Some(permit),
        None if !counted => None,
        None => match admit(&sidecar, &mut watch, &mut limits, (&mut now, &mut at)).await {
            Ok(permit) => permit,
            Err(refusal) => return refuse(&sidecar, watch, refusal),
        },
    };
    watch.at_app(&mut arrival.parts.headers, at);
    let trip = trip(&arrival, &sidecar, &caller);
    let is_head = arrival.parts.method == Method::HEAD;
    let asked = Asked { switch: arrival.switch, is_head, offer: arrival.head.offer };
    let forwarded = Request::from_parts(arrival.parts, watch.reads(Body::incoming(arrival.incoming)));
    if sidecar.options.hold_slot {
        let sending = send_detached(sidecar.clone(), &caller, (forwarded, trip), limits, (inside, permit));
        return match Box::pin(sending).await {
            Ok((sent, limits, held)) => conclude(sent, asked, watch, limits, &sidecar, &caller, held),
            Err(reason) => refuse(&sidecar, watch, Refusal::new(reason)),
        };
    }
    let sent = tokio::select! {
        sent = version::send(&sidecar, caller.worker.pool(), forwarded, trip) => sent,
        reason = limits.passed() => return refuse(&sidecar, watch, Refusal::new(reason)),
    };
    conclude(sent, asked, watch, limits, &sidecar, &caller, (inside, permit))
}

/// Serves a plain request: the same steps as [`pass`], for one that asks
/// nothing of a proxy, and so has no use for most of them.
#[expect(clippy::manual_async_fn, reason = "an `async` function has room for what it is given twice")]
fn pass_plain(
    sidecar: &Arc<Sidecar>,
    caller: &Caller,
    mut request: Plain,
) -> impl Future<Output = Option<Answered<Body>>> {
    async move {
        let whole = |response| Some(Answered::Whole(Box::new(response)));
        sidecar.drain.seen_request();
        let mut now = Instant::now();
        let came = clock::at(now);
        let mut watch = sidecar.observer.begin_plain(request.method(), request.host_bytes(), caller.tls, came);
        let offer = request.take_offer();
        let offered = match offered(sidecar, offer.as_deref()) {
            Ok(permit) => permit,
            Err(full) => return whole(watch.answers(*full, End::Whole)),
        };
        let inside = sidecar.enter(request.is_proxied(), came);
        watch.proxied();
        let mut limits = request.limits(caller.worker.wheel(), &sidecar.config.timeouts, now);
        let mut at = came;
        let permit = match offered {
            Some(permit) => Some(permit),
            None => match admit(sidecar, &mut watch, &mut limits, (&mut now, &mut at)).await {
                Ok(permit) => permit,
                Err(refusal) => return whole(refuse(sidecar, watch, refusal)),
            },
        };
        watch.at_app_plain(at, request.body_bytes());
        let repeatable = request.is_retryable();
        // What is not kept from here on is not in this future, of which each
        // request has one: 1,032 bytes and more are dear to allocate.
        let request = {
            let mut call = pin!(caller.worker.pool().call(sidecar.config.app, request, repeatable, now));
            let answer = poll_fn(|cx| match call.as_mut().poll(cx) {
                Poll::Ready(answer) => Poll::Ready(Ok(answer)),
                Poll::Pending => limits.poll_passed(cx).map(Err),
            });
            match answer.await {
                Ok(Answer::Plain(source, home)) => {
                    let (status, at) = (source.status().as_u16(), source.came_at());
                    watch.answered_plain(status, clock::at(at));
                    limits.answered_at(at);
                    let meter = watch.meter(status, |at| {
                        // The next in line first.
                        drop(permit);
                        inside.leave(at);
                    });
                    return Some(Answered::Relay(Box::new(Relay::new(source, home, limits, meter))));
                }
                Ok(Answer::Whole(sent, _)) => {
                    let (asked, held) = (Asked::plainly(offer), (Some(inside), permit));
                    return whole(conclude(*sent, asked, watch, limits, sidecar, caller, held));
                }
                Ok(Answer::NotSent(request)) => request,
                Err(reason) => return whole(refuse(sidecar, watch, Refusal::new(reason))),
            }
        };
        let forwarded = Box::pin(send_plain(sidecar, caller, request, repeatable, offer.is_some()));
        let sent = tokio::select! {
            sent = forwarded => sent,
            reason = limits.passed() => return whole(refuse(sidecar, watch, Refusal::new(reason))),
        };
        let (asked, held) = (Asked::plainly(offer), (Some(inside), permit));
        whole(conclude(sent, asked, watch, limits, sidecar, caller, held))
    }
}

/// Passes on what became of a request that was sent the whole way.
fn conclude(
    sent: Result<Response<Received>, SendError>,
    asked: Asked,
    watch: Watch,
    limits: Limits,
    sidecar: &Sidecar,
    caller: &Caller,
    held: Held,
) -> Response<Body> {
    match (sent, &asked.offer) {
        (Ok(answer), _) => carry(answer, watch, asked, limits, sidecar, caller, held),
        (Err(SendError::NotSent { error }), Some(nonce)) => cannot_send(sidecar, watch, nonce, &error),
        (Err(failed), _) => refuse(sidecar, watch, fault(sidecar, failed)),
    }
}

/// Sends a plain request the whole way.
async fn send_plain(
    sidecar: &Sidecar,
    caller: &Caller,
    request: Plain,
    repeatable: bool,
    is_offered: bool,
) -> Result<Response<Received>, SendError> {
    let trip = Trip {
        repeatable,
        patience: if is_offered { Duration::ZERO } else { sidecar.config.connect_retry },
        interim: Some(request.interim()),
        ..Trip::default()
    };
    let (parts, body) = request.into_whole();
    let body = if body.is_empty() { Body::empty() } else { Body::full(body) };
    version::send(sidecar, caller.worker.pool(), Request::from_parts(parts, body), trip).await
}

/// What a request leaves to know for its answer.
struct Asked {
    switch: Option<(OnUpgrade, HeaderValue)>,
    is_head: bool,
    /// The nonce of an offer.
    offer: Option<HeaderValue>,
}

impl Asked {
    /// By a plain request.
    fn plainly(offer: Option<Box<HeaderValue>>) -> Asked {
        Asked { switch: None, is_head: false, offer: offer.map(|nonce| *nonce) }
    }
}

/// A request as it came in, made ready for the app.
struct Arrival {
    /// When, twice.
    came: (Instant, Moment),
    head: Head,
    /// What its fields are, as they came.
    marks: Marks,
    parts: request::Parts,
    incoming: Incoming,
    /// Set when the client asks for another protocol: which.
    switch: Option<(OnUpgrade, HeaderValue)>,
}

impl Arrival {
    fn of(mut request: Request<Incoming>, sidecar: &Sidecar, caller: &Caller) -> (Arrival, Watch) {
        let now = Instant::now();
        let came = (now, clock::at(now));
        let marks = headers::receive(request.headers_mut(), caller.ip(), &sidecar.config.trust);
        let (mut parts, incoming) = request.into_parts();
        let asked = if marks.have(Marks::CONNECTION) { headers::upgrade_protocol(&parts.headers) } else { None };
        let switch = asked.and_then(|asked| Some((incoming.on_upgrade()?, asked)));
        // A client that is not trusted cannot pose as a prober.
        let by_agent = sidecar.config.in_pod && sidecar.config.trust.peers.contains(caller.ip());
        let body_length = hyper::body::Body::size_hint(&incoming).exact();
        let facts = RequestFacts {
            by_agent,
            parts: &parts,
            target: AsItCame::of(&parts),
            peer: caller.peer,
            tls: caller.tls,
            body_length,
        };
        let watch = sidecar.observer.begin_at(&facts, marks, came.1);
        let mut head = Head::at_sidecar(&parts, marks, by_agent);
        if sidecar.config.compat == Compat::Strict {
            head.offer = None;
        }
        if head.probe.is_none() {
            AsItCame::alone(&mut parts);
            target::to_app(&mut parts, sidecar.config.app);
            headers::to_app(&mut parts.headers, marks, caller.ip(), sidecar.config.compat);
            frame(&mut parts, &incoming);
            if head.offer.is_some() {
                // It was the activator's: our 100 tells it that the body is wanted here.
                parts.headers.remove(EXPECT);
            }
        }
        (Arrival { came, head, marks, parts, incoming, switch }, watch)
    }
}

/// Says what the next hop cannot know by itself: that a request of a kind that
/// has a body has none; and that the cookies HTTP/2 may split are one field.
fn frame(parts: &mut request::Parts, incoming: &Incoming) {
    let empty = hyper::body::Body::is_end_stream(incoming);
    let bodied = matches!(parts.method, Method::POST | Method::PUT | Method::PATCH);
    if empty && bodied && parts.version != Version::HTTP_2 {
        parts.headers.insert(CONTENT_LENGTH, HeaderValue::from_static("0"));
    }
    if parts.version != Version::HTTP_2 {
        return;
    }
    let crumbs: Vec<&[u8]> = parts.headers.get_all(COOKIE).iter().map(HeaderValue::as_bytes).collect();
    if crumbs.len() > 1
        && let Ok(cookie) = HeaderValue::from_bytes(&crumbs.join(&b"; "[..]))
    {
        parts.headers.insert(COOKIE, cookie);
    }
}

/// What a request holds while it is at the app.
type Held = (Option<Inside>, Option<Permit>);

/// Sends the request in a task of its own, which keeps the slot until the app
/// responds or a timeout passes, even if the client disconnects.
async fn send_detached(
    sidecar: Arc<Sidecar>,
    caller: &Caller,
    (request, trip): (Request<Body>, Trip),
    mut limits: Limits,
    held: Held,
) -> Result<(Result<Response<Received>, SendError>, Limits, Held), Reason> {
    let (done, outcome) = oneshot::channel();
    let (pool, closing) = (caller.worker.pool().clone(), sidecar.closing.clone());
    caller.worker.spawn(closing.track(async move {
        let _ = done.send(tokio::select! {
            sent = version::send(&sidecar, &pool, request, trip) => Ok((sent, limits, held)),
            reason = limits.passed() => Err(reason),
            () = sidecar.closing.stopping() => Err(Reason::Draining),
        });
    }));
    outcome.await.unwrap_or(Err(Reason::Draining))
}

/// How the request goes to the app.
fn trip(arrival: &Arrival, sidecar: &Sidecar, caller: &Caller) -> Trip {
    let Arrival { head, marks, parts, incoming, .. } = arrival;
    let wheel = caller.worker.wheel();
    let strict = sidecar.config.compat == Compat::Strict;
    Trip {
        repeatable: head.idempotent && hyper::body::Body::is_end_stream(incoming),
        trusting: strict,
        // An offered request is better off elsewhere than waiting here.
        patience: if head.offer.is_some() { Duration::ZERO } else { sidecar.config.connect_retry },
        interim: incoming.interim(),
        hold: match marks.have(Marks::EXPECT) && parts.headers.contains_key(EXPECT) {
            true => Hold::UntilContinueOr(wheel.sleep(if strict { EXPECT_PATIENCE_STRICT } else { EXPECT_PATIENCE })),
            false => Hold::No,
        },
        connected: None,
        head_bytes_max: None,
    }
}

/// The slot of a request that is offered, or the answer that there is none. An
/// offer never waits: whoever made it has a better place to wait.
fn offered(sidecar: &Sidecar, offer: Option<&HeaderValue>) -> Result<Option<Permit>, Box<Response<Body>>> {
    let (Some(nonce), Some(limiter)) = (offer, &sidecar.limiter) else { return Ok(None) };
    limiter.try_take().map(Some).ok_or_else(|| Box::new(hand_back(nonce, "full", sidecar)))
}

/// Waits for a slot at the app for a request that came at this time, said
/// twice; that is moved on if it waits. The request's limits run on meanwhile.
async fn admit(
    sidecar: &Sidecar,
    watch: &mut Watch,
    limits: &mut Limits,
    (now, at): (&mut Instant, &mut Moment),
) -> Result<Option<Permit>, Refusal> {
    let Some(limiter) = &sidecar.limiter else { return Ok(None) };
    watch.queued();
    let waiting = match limiter.ask_at(*at) {
        limiter::Asked::Go(permit) => return Ok(Some(permit)),
        limiter::Asked::Refuse(why) => return Err(why.into()),
        limiter::Asked::Wait(waiting) => waiting,
    };
    let admitted = tokio::select! {
        permit = waiting => permit.map(Some).map_err(Refusal::from),
        reason = limits.passed() => Err(Refusal::new(reason)),
    };
    *now = Instant::now();
    *at = clock::at(*now);
    admitted
}

/// Passes the app's answer on; slot and count last until its last byte, or
/// until both ends of an upgraded connection have closed.
fn carry(
    mut response: Response<Received>,
    mut watch: Watch,
    asked: Asked,
    mut limits: Limits,
    sidecar: &Sidecar,
    caller: &Caller,
    held: Held,
) -> Response<Body> {
    let now = Instant::now();
    let marks = Marks::of(response.headers());
    if marks.have(Marks::ANSWER) {
        lease::heard(sidecar, response.headers_mut());
    }
    let switching = response.status() == StatusCode::SWITCHING_PROTOCOLS;
    watch.answered_at(response.status().as_u16(), clock::at(now));
    let websocket = asked.switch.as_ref().is_some_and(|(_, asked)| asked.as_bytes().eq_ignore_ascii_case(b"websocket"));
    let mut switched = None;
    if switching {
        let name = |value: Option<&HeaderValue>| {
            String::from_utf8_lossy(value.map_or(&[][..], HeaderValue::as_bytes)).into_owned()
        };
        let (client, wanted) = asked.switch.unzip();
        let (got, wanted) = (name(headers::upgrade_protocol(response.headers()).as_ref()), name(wanted.as_ref()));
        if wanted.is_empty() || !got.eq_ignore_ascii_case(&wanted) {
            let text = format!("backend tried to switch protocol \"{got}\" when \"{wanted}\" was requested");
            return refuse(sidecar, watch, Refusal::because(Reason::BadAnswer, text));
        }
        switched = client.zip(response.body_mut().take_upgraded());
    }
    headers::marked_to_client(response.headers_mut(), marks, true, switching);
    let (mut parts, received) = response.into_parts();
    let bodiless = asked.is_head || switching || matches!(parts.status.as_u16(), 204 | 304);
    if !bodiless && hyper::body::Body::is_end_stream(&received) {
        parts.headers.entry(CONTENT_LENGTH).or_insert(HeaderValue::from_static("0"));
    }
    let is_grpc = sidecar.config.compat == Compat::Better && grpc_status::is_call(&parts.headers);
    // Ours is the connection to the client; what the next hop speaks is not its business.
    parts.version = Version::HTTP_11;
    if let Some((client, app)) = switched {
        let life = sidecar.config.timeouts.upgrade;
        let guard: Guard = Box::new((held, watch.tunnels()));
        let limits = tunnel::Limits { life, idle: sidecar.config.timeouts.idle };
        let polite = websocket && sidecar.config.compat == Compat::Better;
        tunnel::open((client, app), polite, limits, &caller.worker, &sidecar.tunnels, guard);
        return Response::from_parts(parts, Body::empty());
    }
    if sidecar.config.compat == Compat::Strict && Withheld::is_due(&parts.headers) {
        parts.extensions.insert(Withheld);
    }
    limits.answered_at(now);
    let guard: Guard = Box::new(held);
    let body = Body::carried(received, Origin::App { grpc: is_grpc }, limits, guard);
    watch.passes_on(Response::from_parts(parts, body))
}

/// An offered request that did not get to the app is better off elsewhere.
fn cannot_send(sidecar: &Sidecar, watch: Watch, nonce: &HeaderValue, error: &str) -> Response<Body> {
    tracing::debug!(pod = %sidecar.config.pod, error, "the app cannot be reached; handing the request back");
    watch.answers(hand_back(nonce, "not-sent", sidecar), End::Whole)
}

/// Gives an offered request back unserved: nothing of it has reached the app.
fn hand_back(nonce: &HeaderValue, why: &str, sidecar: &Sidecar) -> Response<Body> {
    let reason = if why == "full" { Reason::QueueFull } else { Reason::ConnectFailed };
    let mut response = Refusal::new(reason).response();
    *response.status_mut() = StatusCode::SERVICE_UNAVAILABLE;
    let mark =
        [nonce.as_bytes(), b" ", why.as_bytes(), b" free=", sidecar.free_slots().to_string().as_bytes()].concat();
    if let Ok(mark) = HeaderValue::from_bytes(&mark) {
        response.headers_mut().insert(headers::HANDBACK, mark);
    }
    response
}

fn fault(sidecar: &Sidecar, failed: SendError) -> Refusal {
    if let Some(refusal) = failed.refusal() {
        tracing::warn!(pod = %sidecar.config.pod, reason = %refusal.reason, error = %refusal.text, "a request failed at the app");
        return refusal;
    }
    let (reason, error) = failed.into_reason();
    if reason == Reason::Malformed {
        tracing::debug!(pod = %sidecar.config.pod, %reason, error, "a request broke off");
    } else {
        tracing::error!(pod = %sidecar.config.pod, %reason, error, "a request failed at the app");
    }
    Refusal::new(reason)
}

fn refuse(sidecar: &Sidecar, watch: Watch, refusal: Refusal) -> Response<Body> {
    tracing::debug!(pod = %sidecar.config.pod, reason = %refusal.reason, "refused a request");
    watch.answers(refusal.response(), if refusal.is_timeout() { End::TimedOut } else { End::Whole })
}
