//! Finds the autoscaler to record and opens its `/record` stream.

use crate::admin::folder;
use crate::client::Port;
use crate::{cluster, status};
use anyhow::{Context, anyhow, bail};
use autoscaler::diagnostics::record::Ask;
use autoscaler::diagnostics::record::answer::PATH;
use http::Request;
use http_proxy::client::simple::read_body;
use hyper::body::Incoming;
use std::time::Duration;

/// Covers connecting and receiving the response head.
const TIMEOUT: Duration = Duration::from_secs(5);
const ERROR_BODY_BYTES_MAX: usize = 4096;

/// The endpoint given with `--admin`, or else the only local instance that has one of `services`.
pub(super) async fn find(given: Option<&str>, services: &[String]) -> anyhow::Result<Port> {
    if let Some(given) = given {
        return Ok(Port::parse(given));
    }
    let sockets = folder::sockets()?;
    let mut running = status::running(sockets).await;
    let unknown = |name: &&String| !running.iter().any(|(_, instance)| status::has(instance, name));
    for name in services.iter().filter(unknown) {
        report!("--service: no running instance has a service or revision `{name}`");
    }
    if running.len() > 1 && !services.is_empty() {
        running.retain(|(_, instance)| services.iter().any(|name| status::has(instance, name)));
    }
    match running.as_slice() {
        [] => bail!("no instance is running"),
        [(socket, _)] => Ok(Port::Socket(socket.clone())),
        several => {
            let sockets: Vec<_> = several.iter().map(|(socket, _)| socket.display().to_string()).collect();
            bail!("several instances are running; choose one with --admin: {}", sockets.join(", "))
        }
    }
}

/// Starts the recording, which streams as the response body.
pub(super) async fn begin(port: &Port, ask: &Ask) -> anyhow::Result<Incoming> {
    let begun = async {
        let mut client = port.connect().await?.context("no instance listens there")?;
        let response = client.send(Request::get(format!("{PATH}?{}", ask.query()))).await?;
        let status = response.status();
        if status.is_success() {
            return Ok(response.into_body());
        }
        let why = read_body(response, ERROR_BODY_BYTES_MAX).await?;
        bail!("returned {status}: {}", String::from_utf8_lossy(&why).trim_end())
    };
    let limit = if matches!(port, Port::Cluster(..)) { cluster::TIMEOUT } else { TIMEOUT };
    let begun = tokio::time::timeout(limit, begun).await;
    begun.unwrap_or_else(|_| Err(anyhow!("no response within {limit:?}"))).context(port.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_has_a_port_and_everything_else_is_a_path() {
        let address = |text: &str| Port::Address(text.to_owned());
        for text in ["10.0.0.1:9090", "autoscaler:9090", "[::1]:9090"] {
            assert_eq!(Port::parse(text), address(text));
        }
        for text in ["9090", ":9090", "http://127.0.0.1:9090/"] {
            assert_eq!(Port::parse(text), address("127.0.0.1:9090"));
        }
        for text in ["/run/user/0/zeroscale/1.sock", "1.sock", "./a:b"] {
            assert_eq!(Port::parse(text), Port::Socket(text.into()));
        }
    }
}
