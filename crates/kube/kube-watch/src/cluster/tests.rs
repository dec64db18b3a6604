//! The client and the cache against a scripted API server on loopback.

use super::Cluster;
use super::pod::PodInfo;
use super::scaled::Scaled;
use clock::{NEVER, without_timers};
use kube::{Api, Client, Config};
use kube_api::cache::{Cache, Entry};
use kube_api::client::calls::code;
use kube_api::client::errors::message;
use kube_api::client::{Clients, transport};
use kube_api::name::Name;
use kube_api::pod::Pod;
use serde_json::{from_value, json};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;

#[path = "../../../../proxy/http-proxy/tests/h1/clock.rs"]
#[allow(dead_code, reason = "the tests of http-proxy use all of it")]
mod clock;

const LATE: &str = r#""9999-12-31T23:59:59Z""#;

async fn server(deadline: Duration) -> (TcpListener, Client) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let config = Config::new(format!("http://{}", listener.local_addr().unwrap()).parse().unwrap());
    (listener, transport::client(config, deadline).unwrap())
}

/// Begins the response to the next request. It ends when the stream is dropped.
async fn respond(listener: &TcpListener, status: u16, body: &[u8]) -> TcpStream {
    let mut lines = BufReader::new(listener.accept().await.unwrap().0).lines();
    while !lines.next_line().await.unwrap().unwrap().is_empty() {}
    let mut stream = lines.into_inner().into_inner();
    stream.write_all(format!("HTTP/1.1 {status} \r\nconnection: close\r\n\r\n").as_bytes()).await.unwrap();
    stream.write_all(body).await.unwrap();
    stream
}

/// `meta` is further members of its metadata, each with a comma before it.
fn pod(name: &str, uid: u8, meta: &str, started: &str) -> String {
    let meta = format!(r#""namespace": "shop", "name": "{name}", "uid": "{uid}", "resourceVersion": "1"{meta}"#);
    format!(r#"{{"metadata": {{{meta}}}, "status": {{"startTime": {started}}}}}"#)
}

fn good(name: &str) -> String {
    pod(name, 1, "", "null")
}

fn managed(name: &str, entry: &str) -> String {
    pod(name, 1, &format!(r#", "managedFields": [{{{entry}}}]"#), "null")
}

fn list(pods: &[String]) -> String {
    format!(r#"{{"metadata": {{"resourceVersion": "1"}}, "items": [{}]}}"#, pods.join(","))
}

/// With `~` turned into a byte that is not UTF-8.
fn bytes(json: &str) -> Vec<u8> {
    json.bytes().map(|byte| if byte == b'~' { 0xff } else { byte }).collect()
}

/// Follows the pods, and sends the name of each that changes.
fn follow(client: Client) -> (Arc<Cache<PodInfo>>, mpsc::UnboundedReceiver<Name>) {
    let cache = Arc::<Cache<PodInfo>>::default();
    let (sender, changes) = mpsc::unbounded_channel();
    let watched = cache.clone();
    tokio::spawn(async move { watched.watch(client, |pod| sender.send(pod.name.clone()).unwrap()).await });
    (cache, changes)
}

fn names(cache: &Cache<PodInfo>) -> String {
    let mut names: Vec<_> = cache.names().iter().map(|name| name.name.to_string()).collect();
    names.sort();
    names.join(" ")
}

#[tokio::test]
async fn odd_objects_neither_stop_a_list_nor_delay_a_watch() {
    let (listener, client) = server(NEVER).await;
    let (cache, mut changes) = follow(client);
    let deep = format!("{}1{}", r#"{"f:a":"#.repeat(5000), "}".repeat(5000));
    let odd = |suffix: &str| {
        [
            managed(&format!("late{suffix}"), &format!(r#""time": {LATE}"#)),
            managed(&format!("deep{suffix}"), &format!(r#""fieldsV1": {deep}"#)),
            managed(&format!("bytes{suffix}"), r#""fieldsV1": {"f:~\ud800": 1e999}"#),
            pod("skipped", 1, "", LATE),
            pod("skipped", 1, "", &deep),
        ]
    };
    respond(&listener, 200, &bytes(&list(&odd("")))).await;
    cache.synced().await;
    assert_eq!(names(&cache), "bytes deep late");

    let events = odd("2").into_iter().chain([good("last")]);
    let events: String = events.map(|pod| format!("{{\"object\": {pod}, \"type\": \"ADDED\"}}\n")).collect();
    let _watch = respond(&listener, 200, &bytes(&events)).await;
    without_timers(async { while &*changes.recv().await.unwrap().name != "last" {} }).await;
    assert_eq!(names(&cache), "bytes bytes2 deep deep2 last late late2");
}

#[tokio::test]
async fn an_object_that_stops_decoding_keeps_its_entry_until_it_is_deleted_or_replaced() {
    let (listener, client) = server(NEVER).await;
    let (cache, mut changes) = follow(client);
    respond(&listener, 200, list(&["deleted", "kept", "leaving", "replaced"].map(good)).as_bytes()).await;
    let events = [
        ("MODIFIED", pod("kept", 1, "", LATE)),
        ("MODIFIED", pod("leaving", 1, &format!(r#", "deletionTimestamp": {LATE}"#), "null")),
        ("DELETED", pod("deleted", 1, "", LATE)),
        ("ADDED", good("mark")),
    ];
    let event = |(kind, object): (&str, String)| format!("{{\"type\": \"{kind}\", \"object\": {object}}}\n");
    let mut watch = respond(&listener, 200, events.map(event).concat().as_bytes()).await;
    while &*changes.recv().await.unwrap().name != "mark" {}
    assert_eq!(names(&cache), "kept mark replaced");

    watch.write_all(event(("ERROR", r#"{"code": 410}"#.to_owned())).as_bytes()).await.unwrap();
    respond(&listener, 200, list(&[pod("kept", 1, "", LATE), pod("replaced", 2, "", LATE)]).as_bytes()).await;
    while &*changes.recv().await.unwrap().name != "mark" {}
    assert_eq!(names(&cache), "kept");
}

#[tokio::test]
async fn a_call_is_made_once_and_its_error_quotes_no_body() {
    let (listener, client) = server(NEVER).await;
    let pods = Api::<Pod>::namespaced(client, "shop");
    let get = async |status, body: &str| {
        tokio::join!(pods.get("web"), async { drop(respond(&listener, status, body.as_bytes()).await) }).0
    };
    assert!(get(200, &managed("web", &format!(r#""time": {LATE}"#))).await.is_ok());
    let denied = r#"{"kind": "Status", "message": "over quota", "details": {"name": "hunter2"}}"#;
    for (status, body, expected) in [
        (503, "<html>hunter2</html>", "503 Service Unavailable"),
        (429, r#"{"message": "hunter2"}"#, "429 Too Many Requests"),
        (403, denied, "over quota"),
        (200, r#"{"spec": "hunter2"}"#, "does not decode"),
    ] {
        let error = get(status, body).await.unwrap_err();
        assert_eq!(code(&error).unwrap_or(200), status);
        assert!(message(&error).contains(expected) && !message(&error).contains("hunter2"), "{error}");
    }
}

#[tokio::test]
async fn the_deadline_covers_a_response_that_never_begins_or_never_ends() {
    let (listener, client) = server(Duration::from_millis(300)).await;
    let pods = Api::<Pod>::namespaced(client, "shop");
    let mut unfinished = pin!(pods.get("web"));
    let begun = async {
        tokio::select! {
            result = &mut unfinished => panic!("the call ended before its deadline: {:?}", result.err()),
            stream = respond(&listener, 200, b"{") => stream,
        }
    };
    let _open = without_timers(begun).await;
    for result in [unfinished.await, pods.get("web").await] {
        assert_eq!(message(&result.unwrap_err()), "timed out after 300ms");
    }
}

#[tokio::test]
async fn a_refused_service_is_looked_at_when_its_target_gets_a_pod_or_its_rival_goes() {
    let (_, client) = server(NEVER).await;
    let cluster =
        Cluster::new(Clients { client: client.clone(), watch_client: client, namespace: "system".to_owned() });
    let [refused, rival] = ["refused", "rival"].map(|name| Name::new("shop", name));
    let target = json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "db"});
    let binding = json!({"target": target, "resource": "statefulsets", "selector": "app=db", "originalReplicas": 1});
    for (name, binding) in [(&refused, json!(null)), (&rival, binding)] {
        let object = json!({"metadata": {}, "spec": {"scaleTargetRef": target}, "status": {"binding": binding}});
        cluster.scaled.set(name, Some(Scaled::new(name.clone(), from_value(object).unwrap(), None)), |_, _| {});
    }
    let changes = cluster.subscribe();
    changes.take();
    cluster.scaled.set(&rival, None, |_, scaled| cluster.scaled_changed(scaled));
    assert!(changes.take().contains(&refused));

    let owner = json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "db", "uid": "1", "controller": true});
    let pod = from_value(json!({"metadata": {"ownerReferences": [owner]}})).unwrap();
    cluster.pod_changed(&PodInfo::new(Name::new("shop", "db-0"), pod, None));
    assert!(changes.take().contains(&refused));
}

#[tokio::test]
async fn a_watch_that_began_before_an_outage_ends_when_contact_returns() {
    let (listener, client) = server(NEVER).await;
    let contact = tokio::sync::watch::Sender::new(true);
    let client = super::contact::restarting(client, contact.subscribe());
    let request = http::Request::get("/api/v1/pods?watch=true").body(kube::client::Body::empty()).unwrap();
    let (response, _open) = tokio::join!(client.send(request), respond(&listener, 200, b"{}\n"));
    let mut rest = Box::pin(response.unwrap().into_body().collect_bytes());
    contact.send_replace(false);
    assert!(futures::FutureExt::now_or_never(&mut rest).is_none());
    contact.send_replace(true);
    without_timers(rest).await.unwrap();
}
