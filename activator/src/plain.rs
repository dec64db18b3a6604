//! Plain requests: the same steps as in [`crate::chain`], for those that ask
//! nothing of a proxy but to be passed on. They wait, and go to a pod, as the
//! bytes they are; whatever turns out otherwise goes on the whole way.

use crate::chain::{self, Again, Arrival, Begun, Loss, Offered, Passage, Sent, Travelled};
use crate::offer;
use crate::revision::{Inside, Revision};
use crate::wait::{Turn, Waiter};
use crate::wake::Wake;
use crate::{Activator, route, strict};
use http::Response;
use observe::Watch;
use plumbing::body::Body;
use plumbing::clock;
use plumbing::conn::Caller;
use plumbing::forward::Answer;
use plumbing::h1::{self, Answered, Plain, Relay};
use plumbing::limiter::{Asked, Permit};
use plumbing::reason::Reason;
use plumbing::refuse::Refusal;
use policy::eject::Sign;
use std::future::{self, Future};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use tokio::time::Instant;

/// A plain request that has come: while it waits this is all that there is of it.
struct Going {
    turn: Turn,
    activator: Activator,
    caller: Arc<Caller>,
    revision: Arc<Revision>,
    request: Plain,
    watch: Watch,
    came: Instant,
    inside: Option<Inside>,
    wake: Option<Arc<Wake>>,
    /// It has had to wait.
    waited: bool,
}

/// Serves a plain request.
pub(crate) fn serve(
    activator: Activator,
    caller: Arc<Caller>,
    request: Plain,
) -> impl Future<Output = Option<Answered<Body>>> + Send {
    let begun = Going::begin(activator, caller, request);
    async move {
        let mut going = match begun {
            Ok(going) => going,
            Err(answer) => return Some(Answered::Whole(answer)),
        };
        // What is kept of a body is counted there.
        if going.waited && going.request.body_bytes() > 0 {
            return Box::pin(going.whole()).await;
        }
        if going.waited {
            going.request.shrink();
            return Some(Answered::Held(Box::pin(Held(Some(*going)))));
        }
        let granted = going.told();
        going.answer(granted).await
    }
}

impl Going {
    /// Finds its revision, and asks for a slot; or the answer to one that is
    /// for none.
    fn begin(activator: Activator, caller: Arc<Caller>, request: Plain) -> Result<Box<Going>, Box<Response<Body>>> {
        let came = Instant::now();
        let observer = &activator.shared.config.observer;
        let mut watch = observer.begin_plain(request.method(), request.host_bytes(), caller.tls, clock::at(came));
        let revision = match route::find_plain(&activator, &request) {
            Ok(revision) => revision,
            Err(refusal) => {
                watch.asks_for(request.host_bytes());
                return Err(Box::new(watch.passes_on(chain::refuse_unseen(&activator, *refusal))));
            }
        };
        watch.is_for(|| revision.identity(), &revision.series);
        watch.asks_for(request.host_bytes());
        if let Err(refusal) = activator.shared.callers.may_wake(&revision, caller.ip()) {
            return Err(Box::new(watch.passes_on(chain::refuse(&activator, &revision, refusal))));
        }
        let waiter = Waiter { activator: &activator, revision: &revision, caller: &caller, came };
        let Begun { inside, wake, turn, .. } = chain::begin(waiter, &mut watch);
        let waited = turn.is_to_wait();
        Ok(Box::new(Going { turn, activator, caller, revision, request, watch, came, inside, wake, waited }))
    }

    /// By what it was told.
    fn answer(self: Box<Self>, granted: Result<Permit, Refusal>) -> h1::Answering<Body> {
        match granted {
            Ok(permit) => Box::pin(self.go(permit)),
            Err(refusal) => Box::pin(future::ready(Some(self.refused(refusal)))),
        }
    }

    /// Of one that need not wait.
    fn told(&mut self) -> Result<Permit, Refusal> {
        let Going { turn, activator, caller, revision, came, .. } = self;
        turn.told(Waiter { activator, revision, caller, came: *came })
    }

    fn poll_turn(&mut self, cx: &mut Context<'_>) -> Poll<Result<Permit, Refusal>> {
        let Going { turn, activator, caller, revision, came, .. } = self;
        turn.poll(Waiter { activator, revision, caller, came: *came }, None, cx)
    }

    fn refused(self, refusal: Refusal) -> Answered<Body> {
        let answer = chain::refuse(&self.activator, &self.revision, refusal);
        Answered::Whole(Box::new(self.watch.passes_on(answer)))
    }

    /// The whole way, from where it has asked for a slot.
    async fn whole(self: Box<Self>) -> Option<Answered<Body>> {
        let Going { turn, activator, caller, revision, request, mut watch, came, inside, wake, .. } = *self;
        let waiter = Waiter { activator: &activator, revision: &revision, caller: &caller, came };
        let arrival = Arrival::of_plain(request, &revision);
        let begun = Begun { inside, wake, turn, sent_again: false };
        let answer = chain::go_on(waiter, arrival, begun, &mut watch).await;
        Some(Answered::Whole(Box::new(watch.passes_on(answer))))
    }

    /// It has a slot.
    async fn go(mut self: Box<Self>, permit: Permit) -> Option<Answered<Body>> {
        let now = if self.waited { Instant::now() } else { self.came };
        // Cold starts add timing headers, and a mesh or a pod without a sidecar
        // needs the request rewritten, so these use the general path.
        let short = self.wake.is_none() && !self.revision.is_passed_through();
        let Some(pod) = self.revision.pods.get(permit.pod()).filter(|pod| short && pod.condition.has_sidecar()) else {
            self.turn = Turn::Asked(Asked::Go(permit));
            return Box::pin(self.whole()).await;
        };
        let Going { activator, caller, revision, mut request, mut watch, came, inside, .. } = *self;
        let nonce = pod.condition.is_ours().then(offer::nonce);
        request.to_pod(&pod.host, nonce.as_ref(), inside.is_some());
        let began = if activator.shared.config.charges_wait() { came } else { now };
        let timeouts = chain::limits(&activator, &revision.timeouts());
        let mut limits = request.limits(caller.worker.wheel(), &timeouts, began);
        let repeatable = request.is_retryable();
        watch.at_pod_plain(clock::at(now), request.body_bytes());
        let answer = tokio::select! {
            biased;
            answer = caller.worker.pool().call(pod.address, request, repeatable, now) => Ok(answer),
            reason = limits.passed() => Err(reason),
        };
        let passage = Passage { permit, inside, cold: None };
        let other = match answer {
            Ok(Answer::Plain(source, home)) => {
                let (status, at) = (source.status().as_u16(), source.came_at());
                pod.condition.answered();
                watch.answered_plain(status, clock::at(at));
                limits.answered_at(at);
                return Some(Answered::Relay(Box::new(Relay::new(
                    source,
                    home,
                    limits,
                    watch.meter(status, |_| drop(passage)),
                ))));
            }
            Ok(Answer::Whole(sent, request)) => {
                let offered = Offered { pod: &pod, nonce, whole: true, connected: None };
                let sent = chain::judge(&activator, &revision, offered, *sent, limits);
                Other::Sent(sent, Some((request, repeatable)))
            }
            Ok(Answer::NotSent(request)) => Other::NotSent(request),
            Err(reason) => {
                Other::Sent(chain::lost(&activator, Loss::Ours(strict::timed_out(reason)), Sign::Late), None)
            }
        };
        let waiter = Waiter { activator: &activator, revision: &revision, caller: &caller, came };
        let answer = Box::pin(otherwise(waiter, began, other, passage, &mut watch)).await;
        Some(Answered::Whole(Box::new(watch.passes_on(answer))))
    }
}

/// A request whose turn is later, until that has come. All that there is of it
/// is in one piece: there may be many.
struct Held(Option<Going>);

impl Future for Held {
    type Output = h1::Answering<Body>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<h1::Answering<Body>> {
        let Some(going) = &mut self.0 else { return Poll::Pending };
        let granted = ready!(going.poll_turn(cx));
        self.0.take().map_or(Poll::Pending, |going| Poll::Ready(Box::new(going).answer(granted)))
    }
}

/// What is no plain answer.
enum Other {
    /// The request is there unless a limit has passed, and whether it may be
    /// sent twice.
    Sent(Sent, Option<(Plain, bool)>),
    NotSent(Plain),
}

/// The whole way from there on.
async fn otherwise(
    waiter: Waiter<'_>,
    began: Instant,
    other: Other,
    passage: Passage,
    watch: &mut Watch,
) -> Response<Body> {
    let mut sent_again = false;
    let (travelled, arrival) = match other {
        Other::NotSent(request) => {
            watch.not_at_pod();
            let mut arrival = Arrival::of_plain(request, waiter.revision);
            (chain::travel(waiter, began, &mut arrival, passage, &mut sent_again, watch).await, Some(arrival))
        }
        Other::Sent(sent, request) => {
            let repeatable = request.as_ref().is_some_and(|(_, repeatable)| *repeatable);
            let again = Again { repeatable, sent_again: &mut sent_again };
            let travelled = chain::settle(waiter, sent, passage, again, &mut None, watch).await;
            let back = request.filter(|_| matches!(travelled, Travelled::Back(_)));
            (travelled, back.map(|(request, _)| Arrival::of_plain(request, waiter.revision)))
        }
    };
    match (travelled, arrival) {
        (Travelled::Arrived(answer), _) => answer,
        (Travelled::Back(back), Some(arrival)) => chain::go_on(waiter, arrival, back.begun(sent_again), watch).await,
        // It cannot be: whatever is late is not taken back.
        (Travelled::Back(_), None) => {
            chain::refuse(waiter.activator, waiter.revision, Refusal::new(Reason::TotalTimeout))
        }
    }
}
