//! Clients that never repeat a request that they have sent, and count each outcome.

use crate::pool::Pool;
use anyhow::{Context, Result, ensure};
use hyper::Uri;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use tokio::task::JoinSet;

/// Half an hour at 200 a second, in case the test that started the load has died.
const LOAD_REQUESTS_MAX: usize = 360_000;

const KEPT_CLIENTS: usize = 20;
const KEPT_INTERVAL: Duration = Duration::from_millis(50);
const KEPT_TIMEOUT: Duration = Duration::from_secs(5);
const KEPT_REQUESTS_MAX: usize = 36_000;

async fn post(pool: Pool) -> Result<Value> {
    let (response, is_new) = pool.post().await;
    let connection = if is_new { "on a new connection" } else { "on a reused connection" };
    let (head, body) = response.context(connection)?.into_parts();
    ensure!(head.status == 200, "{connection}: {} {:?} {body:?}", head.status, head.headers.get("x-zeroscale-reason"));
    Ok(serde_json::from_slice(&body)?)
}

pub(crate) async fn once(url: Uri) -> Result<Value> {
    let sent = crate::unix_seconds();
    let mut response = post(Pool::new(url, 0)).await?;
    (response["sent"], response["received"]) = (sent.into(), crate::unix_seconds().into());
    Ok(response)
}

pub(crate) async fn burst(url: Uri, count: usize) -> Value {
    let fresh = Pool::new(url, 0);
    tally(&(0..count).map(|_| post(fresh.clone())).collect::<JoinSet<_>>().join_all().await)
}

pub(crate) async fn impatient(url: Uri, rate: u32, seconds: u32) -> Value {
    let (mut requests, mut ticks) = (JoinSet::new(), tokio::time::interval(Duration::from_secs(1) / rate));
    for _ in 0..rate * seconds {
        ticks.tick().await;
        let call = tokio::time::timeout(Duration::from_secs(2), post(Pool::new(url.clone(), 0)));
        requests.spawn(async { call.await? });
    }
    tally(&requests.join_all().await)
}

/// Open loop. A quarter of the requests use a new connection and so follow the
/// EndpointSlices; the others keep theirs and so meet every drain.
pub(crate) async fn load(url: Uri, rate: u32) -> Value {
    let fresh = Pool::new(url.clone(), 0);
    let pooled = Pool::new(url, 100);
    let (mut requests, mut ticks) = (JoinSet::new(), tokio::time::interval(Duration::from_secs(1) / rate));
    for index in (0..LOAD_REQUESTS_MAX).take_while(|_| std::fs::remove_file("/tmp/stop").is_err()) {
        ticks.tick().await;
        requests.spawn(post(if index % 4 == 0 { &fresh } else { &pooled }.clone()));
    }
    tally(&requests.join_all().await)
}

/// Open loop, with a report for each HTTP version. Each request is given up after [`KEPT_TIMEOUT`].
pub(crate) async fn kept(url: Uri) -> Value {
    let clients = Vec::from_iter((0..KEPT_CLIENTS).map(|_| [Pool::new(url.clone(), 100), Pool::http2(url.clone())]));
    let (mut requests, mut ticks) = ([JoinSet::new(), JoinSet::new()], tokio::time::interval(KEPT_INTERVAL));
    let began = Instant::now();
    for pools in clients.iter().cycle().take(KEPT_REQUESTS_MAX) {
        if std::fs::remove_file("/tmp/stop").is_ok() {
            break;
        }
        ticks.tick().await;
        for (requests, pool) in requests.iter_mut().zip(pools) {
            let call = tokio::time::timeout(KEPT_TIMEOUT, post(pool.clone()));
            let second = began.elapsed().as_secs();
            let outcome = async { call.await? };
            requests.spawn(async move { outcome.await.with_context(|| format!("second {second:03}")) });
        }
    }
    let [http1, http2] = requests;
    json!({"http1": tally(&http1.join_all().await), "http2": tally(&http2.join_all().await)})
}

pub(crate) fn websockets(url: &str, count: usize, seconds: u64) -> Value {
    let echo = move |url: String| -> Result<Value> {
        let ((mut socket, _), began) = (tungstenite::connect(url)?, Instant::now());
        for text in (0_u32..).map(|number| number.to_string()).take_while(|_| began.elapsed().as_secs() < seconds) {
            socket.send(text.as_str().into())?;
            ensure!(socket.read()?.to_text()? == text, "wrong echo");
            std::thread::sleep(Duration::from_millis(100));
        }
        Ok(Value::Null)
    };
    let threads: Vec<_> =
        vec![url.to_owned(); count].into_iter().map(|url| std::thread::spawn(move || echo(url))).collect();
    tally(&threads.into_iter().map(|thread| thread.join().expect("the client does not panic")).collect::<Vec<_>>())
}

fn tally(outcomes: &[Result<Value>]) -> Value {
    let mut failures = BTreeMap::<String, usize>::new();
    for error in outcomes.iter().filter_map(|outcome| outcome.as_ref().err()) {
        *failures.entry(format!("{error:#}")).or_default() += 1;
    }
    let responses = || outcomes.iter().flatten();
    json!({
        "ok": responses().count(),
        "proxied": responses().filter(|response| response["via"] == "activator").count(),
        "concurrency": responses().filter_map(|response| response["concurrency"].as_u64()).max(),
        "failures": failures,
    })
}
