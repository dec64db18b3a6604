//! An HTTP client for admin endpoints, with a timeout and a response size limit.

use crate::admin::folder;
use anyhow::Context;
use bytes::Bytes;
use http::{Method, Request, StatusCode};
use http_proxy::client::simple::{SimpleClient, read_body};
use std::fmt;
use std::io::ErrorKind;
use std::os::unix::fs::FileTypeExt;
use std::path::PathBuf;
use std::time::Duration;
use tokio::net::UnixStream;
use tokio::task::JoinSet;

/// Far larger than any real status.
pub(crate) const BODY_BYTES_MAX: usize = 256 << 20;

/// An admin endpoint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Port {
    /// The admin socket of a local instance.
    Socket(PathBuf),
    /// A program with an admin port: host and port.
    Address(String),
    /// An autoscaler in a cluster: namespace and pod.
    Cluster(String, String),
}

impl Port {
    /// Parses `--admin`: `HOST:PORT`, an `http://` URL, a port on this machine, or a socket's path.
    pub(crate) fn parse(text: &str) -> Port {
        let text = text.strip_prefix("http://").map_or(text, |rest| rest.trim_end_matches('/'));
        match text.strip_prefix(':').unwrap_or(text).parse::<u16>() {
            Ok(port) => Port::Address(format!("127.0.0.1:{port}")),
            Err(_) if text.contains('/') || !text.contains(':') => Port::Socket(text.into()),
            Err(_) => Port::Address(text.to_owned()),
        }
    }

    /// Has no timeout. Returns `None` for a missing or stale socket, and removes a stale one of ours.
    pub(crate) async fn connect(&self) -> anyhow::Result<Option<SimpleClient>> {
        let client = match self {
            Port::Address(address) => SimpleClient::connect(address).await.context("cannot connect")?,
            Port::Cluster(namespace, pod) => {
                let stream = crate::cluster::connect(namespace, pod).await.map_err(anyhow::Error::msg)?;
                SimpleClient::over(stream, "localhost").await?
            }
            Port::Socket(socket) => match UnixStream::connect(socket).await {
                Err(error) if error.kind() == ErrorKind::ConnectionRefused => {
                    // `--admin` may name another program's socket by mistake.
                    if folder::has(socket) && socket.metadata().is_ok_and(|file| file.file_type().is_socket()) {
                        let _ = std::fs::remove_file(socket);
                    }
                    return Ok(None);
                }
                Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
                stream => SimpleClient::over(stream?, "zeroscale").await?,
            },
        };
        Ok(Some(client))
    }
}

impl fmt::Display for Port {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Port::Socket(path) => path.display().fmt(f),
            Port::Address(address) => address.fmt(f),
            Port::Cluster(namespace, pod) => write!(f, "pod {namespace}/{pod}"),
        }
    }
}

/// The result of querying one endpoint.
#[derive(Debug)]
pub(crate) enum Reply {
    Response(StatusCode, Bytes),
    /// The socket is stale or missing.
    Gone,
    Error(String),
}

/// Queries all endpoints concurrently. Replies are in the order of `ports`.
pub(crate) async fn get_all(ports: Vec<Port>, path: &str, limit: Duration) -> Vec<Reply> {
    let mut requests = JoinSet::new();
    for (index, port) in ports.into_iter().enumerate() {
        let path = path.to_owned();
        requests.spawn(async move { (index, get(&port, &path, limit).await) });
    }
    let mut replies = requests.join_all().await;
    replies.sort_by_key(|(index, _)| *index);
    replies.into_iter().map(|(_, reply)| reply).collect()
}

pub(crate) async fn get(port: &Port, path: &str, limit: Duration) -> Reply {
    match tokio::time::timeout(limit, request(port, Method::GET, path)).await {
        Ok(Ok(Some((code, body)))) => Reply::Response(code, body),
        Ok(Ok(None)) => Reply::Gone,
        Ok(Err(error)) => Reply::Error(format!("{port}: {error:#}")),
        Err(_) => Reply::Error(format!("{port}: no response within {limit:?}")),
    }
}

/// Has no timeout. Returns `None` for a missing or stale socket.
pub(crate) async fn request(port: &Port, method: Method, path: &str) -> anyhow::Result<Option<(StatusCode, Bytes)>> {
    let Some(mut client) = port.connect().await? else { return Ok(None) };
    let response = match client.send(Request::builder().method(method).uri(path)).await {
        sent if matches!(port, Port::Cluster(..)) => sent.context("no diagnostics; does it run Zeroscale's image?")?,
        sent => sent?,
    };
    Ok(Some((response.status(), read_body(response, BODY_BYTES_MAX).await?)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::net::UnixListener;
    use std::path::Path;

    const LIMIT: Duration = Duration::from_secs(2);

    fn ask_one(socket: &Path) -> Reply {
        let asked = async { Ok(get_all(vec![Port::Socket(socket.to_owned())], "/status", LIMIT).await) };
        crate::run::on_runtime(asked).unwrap().remove(0)
    }

    #[test]
    fn a_stale_socket_outside_our_folder_is_gone_and_stays() {
        let here = tempfile::tempdir().unwrap();
        let socket = here.path().join("1.sock");
        drop(UnixListener::bind(&socket).unwrap());
        assert!(socket.exists());
        assert!(matches!(ask_one(&socket), Reply::Gone));
        std::fs::remove_file(&socket).unwrap();
        assert!(matches!(ask_one(&socket), Reply::Gone));
    }

    #[test]
    fn an_instance_that_hangs_is_named_after_the_limit() {
        let here = tempfile::tempdir().unwrap();
        let socket = here.path().join("1.sock");
        let _silent = UnixListener::bind(&socket).unwrap();
        let Reply::Error(words) = ask_one(&socket) else { panic!("no fault") };
        assert!(words.contains("1.sock: no response within 2s"), "{words}");
        assert!(socket.exists());
    }
}
