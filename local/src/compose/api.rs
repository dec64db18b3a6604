//! Sends calls to the engine's socket, in a version of the API that it accepts.
//!
//! The responses stay untyped. Docker's client libraries refuse a whole response for one value that they do not
//! know, and Podman has such values.

use super::socket;
use bytes::Bytes;
use http::header::CONTENT_TYPE;
use http::{Method, Request, Response, StatusCode};
use http_proxy::client::simple::{SimpleClient, read_body};
use hyper::body::Incoming;
use parking_lot::Mutex;
use serde_json::Value;
use std::path::PathBuf;
use std::time::Duration;
use std::{fmt, io};
use tokio::net::UnixStream;
use tokio::time::timeout;

/// For the response to a usual call.
pub(super) const TIMEOUT: Duration = Duration::from_secs(15);
/// Podman searches the system's package database for its version report, which is slow on a busy disk.
const VERSION_TIMEOUT: Duration = Duration::from_secs(60);
/// The newest version whose fields we have checked, as major and minor.
const NEWEST: (u32, u32) = (1, 52);
/// Enough for a list of 10,000 containers.
const BODY_BYTES_MAX: usize = 64 << 20;

pub(super) struct Api {
    /// That of `--engine`.
    flag: Option<String>,
    /// Until an engine has responded, it is chosen again for each attempt, because the sockets may come late.
    socket: Mutex<PathBuf>,
    /// Such as `/v1.41`; `None` until an engine has responded.
    prefix: Mutex<Option<String>>,
}

/// Each has a message for users.
#[derive(Debug)]
pub(super) enum Error {
    /// No such container or network exists.
    NotFound(String),
    /// The engine or the system has refused the call.
    Refused(String),
    /// The connection has failed or the response is unusable, so the call may succeed later.
    Unavailable(String),
    /// The engine listens but has not responded in time, so the call may succeed later.
    TimedOut(String),
}

impl Error {
    /// Whether the engine has not responded to the call, which may then succeed later.
    pub(super) fn is_outage(&self) -> bool {
        matches!(self, Error::Unavailable(_) | Error::TimedOut(_))
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Error::NotFound(text) | Error::Refused(text) | Error::Unavailable(text) | Error::TimedOut(text)) = self;
        f.write_str(&input::printable(text))
    }
}

impl Api {
    /// # Errors
    /// If the chosen engine has no Unix socket.
    pub(super) fn new(flag: Option<String>) -> Result<Api, String> {
        let socket = Mutex::new(socket::choose(flag.as_deref())?);
        Ok(Api { flag, socket, prefix: Mutex::default() })
    }

    pub(super) fn socket(&self) -> PathBuf {
        self.socket.lock().clone()
    }

    pub(super) async fn get(&self, path: &str) -> Result<Value, Error> {
        self.call(Method::GET, path, None, TIMEOUT).await
    }

    /// Returns null for an empty body. The negotiation does not count toward `limit`.
    pub(super) async fn call(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
        limit: Duration,
    ) -> Result<Value, Error> {
        self.prefix().await?;
        let called = async { self.read(self.open(method, path, body).await?).await };
        timeout(limit, called).await.unwrap_or_else(|_| Err(self.explain(&io::ErrorKind::TimedOut.into())))
    }

    /// Returns once the head of a successful response has arrived. It has no timeout.
    pub(super) async fn open(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<Response<Incoming>, Error> {
        let prefix = self.prefix().await?;
        let mut response = self.send(method.clone(), &format!("{prefix}{path}"), body).await?;
        // An engine that has been upgraded may refuse the old version.
        if response.status() == StatusCode::BAD_REQUEST {
            let current = self.negotiate().await?;
            if current != prefix {
                response = self.send(method, &format!("{current}{path}"), body).await?;
            }
        }
        self.successful(response).await
    }

    async fn prefix(&self) -> Result<String, Error> {
        if let Some(prefix) = self.prefix.lock().clone() {
            return Ok(prefix);
        }
        *self.socket.lock() = socket::choose(self.flag.as_deref()).map_err(Error::Refused)?;
        self.negotiate().await
    }

    async fn negotiate(&self) -> Result<String, Error> {
        let asked = async { self.read(self.successful(self.send(Method::GET, "/version", None).await?).await?).await };
        let report =
            timeout(VERSION_TIMEOUT, asked).await.map_err(|_| self.explain(&io::ErrorKind::TimedOut.into()))??;
        let (major, minor) =
            version(&report).ok_or_else(|| self.explain(&io::Error::other("it names no API version")))?;
        Ok(self.prefix.lock().insert(format!("/v{major}.{minor}")).clone())
    }

    async fn send(&self, method: Method, path: &str, body: Option<&Value>) -> Result<Response<Incoming>, Error> {
        let socket = self.socket();
        let request = Request::builder().method(method).uri(path).header(CONTENT_TYPE, "application/json");
        let body = body.map_or_else(Bytes::new, |body| body.to_string().into());
        let sent = async {
            let mut client = SimpleClient::over(UnixStream::connect(socket).await?, "engine").await?;
            client.send_body(request, body).await
        };
        sent.await.map_err(|error| self.explain(&error))
    }

    /// Starting a running container, or stopping a stopped one, gives 304.
    async fn successful(&self, response: Response<Incoming>) -> Result<Response<Incoming>, Error> {
        let status = response.status();
        if status.is_success() || status == StatusCode::NOT_MODIFIED {
            return Ok(response);
        }
        let body = self.read(response).await.unwrap_or_default();
        let message =
            body["message"].as_str().map_or_else(|| format!("the engine responds with {status}"), str::to_owned);
        Err(if status == StatusCode::NOT_FOUND { Error::NotFound(message) } else { Error::Refused(message) })
    }

    pub(super) async fn read(&self, response: Response<Incoming>) -> Result<Value, Error> {
        let body = read_body(response, BODY_BYTES_MAX).await.map_err(|error| self.explain(&error))?;
        // A stream of events has several values.
        let first = serde_json::Deserializer::from_slice(&body).into_iter().next();
        first.unwrap_or(Ok(Value::Null)).map_err(|error| self.explain(&error.into()))
    }

    pub(super) fn explain(&self, error: &io::Error) -> Error {
        let text = socket::explain(&self.socket(), error);
        match error.kind() {
            io::ErrorKind::PermissionDenied => Error::Refused(text),
            io::ErrorKind::TimedOut => Error::TimedOut(text),
            _ => Error::Unavailable(text),
        }
    }
}

/// The version to use with the engine that has sent this report.
fn version(report: &Value) -> Option<(u32, u32)> {
    let read = |key: &str| {
        let (major, minor) = report[key].as_str()?.split_once('.')?;
        major.parse().ok().zip(minor.parse().ok())
    };
    Some(read("ApiVersion")?.min(NEWEST).max(read("MinAPIVersion").unwrap_or_default()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;
    use std::cell::Cell;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    /// Runs `calls` against an engine that responds to each request line with a delay, a status and a body.
    async fn with_engine<T>(respond: impl Fn(&str) -> (Duration, u16, Value), calls: impl AsyncFnOnce(Api) -> T) -> T {
        let folder = tempfile::tempdir().unwrap();
        let socket = folder.path().join("engine.sock");
        let listener = tokio::net::UnixListener::bind(&socket).unwrap();
        let serve = async {
            loop {
                let (mut stream, _) = listener.accept().await.unwrap();
                let mut request = [0; 1024];
                if stream.read(&mut request).await.unwrap() > 0 {
                    let (delay, status, body) = respond(String::from_utf8_lossy(&request).lines().next().unwrap());
                    tokio::time::sleep(delay).await;
                    let _ = stream
                        .write_all(format!("HTTP/1.1 {status} X\r\nconnection: close\r\n\r\n{body}").as_bytes())
                        .await;
                }
            }
        };
        tokio::select! {
            never = serve => never,
            outcome = calls(Api::new(Some(socket.display().to_string())).unwrap()) => outcome,
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_version_may_take_longer_than_other_calls_but_not_for_ever() {
        let slow = |delay| move |_: &str| (delay, 200, json!({"ApiVersion": "1.41"}));
        let negotiate = async |api: Api| api.negotiate().await.map_err(|error| error.to_string());
        assert_eq!(with_engine(slow(2 * TIMEOUT), negotiate).await.unwrap(), "/v1.41");
        assert!(with_engine(slow(2 * VERSION_TIMEOUT), negotiate).await.unwrap_err().contains("does not respond"));
        let error = with_engine(slow(2 * TIMEOUT), async |api| api.get("/info").await).await.unwrap_err();
        assert!(matches!(error, Error::TimedOut(_)), "{error}");
    }

    #[tokio::test(start_paused = true)]
    async fn the_head_of_a_stream_may_come_long_after_its_request() {
        let slow = |_: &str| (2 * TIMEOUT, 200, json!({"ApiVersion": "1.41"}));
        assert!(with_engine(slow, async |api| api.open(Method::GET, "/logs", None).await).await.is_ok());
    }

    #[tokio::test]
    async fn the_version_is_negotiated_again_after_an_upgrade() {
        let oldest = Cell::new("1.41");
        let respond = |line: &str| match line {
            "GET /version HTTP/1.1" => (Duration::ZERO, 200, json!({"ApiVersion": oldest.get()})),
            _ if line.contains(oldest.get()) => (Duration::ZERO, 200, json!(line)),
            _ => (Duration::ZERO, 400, json!({"message": "client version is too old"})),
        };
        let calls = async |api: Api| {
            assert_eq!(api.get("/info").await.unwrap(), "GET /v1.41/info HTTP/1.1");
            oldest.set("1.44");
            assert_eq!(api.get("/info").await.unwrap(), "GET /v1.44/info HTTP/1.1");
        };
        with_engine(respond, calls).await;
    }

    #[test]
    fn the_version_is_one_that_we_know_unless_the_engine_refuses_those() {
        for (newest, oldest, chosen) in [("1.41", "1.12", (1, 41)), ("1.60", "1.44", NEWEST), ("1.70", "1.60", (1, 60))]
        {
            assert_eq!(version(&json!({"ApiVersion": newest, "MinAPIVersion": oldest})), Some(chosen));
        }
    }
}
