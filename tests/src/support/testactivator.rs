//! The program `testactivator`: a [`TestActivator`] whose platform is standard input.
//!
//! | Input line | Effect | Output line |
//! | --- | --- | --- |
//! | `pods ADDR...` | these pods are ready, and no others | `applied` |
//! | `load` | none | `HELD IN_FLIGHT` |
//!
//! Its first output line is its address. SIGTERM starts a drain, whose second stage comes after
//! `--shutdown-timeout`. It also exits at the end of its input, so that it outlives no test.
//!
//! Options: `--limit N` (0), `--held-max N`, `--wait-limit MS`, `--shutdown-timeout MS` (an hour), and
//! `--wake ADDR --after MS`, which makes that pod ready that long after the first poke.

use super::arguments::{Arguments, Failure};
use super::{NEVER, TestActivator};
use runtime::net::fds;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;
use tokio::time::sleep;

/// Runs the program.
pub async fn run(arguments: impl Iterator<Item = String>) -> Result<(), Failure> {
    let mut arguments = Arguments::parse(arguments);
    let (limit, held_max) = (arguments.take("limit")?.unwrap_or(0), arguments.take("held-max")?);
    let wait_limit = arguments.take("wait-limit")?.map(Duration::from_millis);
    let shutdown_timeout = arguments.take("shutdown-timeout")?.map_or(NEVER, Duration::from_millis);
    let mut wake: Option<SocketAddr> = arguments.take("wake")?;
    let wake_after = Duration::from_millis(arguments.take("after")?.unwrap_or(0));
    arguments.finish()?;

    let (_, fds) = fds::raise().expect("the limit on descriptors");
    let mut term = signal(SignalKind::terminate()).expect("a signal handler");
    let mut activator = TestActivator::empty(fds, |config| {
        (config.drain_wait, config.tunnel_timeout) = (Some(shutdown_timeout), shutdown_timeout);
        config.wait_max = wait_limit.unwrap_or(config.wait_max);
        if let Some(max) = held_max {
            (config.held_max, config.held_per_revision_max) = (max, max);
        }
    })
    .await;
    activator.spec.container_concurrency = limit;
    activator.ready(&[]).await;
    println!("{}", activator.address);

    let (sender, mut input) = mpsc::unbounded_channel();
    std::thread::spawn(move || std::io::stdin().lines().map_while(Result::ok).try_for_each(|line| sender.send(line)));
    loop {
        tokio::select! {
            line = input.recv() => match line {
                Some(line) => execute(&activator, &line).await,
                None => return Ok(()),
            },
            batch = activator.stats.next() => {
                if let Some(pod) = wake.take_if(|_| batch.is_some_and(|batch| batch.poke)) {
                    sleep(wake_after).await;
                    activator.ready(&[("woken", pod)]).await;
                }
            }
            _ = term.recv() => break,
        }
    }
    activator.shutdown.drain();
    activator.ended.await.expect("the activator does not panic");
    Ok(())
}

async fn execute(activator: &TestActivator, line: &str) {
    let Some(pods) = line.strip_prefix("pods") else {
        return println!("{} {}", activator.held(), activator.in_flight());
    };
    let pods: Vec<_> = pods.split_whitespace().map(|pod| (pod, pod.parse().expect("an address"))).collect();
    activator.ready(&pods).await;
    println!("applied");
}
