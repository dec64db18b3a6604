//! Generated clients, apps and drains. `ZEROSCALE_TEST_SEED` is the first seed, and `ZEROSCALE_TEST_STEPS` the number
//! of cases for each kind of app.

use super::app::{App, Fate};
use super::client::{Client, GENERAL, Outcome, Request};
use super::ms;
use super::proxy::{KINDS, Kind, Proxy};
use crate::support::number_from;
use fastrand::Rng;
use std::cell::Cell;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;
use tests::support::latency::SlowNetwork;
use tests::support::*;
use tokio::task::{JoinSet, LocalSet};
use tokio::time::{Instant, sleep};

const CLIENTS: usize = 10;
/// How long clients start requests.
const LOAD: Duration = ms(2500);
/// Sends of one request that nobody has processed.
const SENDS_MAX: usize = 5;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Behavior {
    Slow,
    Closes,
    HalfCloses,
    Resets,
    Drops,
    Exits,
}

macro_rules! apps {
    ($($name:ident: $behavior:ident,)*) => {$(
        #[test]
        fn $name() {
            run_cases(Behavior::$behavior);
        }
    )*};
}

apps! {
    a_slow_app: Slow,
    an_app_that_closes: Closes,
    an_app_that_half_closes: HalfCloses,
    an_app_that_resets: Resets,
    an_app_that_drops_requests: Drops,
    an_app_that_exits: Exits,
}

fn run_cases(behavior: Behavior) {
    let first = number_from("ZEROSCALE_TEST_SEED", 0);
    for seed in first..first + number_from("ZEROSCALE_TEST_STEPS", KINDS.len() as u64) {
        LocalSet::new().block_on(&runtime(), run_case(behavior, seed));
    }
}

async fn run_case(behavior: Behavior, seed: u64) {
    let mut rng = Rng::with_seed(seed << 8 | behavior as u64);
    let kind = KINDS[seed as usize % KINDS.len()];
    let Some(network) = SlowNetwork::enter(ms(rng.u64(20..=120))) else { return };
    let app = App::start().await;
    let settle = format!("{}ms", rng.u64(0..500));
    let variables = [("ZEROSCALE_DRAIN_SETTLE", &*settle), ("ZEROSCALE_DRAIN_WAIT", "6s")];
    let draining = Proxy::start(kind, &network, network.far(app.address), &variables).await;
    let replacement = Proxy::start(kind, &network, network.far(app.address), &[]).await;

    let entry = Rc::new(Cell::new(draining.far));
    let mut clients = JoinSet::new();
    for _ in 0..CLIENTS {
        clients.spawn_local(run_client(rng.fork(), behavior, network.round_trip, entry.clone()));
    }
    sleep(ms(rng.u64(700..1700))).await;
    draining.terminate();
    // New connections may follow before the port closes, or only after it.
    sleep(ms(rng.u64(0..500))).await;
    entry.set(replacement.far);

    let exchanges = clients.join_all().await.concat();
    let case = format!("seed {seed}, {behavior:?} behind {kind:?}, {:?} away", network.round_trip);
    // If both of a sidecar's attempts meet an exit, the activator finds the pod dead, and it gets two more.
    let repeated_max = if (kind, behavior) == (Kind::Activator, Behavior::Exits) { 4 } else { 2 };
    for (request, outcome) in &exchanges {
        let record = app.record(request.id());
        let seen = format!("{case}: {request:?}: {outcome:?}, {record:?}");
        let deliveries_max = if ["POST", "PATCH"].contains(&request.method) { 1 } else { repeated_max };
        assert!(record.deliveries <= deliveries_max, "repeated: {seen}");
        assert!(!record.has_responded || *outcome == Outcome::Served, "cut: {seen}");
        assert!(behavior != Behavior::Slow || *outcome == Outcome::Served, "lost: {seen}");
    }
    let served = exchanges.iter().filter(|(_, outcome)| *outcome == Outcome::Served).count();
    println!("{case}: {served} of {} served", exchanges.len());
    assert!(served > 0, "{case}: {exchanges:?}");
    assert_eq!(draining.exit_code().await, 0, "{case}");
}

async fn run_client(
    mut rng: Rng,
    behavior: Behavior,
    round_trip: Duration,
    entry: Rc<Cell<SocketAddr>>,
) -> Vec<(Request, Outcome)> {
    let mut client = if rng.bool() { Client::http1() } else { Client::http2() };
    let pause_max = rng.choice([1, 50, 600]).unwrap();
    let end = Instant::now() + LOAD;
    let mut exchanges = Vec::new();
    while Instant::now() < end {
        let request = request(&mut rng, behavior, round_trip);
        let mut outcome = Outcome::Unprocessed;
        for _ in 0..SENDS_MAX {
            if outcome == Outcome::Unprocessed {
                outcome = client.send(entry.get(), &request).await;
            }
        }
        exchanges.push((request, outcome));
        sleep(ms(rng.u64(0..pause_max))).await;
    }
    exchanges
}

fn request(rng: &mut Rng, behavior: Behavior, round_trip: Duration) -> Request {
    let method = rng.choice(["GET", "DELETE", "PUT", "POST", "POST", "POST", "PATCH"]).unwrap();
    let sizes = if ["GET", "DELETE"].contains(&method) { &[0][..] } else { &[0, 5, 5, 2000, 2000, 60_000, 300_000] };
    let mut request = Request::new(method, *rng.choice(sizes).unwrap());
    request.header = rng.choice(["", "", GENERAL]).unwrap();
    // Up to one round trip, the next request on that connection crosses the close.
    let delay = round_trip.mul_f64(1.5 * rng.f64());
    request.script.fate = match behavior {
        Behavior::Closes if rng.bool() => Fate::Close(delay),
        Behavior::HalfCloses if rng.bool() => Fate::HalfClose(delay),
        Behavior::Resets if rng.bool() => Fate::Reset(delay),
        Behavior::Drops if rng.u8(..5) == 0 => Fate::Drop,
        Behavior::Exits if rng.u8(..20) == 0 => Fate::Exit,
        _ => Fate::Keep,
    };
    // An app's own reset may discard the end of a long response, which would then not be complete.
    if request.script.fate == Fate::Keep && (behavior == Behavior::Slow || rng.u8(..4) == 0) {
        request.script.work = ms(rng.u64(0..700));
        request.script.response_bytes = rng.choice([2, 30_000, 200_000]).unwrap();
    }
    request
}
