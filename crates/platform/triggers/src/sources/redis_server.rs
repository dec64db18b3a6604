//! The connection that `redis` and `redis-streams` share.

use crate::failure::Failure;
use crate::fields::{Fields, boolean, invalid};
use crate::network::{self, Network};
use crate::trigger::Invalid;
use redis::aio::MultiplexedConnection;
use redis::{AsyncConnectionConfig, ConnectionAddr, IntoConnectionInfo, RedisConnectionInfo, RedisError};
use runtime::tls::client::InMemory;
use rustls::ClientConfig;
use std::sync::Arc;
use tokio::io::AsyncReadExt;

/// The keys that [`Settings::new`] reads from the metadata alone.
pub(super) const SETTINGS: &[&str] = &["databaseIndex", "enableTLS", "unsafeSsl", "timeout"];
/// The keys that it reads as connection settings.
pub(super) const PARAMETERS: &[&str] =
    &["address", "addresses", "host", "hosts", "port", "ports", "username", "password", "tls", "ca", "cert", "key"];
/// Bytes that one poll reads. The client library has no limit of its own.
const REPLIES_MAX: u64 = 4 << 20;

/// A server's address and credentials.
pub(crate) struct Settings {
    host: String,
    port: u16,
    login: RedisConnectionInfo,
    tls: Option<InMemory>,
}

/// [`Settings`] that are ready to connect.
pub(crate) struct Server {
    settings: Settings,
    tls: Option<Arc<ClientConfig>>,
    network: Network,
}

impl Settings {
    pub(super) fn new(fields: Fields<'_>) -> Result<Settings, Invalid> {
        let (key, address) = match (fields.either("address", "addresses")?, fields.either("host", "hosts")?) {
            (Some(address), _) => ("address", address.trim().to_owned()),
            (None, Some(host)) => {
                let port = fields.either("port", "ports")?.unwrap_or("6379").trim();
                let port: u16 = port.parse().map_err(|_| invalid("port", "must be a port number"))?;
                let host = network::unbracketed(host.trim());
                ("host", if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") })
            }
            (None, None) => return Err(invalid("address", "is required, or else `host` and `port`")),
        };
        let malformed = || invalid(key, "must name one server, as in redis:6379 or redis://redis:6379/0");
        let (scheme, rest) = address.split_once("://").unwrap_or(("redis", &address));
        let info = format!("redis://{rest}").into_connection_info().map_err(|_| malformed())?;
        let (ConnectionAddr::Tcp(host, port), "redis" | "rediss") = (info.addr(), scheme) else {
            return Err(malformed());
        };
        if host.contains(',') {
            return Err(malformed());
        }

        let mut login = info.redis_settings().clone().set_skip_set_lib_name();
        if let Some(username) = fields.parameter("username")? {
            login = login.set_username(username);
        }
        if let Some(password) = fields.parameter("password")? {
            login = login.set_password(password);
        }
        if let Some(database) = fields.count("databaseIndex")? {
            login = login.set_db(database.into());
        }
        let tls = network::tls_settings(fields, ["ca", "cert", "key"])?;
        let by_parameter = fields.parameter("tls")?.map_or(Ok(false), |text| boolean("tls", text))?;
        let secure = fields.flag("enableTLS")? || by_parameter || scheme == "rediss" || network::has_certificates(&tls);
        Ok(Settings { host: host.clone(), port: *port, login, tls: secure.then_some(tls) })
    }

    pub(super) fn secrets(&self) -> Vec<String> {
        [self.login.username(), self.login.password()].into_iter().flatten().map(str::to_owned).collect()
    }

    pub(super) async fn open(mut self, network: Network) -> Result<Server, Failure> {
        let tls = match self.tls.take() {
            Some(settings) => Some(Arc::new(network::tls_config(settings).await?)),
            None => None,
        };
        Ok(Server { settings: self, tls, network })
    }
}

impl Server {
    /// Runs `commands` on a new connection. A kept one would often have been closed for being idle, and
    /// could still point to the old primary after a failover.
    pub(super) async fn run<F: Future<Output = Result<u64, Failure>>>(
        &self,
        commands: impl FnOnce(MultiplexedConnection) -> F,
    ) -> Result<u64, Failure> {
        let Settings { host, port, login, .. } = &self.settings;
        let stream = self.network.connect(host, *port, self.tls.clone()).await;
        let (reader, writer) = tokio::io::split(stream.map_err(|error| Failure::caused_by("cannot connect", &error))?);
        let stream = tokio::io::join(reader.take(REPLIES_MAX), writer);
        // The poll's timeout covers everything.
        let config = AsyncConnectionConfig::new().set_response_timeout(None);
        let (connection, driver) = MultiplexedConnection::new_with_config(login, stream, config).await?;
        let driver = async {
            driver.await;
            std::future::pending().await
        };
        tokio::select! {
            result = commands(connection) => result,
            never = driver => never,
        }
    }
}

impl From<RedisError> for Failure {
    fn from(error: RedisError) -> Failure {
        if error.is_connection_dropped() {
            Failure::new(format!("Redis closed the connection or sent more than {} MiB", REPLIES_MAX >> 20))
        } else if error.code().is_some() || error.kind() == redis::ErrorKind::AuthenticationFailed {
            Failure::quoting("Redis refused", &error.to_string())
        } else {
            // The library's message would quote the reply, which may be the user's data.
            Failure::new("the server's reply is not what Redis sends")
        }
    }
}
