//! Event sources on loopback: real servers, and an HTTP endpoint for responses that they never send.

use crate::support::free_port;
use rustix::process::Signal;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex};
use tempfile::TempDir;
use tests::support::*;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// A server process. Its folder holds a self-signed `tls.crt` and `tls.key`. It is killed when dropped.
pub(super) struct Server {
    pub(super) port: u16,
    folder: TempDir,
    command: Vec<String>,
    child: Option<Process>,
}

impl Server {
    /// Prepares a command line in which `{port}` is a free port.
    pub(super) fn new(command: &str) -> Server {
        let port = free_port();
        let command = command.split_whitespace().map(|word| word.replace("{port}", &port.to_string())).collect();
        let server = Server { port, folder: tempfile::tempdir().unwrap(), command, child: None };
        let pair = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
        server.write("tls.crt", &pair.cert.pem());
        server.write("tls.key", &pair.signing_key.serialize_pem());
        server
    }

    pub(super) async fn start(&mut self) {
        let mut command = Command::new(&self.command[0]);
        command.args(&self.command[1..]).current_dir(self.folder.path()).stdout(Stdio::null()).stderr(Stdio::null());
        self.child = Some(command.spawn().unwrap().into());
        wait_for("the server listens", async || TcpStream::connect(("127.0.0.1", self.port)).await.is_ok())
            .await
            .unwrap();
    }

    pub(super) fn stop(&mut self) {
        self.child = None;
    }

    pub(super) fn signal(&self, signal: Signal) {
        self.child.as_ref().unwrap().signal(signal);
    }

    pub(super) fn file(&self, name: impl AsRef<Path>) -> PathBuf {
        self.folder.path().join(name)
    }

    pub(super) fn read(&self, name: &str) -> String {
        std::fs::read_to_string(self.file(name)).unwrap_or_default()
    }

    /// Replaces the file atomically, because the server may be reading it.
    pub(super) fn write(&self, name: &str, text: &str) {
        write_atomically(&self.file(name), text);
    }
}

#[derive(Clone)]
pub(super) enum Response {
    /// The status with any further header lines, and the body.
    Whole(String, String),
    Endless,
    Never,
}

pub(super) fn ok(body: &str) -> Response {
    Response::Whole("200 OK".to_owned(), body.to_owned())
}

/// An HTTP server that records request heads. It runs until the test's runtime ends.
pub(super) struct Endpoint {
    pub(super) address: String,
    state: Arc<Mutex<(Response, Vec<String>)>>,
}

impl Endpoint {
    pub(super) async fn start(response: Response) -> Endpoint {
        let state = Arc::new(Mutex::new((response, vec![])));
        let shared = state.clone();
        let server = TcpServer::start(ANY_PORT, move |stream| respond(stream, shared.clone())).await;
        Endpoint { address: server.address.to_string(), state }
    }

    pub(super) fn set(&self, response: Response) {
        self.state.lock().unwrap().0 = response;
    }

    pub(super) fn requests(&self) -> Vec<String> {
        self.state.lock().unwrap().1.clone()
    }
}

async fn respond(mut stream: TcpStream, state: Arc<Mutex<(Response, Vec<String>)>>) -> std::io::Result<()> {
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") && stream.read_buf(&mut head).await? > 0 {}
    let response = {
        let mut state = state.lock().unwrap();
        state.1.push(String::from_utf8_lossy(&head).into_owned());
        state.0.clone()
    };
    match response {
        Response::Whole(status, body) => {
            let head = format!("HTTP/1.1 {status}\r\ncontent-type: text/plain\r\nconnection: close");
            stream.write_all(format!("{head}\r\ncontent-length: {}\r\n\r\n{body}", body.len()).as_bytes()).await
        }
        Response::Endless => {
            stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await?;
            loop {
                stream.write_all(&[b' '; 8 << 10]).await?;
            }
        }
        Response::Never => stream.read(&mut [0]).await.map(drop),
    }
}
