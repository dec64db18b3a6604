//! Small Python apps, and checks on their processes.

use super::eventually;
use std::ffi::OsString;
use std::fs;
use std::path::Path;
use std::process::Command;
use std::sync::LazyLock;

/// The interpreter itself: wrappers around it would be slow and would fork.
static PYTHON: LazyLock<OsString> = LazyLock::new(|| {
    let found = Command::new("python3").args(["-c", "import sys; print(sys.executable)"]).output();
    let found = found.expect("these tests need python3").stdout;
    String::from_utf8(found).unwrap().trim().into()
});

/// Functions for all apps. The platform fills in `{port}`.
const PRELUDE: &str = r#"
import os, signal, socket, sys, time

def log(text):
    print(text, flush=True)

def note_pid(file):
    new = "%s.%d" % (file, os.getpid())
    with open(new, "w") as out:
        out.write(str(os.getpid()))
    os.rename(new, file)

def listen():
    server = socket.socket()
    server.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    server.bind(("127.0.0.1", int(sys.argv[1])))
    server.listen(64)
    return server

def serve(server):
    while True:
        connection, _ = server.accept()
        connection.close()

def on_term(action):
    signal.signal(signal.SIGTERM, action)

def daemon(file):
    """A process with a session of its own and no parent, which ignores TERM."""
    if os.fork() == 0:
        os.setsid()
        if os.fork():
            os._exit(0)
        on_term(signal.SIG_IGN)
        note_pid(file)
        while True:
            time.sleep(1000)
    while not os.path.exists(file):
        time.sleep(0.002)
"#;

/// A command that runs this text as an app.
pub(crate) fn python(text: &str) -> Vec<OsString> {
    let flags = ["-S", "-E", "-c"].map(OsString::from);
    let mut command = vec![PYTHON.clone()];
    command.extend(flags);
    command.push(format!("{PRELUDE}\n{text}").into());
    command.push("{port}".into());
    command
}

/// An app that listens and does nothing else.
pub(crate) fn plain() -> Vec<OsString> {
    python("serve(listen())")
}

/// The process id in a file, once it is there.
pub(crate) async fn pid_in(file: &Path) -> i32 {
    let read = || fs::read_to_string(file).ok().and_then(|text| text.parse().ok());
    eventually(&format!("a pid in {}", file.display()), || read().is_some()).await;
    read().unwrap()
}

/// True while a process runs; a zombie does not.
pub(crate) fn runs(pid: i32) -> bool {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    let state = stat.rsplit_once(") ").map(|(_, rest)| rest.starts_with(['Z', 'X']));
    state == Some(false)
}

/// Whether the process exists, even as a zombie.
pub(crate) fn exists(pid: i32) -> bool {
    fs::exists(format!("/proc/{pid}")).unwrap_or(false)
}

/// Waits until nothing is left of these processes, not even zombies.
pub(crate) async fn until_gone(pids: &[i32]) {
    let gone = || !pids.iter().any(|pid| exists(*pid));
    eventually(&format!("the end of processes {pids:?}"), gone).await;
}

pub(crate) fn signal(pid: i32, name: &str) {
    let status = Command::new("sh").args(["-c", &format!("kill -s {name} -- {pid}")]).status();
    assert!(status.unwrap().success());
}
