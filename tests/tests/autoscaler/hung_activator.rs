//! A frozen activator's last report keeps counting, and does not delay other decisions.

use crate::support::push_stats;
use model::stat::Stat;
use proto::stats::{WireStatMessage, WireStatMessages};
use rustix::process::Signal;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tests::support::*;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep};

/// The shortest window, of zeros alone.
const WINDOW: Duration = Duration::from_secs(6);

/// The one whose requests are answered.
const QUICK: &str = "quick";

/// `alone` has requests at one activator only. The target is such that no load
/// lies at the edge of one pod more, where noise would be waited for.
fn text(pods: SocketAddr, shared: u32) -> String {
    let revision = |(name, count): (&str, u32)| {
        let pod = |n: u32| format!("\n  - {{name: {name}-{n}, address: '{pods}'}}");
        format!(
            "\n- name: default/{name}\n  hosts: [{name}.example]\n  scale: {{target: 1.2, \
             targetUtilizationPercentage: 100, window: 6s, grace: 0s, max: 20}}\n  pods:{}",
            (1..=count).map(pod).collect::<String>()
        )
    };
    let all = [("alone", 1), ("shared", shared), (QUICK, 1)].map(revision);
    format!("revisions:{}\n...\n", all.concat())
}

/// What a platform does: pods come and go as they are ordered. Were there only
/// ever one, a load for three would be a panic without an end.
async fn carry_out(files: Arc<PlatformFiles>, pods: SocketAddr) {
    let mut there = 1;
    loop {
        let wanted = files.wanted("shared").unwrap_or(there).max(1);
        if wanted != there {
            there = wanted;
            write_atomically(&files.snapshots, &text(pods, there));
        }
        sleep(Duration::from_millis(20)).await;
    }
}

struct Orders(Arc<PlatformFiles>, SocketAddr);

impl Orders {
    fn wanted(&self, name: &str) -> Option<u32> {
        self.0.wanted(name)
    }

    /// Waits until it is as it should be.
    async fn come(&self, name: &str, is_right: impl Fn(u32) -> bool) -> Duration {
        let began = Instant::now();
        if let Err(error) = poll(TIMEOUT, async || self.wanted(name), |wanted| wanted.is_some_and(&is_right)).await {
            panic!("{name}: {error}: {}", get(self.1, "/status", "").await);
        }
        began.elapsed()
    }
}

/// Requests that last until they are dropped.
async fn requests(door: SocketAddr, revision: &str, count: usize) -> Vec<TcpStream> {
    let mut open = Vec::new();
    for _ in 0..count {
        open.push(send(door, &format!("GET / HTTP/1.1\r\nhost: {revision}.example\r\n\r\n")).await);
    }
    open
}

/// What sidecars say whose requests all came through an activator.
async fn push_zeros(stats: SocketAddr) {
    let message = |name: &str| {
        let stat = Stat { average_proxied_concurrency: 1.0, ..fixtures::stat(&format!("{name}-1"), 1.0, 0.0) };
        WireStatMessage {
            namespace: b"default".to_vec(),
            name: name.as_bytes().to_vec(),
            stat: Some(proto::stats::Stat::of(&stat, Duration::from_secs(1))),
        }
    };
    let message = proto::encode(&WireStatMessages { messages: vec![message("alone"), message("shared")] });
    loop {
        push_stats(stats, &message).await.unwrap();
        sleep(Duration::from_millis(500)).await;
    }
}

async fn activator(name: &str, files: &PlatformFiles, stats: SocketAddr) -> (ActivatorProcess, SocketAddr) {
    let activator = ActivatorProcess::reporting(files, name, stats).await;
    let door = activator.http;
    assert_ok(&mut send(door, &format!("GET / HTTP/1.1\r\nhost: {QUICK}.example\r\n\r\n")).await).await;
    (activator, door)
}

#[tokio::test]
async fn a_frozen_activators_requests_keep_counting_and_delay_no_decision() {
    let inside = Arc::new(AtomicUsize::new(0));
    let counted = inside.clone();
    // Answers nobody, until they leave.
    let pods = listen(move |mut stream| {
        let inside = counted.clone();
        async move {
            let head = read_head(&mut stream).await;
            if head.contains("k-network-probe: queue") {
                let _ = stream.write_all(PROBE_PASSED).await;
            } else if head.contains(QUICK) {
                let _ = stream.write_all(OK).await;
            } else if !head.is_empty() {
                inside.fetch_add(1, Ordering::SeqCst);
                read_head(&mut stream).await;
                inside.fetch_sub(1, Ordering::SeqCst);
            }
        }
    })
    .await;
    let files = Arc::new(PlatformFiles::default());
    write_atomically(&files.snapshots, &text(pods, 1));
    let autoscaler = AutoscalerProcess::start(&files, &[], &[]);
    let stats = autoscaler.port("stats");
    let admin = autoscaler.port("admin");
    let (_first, at_first) = activator("activator-1", &files, stats).await;
    let (_second, at_second) = activator("activator-2", &files, stats).await;
    let (third, at_third) = activator("activator-3", &files, stats).await;
    let pushing = tokio::spawn(push_zeros(stats));
    let platform = tokio::spawn(carry_out(files.clone(), pods));
    let orders = Orders(files, admin);

    let alone = requests(at_third, "alone", 1).await;
    let at_hung = requests(at_third, "shared", 2).await;
    let steady = requests(at_second, "shared", 1).await;
    orders.come("shared", |wanted| wanted >= 3).await;
    orders.come("alone", |wanted| wanted == 1).await;
    until("the pods have all four", || inside.load(Ordering::SeqCst) == 4).await;

    third.signal(Signal::STOP);
    let stopped = Instant::now();
    let rise = requests(at_first, "shared", 5).await;
    let rose = orders.come("shared", |wanted| wanted >= 7).await;
    drop(rise);
    // The three that are left, and what panic keeps for a window.
    let fell = orders.come("shared", |wanted| wanted == 3).await;
    drop(steady);
    let idle = orders.come("shared", |wanted| wanted == 2).await;
    println!("rose in {rose:?}, fell in {fell:?}, idle but for the hung one in {idle:?}");
    // Longer than a window of zeros: nothing goes whose requests sit there.
    while stopped.elapsed() < 5 * WINDOW {
        assert_eq!(orders.wanted("alone"), Some(1), "after {:?}", stopped.elapsed());
        assert!(orders.wanted("shared").is_some_and(|wanted| wanted >= 2), "after {:?}", stopped.elapsed());
        sleep(Duration::from_millis(100)).await;
    }
    // What it said last is not good for ever, and that is too long for a test
    // (see `policy::load::reporters`). It goes on, and all is as it says again.
    third.signal(Signal::CONT);
    let open = requests(at_third, "shared", 2).await;
    orders.come("shared", |wanted| wanted == 4).await;
    assert_eq!(orders.wanted("alone"), Some(1));
    drop((alone, at_hung, open));
    for name in ["alone", "shared"] {
        orders.come(name, |wanted| wanted == 0).await;
    }
    pushing.abort();
    platform.abort();
}
