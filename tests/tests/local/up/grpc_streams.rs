//! A gRPC or Connect response that has begun is a stream, for which a pod does not wait long.

use super::*;
use http::Version;
use hyper::body::Incoming;
use rustix::process::Signal;
use tests::support::streamapp::MESSAGE;
use tests::support::wire::channel::{self, Channel};

const GRPC: &str = "application/grpc";
const CONNECT: &str = "application/connect+proto";

/// A service that runs once, and whose requests have no end before the guard against hanging.
async fn up(flags: &str, more: Value) -> (File, Instance) {
    let file = File::with(json!({"apps": {"web": entry(&[binaries::streamapp().unwrap().into()], more)}}).to_string());
    let instance = file.up(&format!("--max-scale 1 --wait-limit 1h --shutdown-timeout 1h {flags}")).await;
    (file, instance)
}

/// Opens a stream that is quiet after its first message. Returns it with the app's process id.
async fn open(instance: &Instance, version: Version, media_type: &str) -> (Incoming, String) {
    let channel = Channel::new(instance.address, version);
    let response = tokio::time::timeout(TIMEOUT, channel.post("/quiet", media_type, || channel::full(MESSAGE))).await;
    let (head, mut body) = response.expect("the service responds").unwrap().into_parts();
    assert_eq!(channel::next_data(&mut body).await.unwrap(), MESSAGE);
    (body, head.headers["x-pid"].to_str().unwrap().to_owned())
}

/// Holds streams open during `action`, and expects them to end with UNAVAILABLE. Returns their app's process id.
async fn assert_streams_end(instance: &Instance, action: impl Future) -> String {
    let (grpc, pid) = open(instance, Version::HTTP_2, GRPC).await;
    let (connect, _) = open(instance, Version::HTTP_11, CONNECT).await;
    let (grpc, connect, _) = tokio::join!(channel::rest(grpc), channel::rest(connect), action);
    assert_eq!(grpc.unwrap().1["grpc-status"], "14");
    assert!(String::from_utf8_lossy(&connect.unwrap().0).contains(r#""code":"unavailable""#));
    pid
}

#[tokio::test]
async fn a_restart_ends_them_after_the_stop_timeout() {
    let (_file, instance) = up("--stop-timeout 1s", json!({})).await;
    let old = assert_streams_end(&instance, output(&instance, "restart web")).await;
    assert_ne!(open(&instance, Version::HTTP_2, GRPC).await.1, old);
}

#[tokio::test]
async fn quiet_ones_do_not_keep_the_next_call_waiting() {
    let (_file, instance) =
        up("--stop-timeout 1s --window 6s", json!({"quiet-after": "3s", "sleep-after": "6s"})).await;
    let next_call = async {
        until_status_has(&instance, "1 terminating").await;
        open(&instance, Version::HTTP_2, GRPC).await
    };
    assert_streams_end(&instance, next_call).await;
}

#[tokio::test]
async fn a_stop_ends_them_and_lets_the_streamed_response_to_a_plain_post_finish() {
    let (_file, instance) = up("", json!({})).await;
    let channel = Channel::new(instance.address, Version::HTTP_2);
    let (mut sender, body) = http_body_util::channel::Channel::new(1);
    let body = std::cell::Cell::new(Some(http_body_util::BodyExt::boxed(body)));
    let model = channel.post("/echo", "text/event-stream", || body.take().unwrap()).await.unwrap();
    assert_streams_end(&instance, async { instance.signal(Signal::TERM).unwrap() }).await;
    sender.send_data(MESSAGE.into()).await.unwrap();
    drop(sender);
    assert_eq!(channel::rest(model.into_body()).await.unwrap().0, MESSAGE);
    assert_eq!(instance.ended().await.unwrap().code, Some(0));
}

#[tokio::test]
async fn a_drain_counts_the_streamed_response_to_a_plain_post_as_a_request() {
    let (_file, instance) = up("", json!({})).await;
    let (_model, _) = open(&instance, Version::HTTP_2, "text/event-stream").await;
    let (_watch, _) = open(&instance, Version::HTTP_2, GRPC).await;
    let mut sleep = zeroscale(["sleep", "web"]).unwrap();
    let sleep = Process::spawn(sleep.env("XDG_RUNTIME_DIR", instance.file("")));
    sleep.logged("waiting for 1 request and 1 ").await;
}
