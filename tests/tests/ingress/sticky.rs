//! Sticky sessions, through two activators that share nothing.

use crate::support::{File, Ingress, Response, encode, pod};
use std::net::SocketAddr;
use tests::support::wire::h1;
use tests::support::*;

const KINDS: [&str; 3] = ["header: X-Id, sticky: true", "cookie: id, sticky: true", "sticky: true"];

/// An app that issues an id at `/open`, and responds with its name and what it got. It never ends `/stream`.
async fn app(name: &'static str) -> SocketAddr {
    listen(move |stream| async move {
        let mut connection = h1::Conn::over(stream);
        while let Some((head, _)) = connection.request().await {
            let Some(target) = head.start.split(' ').nth(1) else { return };
            let field = |name| head.fields.iter().find(|it| it.0.eq_ignore_ascii_case(name)).map(|it| &it.1);
            let body = serde_json::json!({"app": name, "x-id": field("x-id"), "cookie": field("cookie")}).to_string();
            let issued = if target == "/open" { "x-id: 7\r\nset-cookie: id=7; Path=/\r\n" } else { "" };
            let length = body.len() + usize::from(target == "/stream");
            let response = format!("HTTP/1.1 200 OK\r\n{issued}content-length: {length}\r\n\r\n{body}");
            let _ = connection.send(response.as_bytes()).await;
        }
    })
    .await
}

fn revision(name: &str, kind: &str, settings: &str, pods: &[(SocketAddr, &str)]) -> String {
    let pods = pods.iter().map(|(pod, phase)| format!("{{name: p{}, address: '{pod}', phase: {phase}}}", pod.port()));
    format!("{{name: default/{name}, affinity: {{{kind}}}, pods: [{}], {settings}}}", Vec::from_iter(pods).join(", "))
}

fn service(kind: &str, settings: &str, pods: &[(SocketAddr, &str)]) -> File {
    File { revisions: vec![revision("r", kind, &format!("hosts: [h], {settings}"), pods)], ..File::default() }
}

struct Session {
    app: String,
    id: String,
    cookies: String,
}

impl Session {
    fn of(response: Response) -> Session {
        let cookies = response.header("set-cookie").split('|').map(|line| line.split(';').next().unwrap());
        let cookies = Vec::from_iter(cookies).join("; ");
        Session { app: response.source(), id: response.header("x-id").to_owned(), cookies }
    }

    async fn open(ingress: &Ingress) -> Session {
        Session::of(ingress.send("GET h/open", &[]).await)
    }

    fn headers(&self) -> [(&str, &str); 2] {
        [("x-id", &self.id), ("cookie", &self.cookies)]
    }

    async fn assert_reaches(&self, ingress: &Ingress, request: &str, app: &str) {
        for response in ingress.send_each_way(request, &self.headers()).await {
            assert_eq!(response.source(), app, "{:?}", self.headers());
        }
    }
}

async fn until_new_clients_reach(ingress: &Ingress, app: &str) {
    ingress.until(async || Session::open(ingress).await.app == app).await;
}

#[tokio::test]
async fn a_session_stays_at_its_pod_until_that_is_gone() {
    for kind in KINDS {
        let [a, b] = [pod(app("a").await, 0).await, pod(app("b").await, 0).await];
        let first = Ingress::start(&service(kind, "", &[(a, "ready")]), &[]).await;
        let sessions = first.send_each_way("GET h/open", &[]).await.map(Session::of);
        for phase in ["ready", "terminating"] {
            let file = service(kind, "", &[(a, phase), (b, "ready")]);
            first.apply(&file).await;
            until_new_clients_reach(&first, "b").await;
            let restarted = Ingress::start(&file, &[]).await;
            for (session, ingress) in sessions.iter().flat_map(|session| [(session, &restarted), (session, &first)]) {
                for response in ingress.send_each_way("GET h/", &session.headers()).await {
                    assert_eq!(["app", "x-id", "cookie"].map(|key| response.seen(key)), ["a", "7", "id=7"], "{kind}");
                    assert_eq!(response.header("set-cookie"), "", "{kind}");
                }
            }
        }
        first.apply(&service(kind, "", &[(b, "ready")])).await;
        sessions[0].assert_reaches(&first, "GET h/", "b").await;
    }
}

#[tokio::test]
async fn a_tag_leads_only_to_the_pods_of_the_requested_service() {
    for kind in KINDS {
        let [a, b] = [pod(app("a").await, 0).await, pod(app("b").await, 0).await];
        let mut file = service(kind, "", &[(a, "ready")]);
        file.revisions.push(revision("other", kind, "hosts: [other]", &[(b, "ready")]));
        let ingress = Ingress::start(&file, &[]).await;
        let session = Session::open(&ingress).await;
        session.assert_reaches(&ingress, "GET other/", "b").await;
        let forged =
            Session { id: "zs0000000000000000.".into(), cookies: session.cookies.clone() + "é", app: "".into() };
        forged.assert_reaches(&ingress, "GET h/", "a").await;
    }
}

#[tokio::test]
async fn a_request_waits_for_its_full_pod_while_others_pass() {
    // The sidecar hands the request back if another activator has filled the pod.
    for (phase, filler) in [("ready", 0), ("ready", 1), ("terminating", 0), ("terminating", 1)] {
        let [a, b] = [pod(app("a").await, 1).await, pod(app("b").await, 1).await];
        let limited = |pods: &[_]| service(KINDS[0], "containerConcurrency: 1", pods);
        let alone = limited(&[(a, "ready")]);
        let activators = [Ingress::start(&alone, &[]).await, Ingress::start(&alone, &[]).await];
        let ingress = &activators[0];
        let session = Session::open(ingress).await;
        let mut stream = send(activators[filler].http, &encode("GET h/stream", &session.headers())).await;
        read_until(&mut stream, "}").await;
        ingress.apply(&limited(&[(a, phase), (b, "ready")])).await;
        let others = async {
            ingress.until(async || ingress.metric("kn_revision_request_queued").await == 1.0).await;
            // No new pod could serve the waiting request, so only a stream through this activator is load.
            let load = if filler == 0 { 1.0 } else { 0.0 };
            ingress.until(async || ingress.metric("kn_revision_request_concurrency").await == load).await;
            assert_eq!(Session::open(ingress).await.app, "b");
            drop(stream);
        };
        tokio::join!(session.assert_reaches(ingress, "GET h/", "a"), others);
    }
}

#[tokio::test]
async fn the_wait_limit_bounds_the_wait_for_a_pod() {
    let file = service(KINDS[0], "containerConcurrency: 1", &[(pod(app("a").await, 1).await, "ready")]);
    let session = Session::open(&Ingress::start(&file, &[]).await).await;
    let ingress = Ingress::start(&file, &[("ZEROSCALE_WAIT_LIMIT", "200ms")]).await;
    until_new_clients_reach(&ingress, "a").await;
    let mut stream = send(ingress.http, &encode("GET h/stream", &session.headers())).await;
    read_until(&mut stream, "}").await;
    session.assert_reaches(&ingress, "GET h/", "503 wait_timeout").await;
}

#[tokio::test]
async fn a_split_divides_new_sessions_and_a_backend_without_weight_loses_its_own() {
    for kind in KINDS {
        let mut revisions = Vec::new();
        for name in ["a", "b"] {
            revisions.push(revision(name, kind, "", &[(pod(app(name).await, 0).await, "ready")]));
        }
        let split = |weight: u32| {
            let backends = format!("[{{revision: default/a, weight: {weight}}}, {{revision: default/b, weight: 1}}]");
            let routes = vec![format!("{{name: split, hosts: h, rules: [{{backends: {backends}}}]}}")];
            File { revisions: revisions.clone(), routes, ..File::default() }
        };
        let ingress = Ingress::start(&split(1), &[]).await;
        let sessions = [Session::open(&ingress).await, Session::open(&ingress).await];
        for (session, app) in sessions.iter().zip(["a", "b"]) {
            session.assert_reaches(&ingress, "GET h/", app).await;
        }
        ingress.apply(&split(0)).await;
        sessions[0].assert_reaches(&ingress, "GET h/", "b").await;
    }
}
