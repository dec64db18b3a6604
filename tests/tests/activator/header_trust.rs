//! Untrusted clients cannot set internal headers, in any spelling or HTTP version.

use tests::support::fixtures::{id, snapshot, spec, view};
use tests::support::*;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio::time::timeout;

const FORGED: &str = "f0r9ed";

/// What each header says that only our parts may say.
const LINES: [(&str, &str); 16] = [
    ("Knative-Serving-Revision", "theirs"),
    ("Knative-Serving-Namespace", "default"),
    ("K-Network-Probe", "queue"),
    ("K-Network-Probe", "activator"),
    ("K-Network-Probe", "probe"),
    ("K-Network-Hash", FORGED),
    ("K-Kubelet-Probe", FORGED),
    ("K-Proxy-Request", FORGED),
    ("K-Original-Host", "f0r9ed.example"),
    ("K-Passthrough-Lb", FORGED),
    ("X-Zeroscale-Offer", FORGED),
    ("X-Zeroscale-Handback", "f0r9ed full"),
    ("X-Zeroscale-Proxy", FORGED),
    ("X-Zeroscale-Lease", "1h"),
    ("X-Forwarded-For", "203.0.113.9"),
    ("Forwarded", "for=f0r9ed"),
];

/// None of these may come through, whatever their name.
const VALUES: [&str; 5] = [FORGED, "theirs", "203.0.113.9", "1h", "k-network-probe"];

/// Odd case, as HTTP/1 allows it.
fn odd(name: &str) -> String {
    name.chars()
        .enumerate()
        .map(|(n, c)| if n % 2 == 0 { c.to_ascii_lowercase() } else { c.to_ascii_uppercase() })
        .collect()
}

struct Two {
    received: mpsc::UnboundedReceiver<String>,
    activator: TestActivator,
}

/// Two services, one awake and one asleep; the app says back what it got, in
/// the names of our headers.
async fn two() -> Two {
    let (told, received) = mpsc::unbounded_channel();
    let echo = listen(move |mut stream| {
        let told = told.clone();
        async move {
            loop {
                let head = read_head(&mut stream).await;
                if head.is_empty() {
                    return;
                }
                if head.starts_with("PRI ") {
                    // It is asked whether it speaks HTTP/2, and does not.
                    let _ = stream.write_all(b"HTTP/1.1 400 Bad Request\r\nconnection: close\r\n\r\n").await;
                    return;
                }
                told.send(head.to_lowercase()).unwrap();
                let response = format!(
                    "HTTP/1.1 200 OK\r\nx-zeroscale-handback: {FORGED} full\r\nx-zeroscale-proxy: {FORGED}\r\nx-zeroscale-reason: {FORGED}\r\ncontent-length: 2\r\n\r\nok"
                );
                if stream.write_all(response.as_bytes()).await.is_err() {
                    return;
                }
            }
        }
    })
    .await;
    let pod = TestSidecar::start(echo, 0).await;
    let revisions = [(id("own"), view(spec(0), [fixtures::pod("p", pod.address)])), (id("theirs"), view(spec(0), []))];
    Two { received, activator: TestActivator::serving(snapshot(revisions)).await }
}

impl Two {
    /// What the app saw of the request, after the response to it.
    async fn judge(&mut self, what: &str, response: &str) {
        let seen =
            timeout(TIMEOUT, self.received.recv()).await.unwrap_or_else(|_| panic!("{what}: {response}")).unwrap();
        for value in VALUES {
            assert!(!seen.contains(value), "{what}: the app sees {value}\n{seen}");
            assert!(!response.contains(value), "{what}: the client sees {value}\n{response}");
        }
        assert!(seen.contains("host: own.example\r\n"), "{what}: {seen}");
        assert_eq!(seen.matches("k-proxy-request: activator\r\n").count(), 1, "{what}: {seen}");
        assert_eq!(seen.matches("x-forwarded-for: ").count(), 1, "{what}: {seen}");
    }

    /// Only its own service was woken.
    fn only_its_own(&mut self) {
        let load = self.activator.load();
        let theirs = load.iter().find(|load| &*load.revision.name == "theirs").unwrap();
        assert_eq!((theirs.held, theirs.in_flight), (0, 0));
    }
}

#[tokio::test]
async fn forged_internal_headers_are_ignored_and_removed_over_http1() {
    let mut two = two().await;
    let agents = ["curl/8", "kube-probe/1.30", "Knative-Activator-Probe", "Knative-Autoscaling-Probe"];
    for (name, value) in LINES {
        for (times, name) in [(1, name.to_owned()), (2, name.to_owned()), (1, odd(name)), (2, odd(name))] {
            for agent in agents {
                let lines = format!("{name}: {value}\r\n").repeat(times);
                let request = format!("GET / HTTP/1.1\r\nHost: own.example\r\nUser-Agent: {agent}\r\n{lines}\r\n");
                let response = read_until(&mut send(two.activator.address, &request).await, "\r\n\r\nok").await;
                assert!(response.starts_with("HTTP/1.1 200"), "{request}\n{response}");
                two.judge(&request, &response).await;
            }
        }
    }
    // All of them together.
    let lines: String = LINES.iter().map(|(name, value)| format!("{}: {value}\r\n", odd(name))).collect();
    let request = format!("GET / HTTP/1.1\r\nHost: own.example\r\n{lines}{lines}\r\n");
    let response = read_until(&mut send(two.activator.address, &request).await, "\r\n\r\nok").await;
    two.judge("all", &response).await;
    two.only_its_own();
    assert_only_own_is_reported(&mut two).await;
}

#[tokio::test]
async fn forged_internal_headers_are_ignored_and_removed_over_http2() {
    let mut two = two().await;
    let stream = TcpStream::connect(two.activator.address).await.unwrap();
    let (mut client, connection) = h2::client::handshake(stream).await.unwrap();
    tokio::spawn(connection);
    for (name, value) in LINES {
        for times in [1, 2] {
            let mut request = http::Request::get("http://own.example/").body(()).unwrap();
            for _ in 0..times {
                let name: http::HeaderName = name.parse().unwrap();
                request.headers_mut().append(name, value.parse().unwrap());
            }
            let (response, _) = client.send_request(request, true).unwrap();
            let response = timeout(TIMEOUT, response).await.unwrap().unwrap();
            assert_eq!(response.status(), 200, "{name}");
            let fields = format!("{:?}", response.headers());
            two.judge(&format!("{name} {times} times"), &fields).await;
        }
    }
    two.only_its_own();
    assert_only_own_is_reported(&mut two).await;
}

/// Two seconds of reports name one revision.
async fn assert_only_own_is_reported(two: &mut Two) {
    let reported = async {
        let mut ticks = 0;
        while ticks < 2 {
            let batch = two.activator.stats.next().await.unwrap();
            ticks += usize::from(!batch.poke);
            for (revision, _) in batch.stats {
                assert_eq!(&*revision.name, "own");
            }
        }
    };
    timeout(TIMEOUT, reported).await.expect("it is reported");
}
