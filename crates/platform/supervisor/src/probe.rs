//! One attempt of a probe.

use crate::config::Check;
use crate::exec::Exec;
use http::Request;
use http::header::{ACCEPT, CONNECTION, HOST, HeaderName, HeaderValue, USER_AGENT};
use http_proxy::client::simple::{escaped, read_body, send_probe};
use http_proxy::protocol::grpc::{self, Call};
use proto::health::{CHECK, HealthCheckRequest, HealthCheckResponse, ServingStatus};
use runtime::host_limit::HostLimit;
use rustix::io::Errno;
use rustix::net::{self, AddressFamily, SocketFlags, SocketType, sockopt};
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;
use std::{fmt, io};
use tokio::net::TcpStream;
use tokio::time::timeout;

const AGENT: &str = "zeroscale-probe";
/// A valid gRPC health response has two bytes.
const HEALTH_BYTES_MAX: usize = 4096;
/// The most bytes of a response that are drained after its head.
const REST_LIMIT: usize = 64 << 10;

/// A probe and its target.
#[derive(Clone, Copy)]
pub(super) struct Probe<'a> {
    pub(super) app: SocketAddr,
    pub(super) check: &'a Check,
    /// The timeout of one attempt.
    pub(super) attempt: Duration,
    pub(super) exec: &'a Exec,
}

/// Why an attempt did not pass.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Miss {
    /// Nothing listens.
    Refused,
    /// The app accepted the connection and closed it at once.
    Closed,
    /// The app listens, but the attempt timed out.
    Silent,
    /// The app responded or closed the connection without an HTTP status line.
    NotHttp,
    /// The app responded with this failing status.
    Status(u16),
    /// How a command or a gRPC health check failed.
    Failed(String),
    /// The attempt could not be made, so it says nothing about the app.
    AtLimit(HostLimit),
}

impl fmt::Display for Miss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Miss::Refused => f.write_str("the connection was refused"),
            Miss::Closed => f.write_str("connections are closed at once, as by a forwarder with no app behind it"),
            Miss::Silent => f.write_str("the probe timed out (--readiness-timeout)"),
            Miss::NotHttp => f.write_str("the response was not HTTP"),
            Miss::Status(status) => write!(f, "the response had status {status}"),
            Miss::Failed(text) => f.write_str(text),
            Miss::AtLimit(limit) => f.write_str(limit.text()),
        }
    }
}

impl Probe<'_> {
    /// Returns the connection of a TCP probe.
    pub(super) async fn once(&self) -> Result<Option<TcpStream>, Miss> {
        let attempt = async {
            let miss = |error| HostLimit::of(&error).map_or(Miss::Refused, Miss::AtLimit);
            let stream = connect(self.app).await.map_err(miss)?;
            let outcome = match self.check {
                Check::Tcp => return Ok(Some(stream)),
                Check::Http { path, headers } => self.get(stream, path, headers).await,
                Check::Grpc(service) => {
                    self.health(stream, service).await.map_err(|cause| Miss::Failed(input::printable(&cause)))
                }
                Check::Exec(command) => {
                    // The command may call an app that serves one connection at a time.
                    drop(stream);
                    self.exec.run(command).await
                }
            };
            outcome.map(|()| None)
        };
        timeout(self.attempt, attempt).await.unwrap_or(Err(Miss::Silent))
    }

    /// Also tries `::1` if `127.0.0.1` refuses, since an app may listen on either. Returns the last address tried.
    pub(super) async fn on_either_loopback(self) -> (SocketAddr, Result<Option<TcpStream>, Miss>) {
        let outcome = self.once().await;
        if !matches!(outcome, Err(Miss::Refused)) || self.app.ip() != Ipv4Addr::LOCALHOST {
            return (self.app, outcome);
        }
        let app = (Ipv6Addr::LOCALHOST, self.app.port()).into();
        (app, Probe { app, ..self }.once().await)
    }

    async fn get(&self, stream: TcpStream, path: &str, headers: &[(HeaderName, HeaderValue)]) -> Result<(), Miss> {
        let mut request = Request::get(escaped(path));
        for (name, value) in [(HOST, &*self.app.to_string()), (USER_AGENT, AGENT), (ACCEPT, "*/*")] {
            if !headers.iter().any(|(own, _)| *own == name) {
                request = request.header(name, value);
            }
        }
        for (name, value) in headers {
            request = request.header(name, value);
        }
        let request = request.header(CONNECTION, "close").body(()).map_err(|error| Miss::Failed(error.to_string()))?;
        let response = send_probe(stream, request).await.map_err(|_| Miss::NotHttp)?;
        let status = response.status().as_u16();
        // Drain the response in the background: closing now would reset the app's connection.
        tokio::spawn(timeout(self.attempt, read_body(response, REST_LIMIT)));
        if policy::sidecar::probe::passes(status) { Ok(()) } else { Err(Miss::Status(status)) }
    }

    async fn health(&self, stream: TcpStream, service: &str) -> Result<(), String> {
        let call = Call {
            authority: &self.app.to_string(),
            path: CHECK,
            user_agent: AGENT,
            fields: &[],
            message: &proto::encode(&HealthCheckRequest { service: service.to_owned() }),
            timeout: self.attempt,
            answer_max: HEALTH_BYTES_MAX,
        };
        let response = grpc::unary(stream, &call).await.map_err(|error| error.to_string())?;
        let HealthCheckResponse { status } =
            proto::decode(&response, HEALTH_BYTES_MAX).map_err(|error| error.to_string())?;
        let serves = status == ServingStatus::Serving as i32;
        if serves { Ok(()) } else { Err(format!("the status is {}", ServingStatus::name(status))) }
    }
}

/// Connects to a local app.
///
/// A local refusal is known as soon as `connect` returns, so it is checked before the socket is
/// registered with the runtime. Registration would dominate the CPU cost of probing every millisecond.
async fn connect(app: SocketAddr) -> io::Result<TcpStream> {
    let family = if app.is_ipv4() { AddressFamily::INET } else { AddressFamily::INET6 };
    let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
    let socket = net::socket_with(family, SocketType::STREAM, flags, None)?;
    match net::connect(&socket, &app) {
        Ok(()) | Err(Errno::INPROGRESS) => {}
        Err(error) => return Err(error.into()),
    }
    sockopt::socket_error(&socket)??;
    let stream = TcpStream::from_std(socket.into())?;
    stream.writable().await?;
    match stream.take_error()? {
        Some(error) => Err(error),
        None => Ok(stream),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The guard against hanging.
    const TIMEOUT: Duration = Duration::from_secs(60);

    async fn ask(app: SocketAddr, attempt: Duration) -> Result<(), Miss> {
        let exec = &Exec::unconnected();
        Probe { app, check: &Check::Tcp, attempt, exec }.once().await.map(drop)
    }

    #[tokio::test]
    async fn a_tcp_probe_passes_is_refused_or_times_out() {
        for host in ["127.0.0.1", "::1"] {
            let place = SocketAddr::new(host.parse().unwrap(), 0);
            let socket =
                if place.is_ipv4() { tokio::net::TcpSocket::new_v4() } else { tokio::net::TcpSocket::new_v6() };
            let socket = socket.unwrap();
            socket.bind(place).unwrap();
            let app = socket.local_addr().unwrap();
            assert_eq!(ask(app, TIMEOUT).await, Err(Miss::Refused), "{host}: nobody listens yet");
            let listener = socket.listen(1).unwrap();
            assert_eq!(ask(app, TIMEOUT).await, Ok(()), "{host}: somebody listens");
            // Nobody accepts: once the queue is full, a connection is neither made nor refused.
            let mut waiting = Vec::new();
            while let Ok(Ok(stream)) = timeout(Duration::from_millis(100), connect(app)).await {
                waiting.push(stream);
            }
            assert_eq!(ask(app, Duration::from_millis(300)).await, Err(Miss::Silent), "{host}: its queue is full");
            drop(listener);
            assert_eq!(ask(app, TIMEOUT).await, Err(Miss::Refused), "{host}: nobody listens any more");
        }
    }
}
