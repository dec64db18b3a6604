//! Generated bad manners beside well-behaved clients, which must get what they get directly from the app.
//!
//! A case has every manner, in an order and of a size that its seed draws. `ZEROSCALE_TEST_SEED` is the first seed, and
//! `ZEROSCALE_TEST_STEPS` the number of cases for each way.

mod bystander;
mod manners;

use crate::setup::{Setup, Way};
use crate::support::number_from;
use bystander::Bystander;
use fastrand::Rng;
use http::Version;
use manners::{MANNERS, Troublemaker};
use tests::support::wire::channel::Channel;
use tests::support::*;
use tokio::time::timeout;

/// The app's protocol setting. The seeds take them in turn.
const PROTOCOLS: [&str; 3] = ["auto", "h2c", "http1"];

macro_rules! ways {
    ($($name:ident: $way:ident,)*) => {$(
        mod $name {
            use super::*;

            #[test]
            fn short() {
                run_cases(Way::$way, 0, PROTOCOLS.len() as u64);
            }

            #[test]
            #[ignore = "floods a core for minutes"]
            fn long() {
                run_cases(Way::$way, 100, 30);
            }
        }
    )*};
}

ways! {
    at_the_sidecar: Sidecar,
    at_the_pair: Pair,
    at_the_ingress: Ingress,
    at_run: Run,
}

fn run_cases(way: Way, first_seed: u64, count: u64) {
    let first = number_from("ZEROSCALE_TEST_SEED", first_seed);
    for seed in first..first + number_from("ZEROSCALE_TEST_STEPS", count) {
        runtime().block_on(run_case(way, seed));
    }
}

async fn run_case(way: Way, seed: u64) {
    let mut rng = Rng::with_seed(seed << 8 | way as u64);
    let protocol = PROTOCOLS[seed as usize % PROTOCOLS.len()];
    println!("seed {seed}: {way:?}, with the app's protocol {protocol}");
    let setup = Setup::start(way, protocol).await;
    // gRPC needs HTTP/2 at the app.
    let rpc = if setup.reaches_app_by_http2 { "application/grpc" } else { "application/connect+proto" };
    let channel = |version| Channel::new(setup.address, version);
    // As behind a load balancer, one bystander shares the troublemaker's connection.
    let shared = channel(Version::HTTP_2);
    let mut bystanders = Vec::new();
    for own in [shared.clone(), channel(Version::HTTP_2), channel(Version::HTTP_11)] {
        let direct = Channel::new(setup.app, own.version);
        bystanders.push(Bystander::start(own, &direct, rpc, &mut rng).await);
    }
    let mut troublemaker = Troublemaker::new(&setup, shared, rpc, rng.fork());
    let mut manners = MANNERS;
    rng.shuffle(&mut manners);
    for manner in manners {
        let beside = timeout(TIMEOUT, async { tokio::join!(troublemaker.show(manner), check(&mut bystanders)) });
        beside.await.unwrap_or_else(|_| panic!("a request stalls during {manner:?}"));
        timeout(TIMEOUT, check(&mut bystanders)).await.unwrap_or_else(|_| panic!("a request stalls after {manner:?}"));
    }
    timeout(TIMEOUT, troublemaker.finish()).await.expect("the stalled requests end");
    timeout(TIMEOUT, check(&mut bystanders)).await.expect("the last requests end");
    drop(bystanders);
    poll(TIMEOUT, async || setup.open_at_app().await, |open| *open == 0).await.expect("all requests leave the app");
}

async fn check(bystanders: &mut [Bystander]) {
    futures::future::join_all(bystanders.iter_mut().map(Bystander::check)).await;
}
