//! Python apps and requests that these tests share.

use std::ffi::OsString;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr as UnixAddr, UnixListener};
use std::process::Command;
use tests::support::local::Instance;
use tests::support::local::client::{Request, Response};
use tests::support::*;

/// A command that runs `script` after the definitions in `app.py`.
pub(crate) fn python(script: &str) -> Vec<OsString> {
    ["python3", "-c", &format!("{}\n{script}", include_str!("app.py"))].map(OsString::from).into()
}

pub(crate) async fn run(flags: &str, script: &str) -> Instance {
    Instance::start(flags, &python(script)).await.unwrap()
}

/// A POST, so that no retry can hide a request sent too early.
pub(crate) async fn post(instance: &Instance, path: &str) -> Response {
    Request::get("").path(path).body(0).send(instance.address).await.unwrap()
}

/// The body of a response that must be a 200.
pub(crate) async fn body(instance: &Instance, path: &str) -> String {
    let response = post(instance, path).await;
    assert!(response.is_good(), "{}", response.text);
    response.text.split_once("\r\n\r\n").unwrap().1.to_owned()
}

/// Asserts how often `text` is in the output. The log is written a moment after the status changes, so it waits for that.
pub(crate) async fn assert_logged_times(instance: &Instance, text: &str, times: usize) {
    let log = poll(TIMEOUT, async || instance.output(), |log| log.matches(text).count() >= times).await.expect(text);
    assert_eq!(log.matches(text).count(), times, "{text} in {log}");
}

pub(crate) async fn until_logged(instance: &Instance, text: &str) {
    let logged = async || std::fs::read_to_string(instance.file("stderr")).unwrap().contains(text);
    wait_for(text, logged).await.unwrap();
}

/// A free port below the range that the kernel and `zeroscale` assign from.
pub(crate) fn free_port() -> u16 {
    // Another test may not have bound its port yet, so each port is claimed by a name, until the process ends.
    let claim = |port: &u16| UnixListener::bind_addr(&UnixAddr::from_abstract_name(format!("zeroscale-test-{port}"))?);
    let is_ours = |port: &u16| claim(port).map(std::mem::forget).is_ok();
    let mut ports = std::iter::repeat_with(|| fastrand::u16(2000..7000)).filter(is_ours);
    ports.find(|port| std::net::TcpListener::bind(("127.0.0.1", *port)).is_ok()).unwrap()
}

/// Whether `command` succeeds. If it does not, the test is reported as skipped.
pub(crate) fn installed(command: &[&str]) -> bool {
    let found = Command::new(command[0]).args(&command[1..]).output().is_ok_and(|output| output.status.success());
    if !found {
        tests::skip(&format!("`{}` fails", command.join(" ")));
    }
    found
}
