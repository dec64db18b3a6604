//! Two candidates with the controller's timings, against an API server in memory and in paused time.

use super::*;
use http::{Method, Request, Response};
use kube::Client;
use kube::client::Body;
use kube_api::client::transport::{CALL_DEADLINE, within};
use kube_checks::election::Election;
use parking_lot::Mutex;
use serde_json::{Value, json};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::time::sleep;

/// Stores one Lease. Each call takes 10 ms, so that the candidates' calls interleave.
#[derive(Clone)]
struct Server {
    lease: Arc<Mutex<Value>>,
    began: Instant,
    /// A write waits this long before it is stored, as for an admission webhook.
    admission: Duration,
    /// The response to a write takes this long.
    response: Duration,
    /// When a candidate began or stopped to lead.
    log: Arc<Mutex<Vec<String>>>,
}

impl Server {
    fn new(lease: Value) -> Server {
        Server {
            lease: Arc::new(Mutex::new(lease)),
            began: Instant::now(),
            admission: Duration::ZERO,
            response: Duration::ZERO,
            log: Arc::default(),
        }
    }

    fn respond(&self, method: &Method, mut body: Value) -> (u16, Value) {
        let mut lease = self.lease.lock();
        let version = &lease["metadata"]["resourceVersion"];
        if method == Method::GET {
            return (if lease.is_null() { 404 } else { 200 }, lease.clone());
        } else if *version != body["metadata"]["resourceVersion"] {
            return (409, Value::Null);
        }
        body["metadata"]["resourceVersion"] = json!(format!("{}1", version.as_str().unwrap_or_default()));
        *lease = body.clone();
        (200, body)
    }

    async fn respond_slowly(&self, method: &Method, body: Value) -> (u16, Value) {
        if method == Method::GET {
            return self.respond(method, body);
        }
        sleep(self.admission).await;
        let response = self.respond(method, body);
        sleep(self.response).await;
        response
    }

    /// During the seconds of `outage` its calls fail with `status`, or hang without one.
    fn candidate(&self, identity: &str, outage: Range<u64>, status: Option<u16>) -> Candidate {
        let server = self.clone();
        let service = tower::service_fn(move |request: Request<Body>| {
            let server = server.clone();
            let is_down = outage.contains(&server.began.elapsed().as_secs());
            async move {
                sleep(Duration::from_millis(10)).await;
                let (head, body) = request.into_parts();
                let body = serde_json::from_slice(&body.collect_bytes().await?).unwrap_or_default();
                let (code, mut body) = match (is_down, status) {
                    (false, _) => server.respond_slowly(&head.method, body).await,
                    (true, Some(code)) => (code, Value::Null),
                    (true, None) => within(CALL_DEADLINE, std::future::pending()).await?,
                };
                if code != 200 {
                    body =
                        json!({"status": "Failure", "code": code, "reason": if code == 404 { "NotFound" } else { "" }});
                }
                kube::Result::<_>::Ok(
                    Response::builder().status(code).body(Body::from(body.to_string().into_bytes())).unwrap(),
                )
            }
        });
        let api = Api::default_namespaced(Client::new(service, "system"));
        Candidate { api, identity: identity.to_owned(), config: Election::default().0, vacant: None }
    }

    async fn compete(&self, candidate: &Candidate, seconds: u64) {
        let was_leading = AtomicBool::new(false);
        let report = |holder: Option<&str>| {
            let leads = holder == Some(candidate.identity.as_str());
            if was_leading.swap(leads, Ordering::Relaxed) != leads {
                let change = if leads { "leads" } else { "stops" };
                let at = self.began.elapsed().as_secs();
                self.log.lock().push(format!("{} {change} at {at}", candidate.identity));
            }
        };
        timeout(Duration::from_secs(seconds), candidate.compete("lease", &Notify::new(), report)).await.unwrap_err();
    }
}

#[tokio::test(start_paused = true)]
async fn a_leader_steps_down_at_the_renew_deadline_and_before_another_takes_over() {
    // The last renewal before each outage begins at 2 s, and the other candidate sees it at 3 s.
    for (outage, status, expected) in [
        (0..0, None, "a leads at 0"),
        (4..5, Some(429), "a leads at 0"),
        (3..11, Some(500), "a leads at 0"),
        (3..14, Some(429), "a leads at 0, a stops at 12, a leads at 14"),
        (3..99, Some(429), "a leads at 0, a stops at 12, b leads at 18"),
        (3..99, None, "a leads at 0, a stops at 12, b leads at 18"),
    ] {
        let server = Server::new(Value::Null);
        let a = server.candidate("a", outage.clone(), status);
        let b = server.candidate("b", 0..1, Some(500));
        tokio::join!(server.compete(&a, 60), server.compete(&b, 60));
        assert_eq!(server.log.lock().join(", "), expected, "{outage:?} {status:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn slow_writes_leave_one_leader_which_pauses_only_if_they_outlast_the_renew_deadline() {
    for seconds in 1..CALL_DEADLINE.as_secs() {
        let server = Server { admission: Duration::from_secs(seconds), ..Server::new(Value::Null) };
        let a = server.candidate("a", 0..0, None);
        let b = server.candidate("b", 0..1, Some(500));
        tokio::join!(server.compete(&a, 300), server.compete(&b, 300));
        let log = server.log.lock();
        assert_eq!(log[0], format!("a leads at {seconds}"));
        assert!(log.iter().all(|change| change.starts_with("a ")), "{seconds} s: {log:?}");
        let terms = log.iter().filter(|change| change.contains("leads")).count() as u64;
        assert_eq!(terms, if seconds < 10 { 1 } else { 299 / seconds }, "{seconds} s: {log:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_response_that_comes_after_another_has_taken_over_makes_no_leader() {
    let server = Server::new(Value::Null);
    let a = Server { response: Duration::from_secs(30), ..server.clone() }.candidate("a", 0..0, None);
    let b = server.candidate("b", 0..1, Some(500));
    tokio::join!(server.compete(&a, 60), server.compete(&b, 60));
    assert_eq!(*server.log.lock(), ["b leads at 16"]);
}

#[tokio::test(start_paused = true)]
async fn one_of_two_candidates_gets_a_lease_once_it_is_free_or_expired() {
    let lease = |spec| json!({"metadata": {"name": "lease", "resourceVersion": "1"}, "spec": spec});
    for (lease, at) in [
        (Value::Null, "at 0"),
        (lease(json!({"leaseTransitions": 3})), "at 0"),
        (lease(json!({"holderIdentity": "", "leaseDurationSeconds": 1})), "at 0"),
        (lease(json!({"holderIdentity": "old", "leaseDurationSeconds": 6})), "at 6"),
    ] {
        let server = Server::new(lease);
        let [a, b] = ["a", "b"].map(|identity| server.candidate(identity, 0..0, None));
        tokio::join!(server.compete(&a, 20), server.compete(&b, 20));
        let log = server.log.lock();
        assert!(matches!(&log[..], [only] if only.ends_with(at)), "{log:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn only_the_holder_releases_a_lease() {
    let server = Server::new(Value::Null);
    let [a, b] = ["a", "b"].map(|identity| server.candidate(identity, 0..0, None));
    server.compete(&a, 1).await;
    for (candidate, holder) in [(&b, json!("a")), (&a, Value::Null)] {
        candidate.release("lease").await;
        assert_eq!(server.lease.lock()["spec"]["holderIdentity"], holder);
    }
    server.compete(&b, 1).await;
    assert_eq!(*server.log.lock(), ["a leads at 0", "b leads at 1"]);
}
