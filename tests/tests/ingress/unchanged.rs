//! Generated messages arrive through each proxy as they do directly, apart from the headers that the manual lists.

use crate::support::*;
use fastrand::Rng;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use tests::support::wire::h1;
use tests::support::*;

const MANUAL: &str = include_str!("../../../docs/reference/protocols.md");
const NAMES: [&str; 9] = [
    "accept",
    "authorization",
    "content-type",
    "cookie",
    "etag",
    "set-cookie",
    "user-agent",
    "x-amz-meta-sha256",
    "x_1",
];
const VALUES: [&str; 5] = ["", "1", "a=b; c=\"d\"", "W/\"x\",  y", "x-a: b"];
const SEGMENTS: [&str; 10] = ["a", "", ".", "..", "first%2Elast", ".%2Fb", ".%5Cc", "%7e", "..;", "100%"];
const STATUSES: [&str; 6] = ["200 OK", "200 ok", "200 ", "400 This version  exists", "404 NOT FOUND", "299 Fine"];

/// The first line, the headers that the manual does not list, and the body.
type Message = (String, Vec<(String, String)>, Vec<u8>);

fn is_listed(name: &str) -> bool {
    let section = MANUAL.split("\n## ").find(|section| section.starts_with("What the proxies change")).unwrap();
    let table = section.lines().filter(|line| line.starts_with('|')).collect::<String>().to_lowercase();
    let name = name.to_lowercase();
    let mut listed = table.split('`').skip(1).step_by(2);
    listed.any(|listed| listed.strip_suffix('*').map_or(listed == name, |prefix| name.starts_with(prefix)))
}

fn message(start: String, mut fields: Vec<(String, String)>, body: Vec<u8>) -> Message {
    fields.retain(|(name, _)| !is_listed(name));
    // The sort is stable, so it keeps the order of one name's values.
    fields.sort_by_key(|(name, _)| name.to_lowercase());
    (start, fields, body)
}

/// The headers and the body. A third of the messages have a hop-by-hop header.
fn rest(random: &mut Rng) -> String {
    let mut text = if random.u8(..3) == 0 { "x.general: 1\r\n".to_owned() } else { String::new() };
    for _ in 0..random.usize(..8) {
        let name = random.choice(NAMES).unwrap();
        text.extend(name.chars().map(|letter| if random.u8(..4) == 0 { letter.to_ascii_uppercase() } else { letter }));
        text += &format!(": {}\r\n", random.choice(VALUES).unwrap());
    }
    let length = random.choice([0, 1, 700, 70_000]).unwrap();
    let body: String = (0..length).map(|_| random.alphanumeric()).collect();
    if length > 0 && random.u8(..4) == 0 {
        return format!("{text}transfer-encoding: chunked\r\n\r\n{length:x}\r\n{body}\r\n0\r\n\r\n");
    }
    format!("{text}content-length: {length}\r\n\r\n{body}")
}

/// Stores each request, and generates the response from the seed in its query.
async fn app(last: Arc<Mutex<Option<Message>>>) -> SocketAddr {
    listen(move |stream| {
        let last = last.clone();
        async move {
            let mut connection = h1::Conn::over(stream);
            while let Some((head, body)) = connection.request().await {
                let seed: u64 = head.start.split(['?', ' ']).nth(2).unwrap().parse().unwrap();
                let random = &mut Rng::with_seed(!seed);
                *last.lock().unwrap() = Some(message(head.start, head.fields, body));
                let response = format!("HTTP/1.1 {}\r\n{}", random.choice(STATUSES).unwrap(), rest(random));
                connection.send(response.as_bytes()).await.unwrap();
            }
        }
    })
    .await
}

#[tokio::test]
async fn requests_and_responses_differ_only_in_the_listed_headers() {
    let last = Arc::new(Mutex::new(None));
    let app = app(last.clone()).await;
    let sidecar = pod(app, 0).await;
    let activator = TestActivator::start(0).await;
    activator.ready(&[("pod", sidecar)]).await;
    let routes = [ALL_TO_A, "{name: r, hosts: r, rules: [{backends: [{revision: default/r}]}]}"];
    let file = File {
        revisions: vec![revision("r", "", &[sidecar])],
        upstreams: vec![upstream("a", &[app])],
        routes: routes.map(str::to_owned).into(),
        ..File::default()
    };
    let ingress = Ingress::start(&file, &[]).await;
    let first: u64 = std::env::var("ZEROSCALE_TEST_SEED").map_or(0, |seed| seed.parse().unwrap());
    for seed in first..first + 150 {
        let random = &mut Rng::with_seed(seed);
        let method = random.choice(["GET", "POST", "PUT", "DELETE", "PROPFIND"]).unwrap();
        let path = [(); 3].map(|()| random.choice(SEGMENTS).unwrap()).join("/");
        let rest = rest(random);
        let exchange = async |entry, host| {
            let request = format!("{method} /{path}?{seed} HTTP/1.1\r\nhost: {host}\r\n{rest}");
            let h1::Response { head, body, .. } = h1::fetch(entry, request.as_bytes()).await.unwrap();
            (last.lock().unwrap().take().expect(&head.start), message(head.start, head.fields, body))
        };
        let direct = exchange(app, "a").await;
        for (entry, host) in [(sidecar, "a"), (activator.address, "a"), (ingress.http, "a"), (ingress.http, "r")] {
            assert_eq!(exchange(entry, host).await, direct, "seed {seed}, through {entry} to {host}");
        }
    }
}

#[tokio::test]
async fn a_path_is_normalized_wherever_something_reads_it() {
    for (rules, settings, expected) in [
        ("{TO_R}", "", "/a/../%62"),
        ("{TO_R, guards: {maxConnections: 9}}", "", "/a/../%62"),
        ("{TO_R}, {matches: [{pathPrefix: /admin}], backends: [{upstream: a}]}", "", "/b"),
        ("{TO_R, guards: {responses: [{pathPrefix: /admin, status: 403}]}}", "", "/b"),
        ("{TO_R}", "staticResponses: [{path: /admin}]", "/b"),
    ] {
        let rules = rules.replace("TO_R", "backends: [{revision: default/r}]");
        let mut file = File::with(&[&format!("{{name: r, rules: [{rules}]}}")]).await;
        file.revisions = vec![revision("r", settings, &[pod(echo("r").await, 0).await])];
        let ingress = Ingress::start(&file, &[]).await;
        assert_eq!(ingress.send("GET x/a/../%62", &[]).await.seen("target"), expected, "{rules} {settings}");
    }
}

#[tokio::test]
async fn a_request_that_waits_for_a_pod_keeps_its_spelling() {
    let app = listen(|stream| async move {
        let mut connection = h1::Conn::over(stream);
        while let Some((head, _)) = connection.request().await {
            let names: String = head.fields.iter().map(|(name, _)| format!("{name} ")).collect();
            let response = format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{names}", names.len());
            let _ = connection.send(response.as_bytes()).await;
        }
    });
    let pods = [pod(app.await, 0).await];
    let file = |pods| File { revisions: vec![revision("r", "hosts: [h]", pods)], ..File::default() };
    for rest in ["\r\n", "te: trailers\r\n\r\n", "content-length: 1\r\n\r\nx"] {
        let ingress = Ingress::start(&file(&[]), &[]).await;
        let request = format!("PUT / HTTP/1.1\r\nhost: h\r\nSOAPAction: a=b:c\r\nx-EMPTY:\r\n{rest}");
        let wake = async {
            ingress.until(async || ingress.metric("kn_revision_request_queued").await == 1.0).await;
            ingress.apply(&file(&pods)).await;
        };
        let (response, ()) = tokio::join!(h1::fetch(ingress.http, request.as_bytes()), wake);
        let names = String::from_utf8(response.unwrap().body).unwrap();
        assert!(names.contains("SOAPAction ") && names.contains("x-EMPTY "), "{rest:?}: {names}");
    }
}
