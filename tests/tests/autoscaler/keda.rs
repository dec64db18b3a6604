//! KEDA's external scaler, called by Python's grpcio, with a real activator that holds requests.

use autoscaler::{Autoscaler, Config, Links, keda};
use model::service::Order;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use runtime::shutdown::Shutdown;
use runtime::telemetry::stats;
use serde_json::{Value, json};
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tests::support::wire::h2c;
use tests::support::*;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, timeout};

fn put_world(files: &PlatformFiles, target: u32, pods: &[PodEntry]) {
    let scale = format!("  scale: {{target: {target}, targetUtilizationPercentage: 50, window: 6s}}\n");
    files.publish(&scale, pods);
}

fn autoscaler(files: &PlatformFiles, flags: &[&str]) -> (AutoscalerProcess, SocketAddr) {
    let process = AutoscalerProcess::start(files, flags, &[("ZEROSCALE_KEDA_LISTEN", "127.0.0.1:0")]);
    let address = process.port("KEDA");
    (process, address)
}

/// One connection of `keda_client.py`. A stream occupies it until the stream ends.
struct Client(Process);

impl Client {
    fn start(address: SocketAddr, files: &[&str]) -> Option<Client> {
        Some(Client(Process::spawn(apps::keda_client(address)?.args(files))))
    }

    /// Returns the first message. `changes` replaces keys of a call for `default/rev`.
    fn call(&self, method: &str, changes: Value) -> Value {
        let mut call = json!({"method": method, "namespace": "default", "name": "rev"});
        call.as_object_mut().unwrap().extend(changes.as_object().cloned().unwrap_or_default());
        self.0.write_line(&call.to_string()).unwrap();
        self.next()
    }

    fn next(&self) -> Value {
        serde_json::from_str(&self.0.take_line().unwrap()).unwrap()
    }

    fn until(&self, method: &str, holds: impl Fn(&Value) -> bool) {
        poll_blocking(TIMEOUT, || self.call(method, Value::Null), holds).expect(method);
    }
}

#[tokio::test]
#[ignore = "needs grpcio"]
async fn held_requests_are_pushed_and_counted_also_across_a_restart() {
    let files = PlatformFiles::default();
    put_world(&files, 5, &[]);
    let stats = closed_address().to_string();
    // With the longest tick, the responses cannot depend on one.
    let flags = ["--stats-listen", &stats, "--tick", "60s"];
    let (first, address) = autoscaler(&files, &flags);
    let (Some(calls), Some(pushes)) = (Client::start(address, &[]), Client::start(address, &[])) else { return };
    let activator = ActivatorProcess::reporting(&files, "activator", stats.parse().unwrap()).await;
    let door = activator.http;

    assert_eq!(pushes.call("StreamIsActive", Value::Null)["active"], false);
    let mut held = vec![send(door, GET).await];
    assert_eq!(pushes.next()["active"], true);
    assert_eq!(pushes.next()["active"], true, "it is repeated while there is no pod");

    for _ in 1..7 {
        held.push(send(door, GET).await);
    }
    let is_seven = |response: &Value| response["metrics"] == json!([["concurrency", 7, 7.0]]);
    calls.until("GetMetrics", is_seven);
    assert_eq!(calls.call("IsActive", json!({"metadata": {"metric": "rps", "window": "panic"}}))["active"], true);
    assert_eq!(calls.call("GetMetrics", json!({"metricName": "rps"}))["metrics"][0][0], "rps");

    first.assert_stops().await;
    let end = std::iter::repeat_with(|| pushes.next()).find(|message| message["active"] != true).unwrap();
    assert_eq!(end["code"], "OK", "an error would lengthen KEDA's backoff");
    let (_second, address) = autoscaler(&files, &flags);
    let (calls, pushes) = (Client::start(address, &[]).unwrap(), Client::start(address, &[]).unwrap());
    calls.until("GetMetrics", |response| {
        assert!(response["code"] == "UNAVAILABLE" || response["metrics"][0][2].as_f64() > Some(0.0), "{response}");
        is_seven(response)
    });
    assert_eq!(pushes.call("StreamIsActive", Value::Null)["active"], true);

    drop(held);
    calls.until("IsActive", |response| response["active"] == false);
    assert_eq!(calls.call("GetMetrics", Value::Null)["metrics"], json!([["concurrency", 0, 0.0]]));
}

#[tokio::test(start_paused = true)]
async fn a_request_at_zero_is_pushed_before_the_stream_looks_again() {
    /// A stream checks the load every two seconds by itself.
    const PUSH_MAX: Duration = Duration::from_secs(1);
    /// The gRPC message of a `ScaledObjectRef` for `default/rev`.
    const OBJECT: &[u8] = b"\0\0\0\0\x0e\x0a\x03rev\x12\x07default";
    pace_clock();
    let snapshot = fixtures::snapshot([(fixtures::id("rev"), fixtures::view(fixtures::spec(0), []))]);
    let (_world, world) = watch::channel(Arc::new(snapshot));
    let (orders, _given) = mpsc::channel::<Order>(16);
    let (sink, stats) = stats::link();
    let autoscaler = Autoscaler::new(Config { tick: NEVER, ..Config::default() });
    let listener = tokio::net::TcpListener::bind(ANY_PORT).await.unwrap();
    let address = listener.local_addr().unwrap();
    let settings = keda::Settings { tls: None, streams_max: 1 };
    tokio::spawn(keda::server::serve(listener, autoscaler.clone(), world.clone(), settings, Shutdown::new()));
    tokio::spawn(autoscaler::run(autoscaler, Links { snapshots: world, orders, stats: Some(stats) }, Shutdown::new()));

    let mut call = h2c::request("POST", "/externalscaler.ExternalScaler/StreamIsActive");
    call.headers_mut().insert("content-type", "application/grpc".parse().unwrap());
    let (response, mut request) = h2c::Client::open(address).await.unwrap().begin(call, false).await.unwrap();
    request.send_data(OBJECT.into(), true).unwrap();
    let mut pushes = timeout(TIMEOUT, response).await.unwrap().unwrap().into_body();
    let idle = timeout(TIMEOUT, pushes.data()).await.unwrap().unwrap().unwrap();
    assert_eq!(idle[5..], [0; 0]);

    let began = Instant::now();
    sink.send(fixtures::batch(1.0, "rev", true));
    let active = timeout(TIMEOUT, pushes.data()).await.unwrap().unwrap().unwrap();
    assert_eq!(active[5..], [0x08, 1]);
    assert!(began.elapsed() < PUSH_MAX, "{:?}", began.elapsed());
}

#[test]
#[ignore = "needs grpcio"]
fn specs_follow_the_service_and_what_is_unknown_is_an_error() {
    let files = PlatformFiles::default();
    let (_autoscaler, address) = autoscaler(&files, &["--keda-streams-max", "1"]);
    let (Some(calls), Some(specs)) = (Client::start(address, &[]), Client::start(address, &[])) else { return };
    assert_eq!(calls.call("IsActive", Value::Null)["code"], "UNAVAILABLE", "there is no snapshot yet");
    let silent = [("silent", closed_address(), "ready")];
    put_world(&files, 5, &silent);
    calls.until("GetMetricSpec", |response| response["metrics"] == json!([["concurrency", 3, 2.5]]));
    let metadata = json!({"scalerAddress": "a:1", "service": "rev", "metric": "rps", "target": "40"});
    let spec = calls.call("GetMetricSpec", json!({"name": "other", "metadata": metadata}));
    assert_eq!(spec["metrics"], json!([["rps", 40, 40.0]]));

    for method in ["IsActive", "StreamIsActive", "GetMetricSpec", "StreamMetricSpec", "GetMetrics"] {
        for (changes, code) in [
            (json!({"name": "other"}), "NOT_FOUND"),
            (json!({"namespace": "other"}), "NOT_FOUND"),
            (json!({"metadata": {"target": "many"}}), "INVALID_ARGUMENT"),
            (json!({"metadata": {"caCert": "x".repeat(70_000)}}), "OUT_OF_RANGE"),
        ] {
            assert_eq!(calls.call(method, changes)["code"], code, "{method}");
        }
    }
    assert_eq!(calls.call("GetMetrics", json!({"metricName": "cpu"}))["code"], "NOT_FOUND");

    assert_eq!(specs.call("StreamMetricSpec", Value::Null)["metrics"][0][2], 2.5);
    assert_eq!(calls.call("StreamIsActive", Value::Null)["code"], "RESOURCE_EXHAUSTED");
    put_world(&files, 8, &silent);
    assert_eq!(specs.next()["metrics"][0][2], 4.0);
    calls.until("GetMetrics", |response| {
        assert_eq!(response["code"], "UNAVAILABLE", "a pod that does not report may be busy");
        response["details"].as_str().unwrap().contains("do not report")
    });
    write_atomically(&files.snapshots, "revisions: []\n...\n");
    assert_eq!(specs.next()["code"], "OK");
    put_world(&files, 8, &[]);
    calls.until("IsActive", |response| response["active"] == false);
    assert_eq!(calls.call("StreamIsActive", Value::Null)["active"], false, "the ended stream has freed its place");
}

/// Writes a new authority, and a certificate from it with its key. Returns the three paths.
fn issue(folder: &Path, name: &str) -> [String; 3] {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.distinguished_name.push(DnType::CommonName, format!("{name} authority"));
    let authority = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
    let key = KeyPair::generate().unwrap();
    let certificate = CertificateParams::new(["127.0.0.1".to_owned()]).unwrap().signed_by(&key, &authority).unwrap();
    [("ca", authority.pem()), ("crt", certificate.pem()), ("key", key.serialize_pem())].map(|(extension, pem)| {
        let path = folder.join(name).with_extension(extension);
        std::fs::write(&path, pem).unwrap();
        path.to_str().unwrap().to_owned()
    })
}

#[test]
#[ignore = "needs grpcio"]
fn mutual_tls_admits_only_clients_of_the_current_authority() {
    let files = PlatformFiles::default();
    put_world(&files, 5, &[]);
    let [server, keda, other] = ["server", "keda", "other"].map(|name| issue(files.folder.path(), name));
    let flags = ["--keda-tls-cert", &server[1], "--keda-tls-key", &server[2], "--keda-tls-client-ca", &keda[0]];
    let ((_mutual, mutual), (_one_way, one_way)) = (autoscaler(&files, &flags), autoscaler(&files, &flags[..4]));
    let Some(anonymous) = Client::start(one_way, &[&server[0]]) else { return };
    anonymous.until("GetMetricSpec", |response| response["metrics"].is_array());
    let (as_keda, as_other) = ([&*server[0], &keda[1], &keda[2]], [&*server[0], &other[1], &other[2]]);
    Client::start(mutual, &as_keda).unwrap().until("GetMetricSpec", |response| response["metrics"].is_array());
    let is_served =
        |files: &[&str]| Client::start(mutual, files).unwrap().call("GetMetricSpec", Value::Null)["metrics"].is_array();
    assert_eq!([&[][..], &as_keda[..1], &as_other].map(is_served), [false; 3]);

    std::fs::write(&keda[0], "half a file").unwrap();
    assert!(is_served(&as_keda), "an invalid file keeps the previous one");
    std::fs::copy(&other[0], &keda[0]).unwrap();
    assert_eq!((is_served(&as_keda), is_served(&as_other)), (false, true));
}
