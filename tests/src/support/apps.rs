//! Apps on real servers such as uvicorn, gunicorn and Node (`tests/apps`).
//!
//! | path | what |
//! | --- | --- |
//! | `/` | `ok` |
//! | `/echo` | the body of the request |
//! | `/stream` | ten events, `data: 0` to `data: 9`; each is followed by a wait for `/next` |
//! | `/wait` | `done`, after a `/next` |
//! | `/next` | `ok`, and ends one wait, which may begin later |
//! | `/work/MS` | `done`, after so long |
//! | anything, as a websocket | an echo; not with gunicorn |
//! | `/bytes`, `/received` | see `asgi.py`; with uvicorn alone |

use crate::skip;
use crate::support::*;
use std::ffi::OsString;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::{Command, Stdio};

/// Events of `/stream`.
pub const EVENTS: usize = 10;

/// Debian's own first: another one does not see Debian's modules.
const PYTHONS: &[&str] = &["/usr/bin/python3", "python3"];
/// Where Debian keeps modules of Node; its own build looks there by itself.
const NODE_PATH: &str = "/usr/share/nodejs";

/// An app that runs; killed with all its children when it is dropped.
pub struct RealApp {
    _process: Process,
    /// Where it listens.
    pub address: SocketAddr,
}

impl RealApp {
    /// ASGI on uvicorn; `None` and a word about it when that is not there.
    pub fn uvicorn() -> Option<RealApp> {
        let mut command = python(&["uvicorn", "websockets"])?;
        command.args(["-m", "uvicorn", "--port", "0", "--no-access-log", "--ws-ping-interval", "3600"]);
        command.arg("--app-dir").arg(folder()).arg("asgi:app");
        Some(RealApp::start(command))
    }

    /// WSGI on gunicorn; `None` and a word about it when that is not there.
    pub fn gunicorn() -> Option<RealApp> {
        let mut command = python(&["gunicorn"])?;
        command.args(["-m", "gunicorn", "--bind", "127.0.0.1:0", "--threads", "32", "--keep-alive", "75", "--chdir"]);
        command.arg(folder()).arg("wsgi:app");
        Some(RealApp::start(command))
    }

    /// Node with a framework (`express`, or `http` for none) and ws.
    pub fn node(framework: &str) -> Option<RealApp> {
        let mut command = node(&if framework == "http" { vec!["ws"] } else { vec![framework, "ws"] })?;
        command.arg(folder().join("app.js")).arg(framework);
        Some(RealApp::start(command))
    }

    /// gRPC on grpcio.
    pub fn grpc() -> Option<RealApp> {
        let mut command = python(&["grpc"])?;
        command.arg(folder().join("grpc_app.py"));
        Some(RealApp::start(command))
    }

    fn start(mut command: Command) -> RealApp {
        let process = Process::spawn_group(&mut command);
        RealApp {
            address: process.find_line("its port", |line| port_after(line, "http://127.0.0.1:")),
            _process: process,
        }
    }
}

/// A program that calls the app of [`RealApp::grpc`] at `address`, as
/// `grpc_client.py` says.
pub fn grpc_client(address: SocketAddr, scenario: &str) -> Option<Command> {
    let mut command = python(&["grpc"])?;
    command.arg(folder().join("grpc_client.py")).arg(address.to_string()).arg(scenario);
    Some(command)
}

/// A client of KEDA's external scaler protocol; see `keda_client.py`.
pub fn keda_client(address: SocketAddr) -> Option<Command> {
    let mut command = python(&["grpc"])?;
    command.arg(folder().join("keda_client.py")).arg(address.to_string());
    Some(command)
}

fn folder() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("apps")
}

/// An interpreter that has all these modules.
fn python(modules: &[&str]) -> Option<Command> {
    let script = format!("import {}", modules.join(", "));
    let found = PYTHONS.iter().find(|python| succeeds(Command::new(python).args(["-c", &script])));
    let Some(python) = found else {
        skip(&format!("there is no python3 with {}", modules.join(", ")));
        return None;
    };
    let mut command = Command::new(python);
    command.env("PYTHONUNBUFFERED", "1").env("PYTHONDONTWRITEBYTECODE", "1");
    Some(command)
}

fn node(modules: &[&str]) -> Option<Command> {
    let script: String = modules.iter().map(|module| format!("require('{module}');")).collect();
    let mut path = std::env::var_os("NODE_PATH").unwrap_or_default();
    if !path.is_empty() {
        path.push(":");
    }
    path.push(OsString::from(NODE_PATH));
    let command = || {
        let mut command = Command::new("node");
        command.env("NODE_PATH", &path);
        command
    };
    if succeeds(command().args(["-e", &script])) {
        return Some(command());
    }
    skip(&format!("there is no node with {}", modules.join(", ")));
    None
}

fn succeeds(command: &mut Command) -> bool {
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    command.status().is_ok_and(|status| status.success())
}
