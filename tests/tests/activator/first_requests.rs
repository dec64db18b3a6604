//! First requests are reported once: in batches for revisions with pods, immediately for one at zero.

use std::collections::HashMap;
use tests::support::fixtures::{id, snapshot, spec, view};
use tests::support::*;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};

/// With pods; one more has none.
const AWAKE: usize = 500;

#[tokio::test]
async fn first_requests_are_reported_once_in_batches_and_at_zero_immediately() {
    let pod = fixtures::pod("p", TestSidecar::start(App::start().await.address, 0).await.address);
    let awake = (0..AWAKE).map(|number| (id(&format!("awake-{number}")), view(spec(0), [pod.clone()])));
    let mut activator = TestActivator::serving(snapshot(awake.chain([(id("asleep"), view(spec(0), []))]))).await;
    let address = activator.address;

    let began = Instant::now();
    let mut client = TcpStream::connect(address).await.unwrap();
    for number in 0..AWAKE {
        let request = format!("GET / HTTP/1.1\r\nHost: awake-{number}.example\r\n\r\n");
        client.write_all(request.as_bytes()).await.unwrap();
        assert_ok(&mut client).await;
    }
    let _held = send(address, "GET / HTTP/1.1\r\nHost: asleep.example\r\n\r\n").await;

    let (mut counts, mut pokes) = (HashMap::<String, f64>::new(), 0);
    while !counts.contains_key("asleep") {
        let batch = timeout(TIMEOUT, activator.stats.next()).await.expect("it is told").unwrap();
        pokes += usize::from(batch.poke);
        for (revision, stat) in batch.stats {
            *counts.entry(revision.name.to_string()).or_default() += stat.request_count;
        }
    }
    // Whatever was to be told has been told before the one at zero.
    assert_eq!(counts.len(), AWAKE + 1);
    assert!(counts.values().all(|count| *count == 1.0), "{counts:?}");
    // A batch gathers for 20 ms, unless a second's report or the request at zero flushes it.
    let took = began.elapsed();
    let most = took.as_millis() as usize / 20 + took.as_secs() as usize + 3;
    assert!(pokes <= most, "{pokes} messages in {took:?}");
}
