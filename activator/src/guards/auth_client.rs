//! The HTTP client that calls one auth server.

use crate::config::AuthServers;
use bytes::Bytes;
use http::header::{AUTHORIZATION, CONNECTION, HeaderValue};
use http::{Request, Response};
use http_body_util::Empty;
use http_proxy::message::login;
use hyper::body::Incoming;
use hyper_rustls::HttpsConnector;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::client::legacy::connect::dns::Name;
use hyper_util::client::legacy::{Client, ResponseFuture};
use hyper_util::rt::{TokioExecutor, TokioTimer};
use runtime::net::dns;
use runtime::tls::client::InMemory;
use std::error::Error;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::OnceCell;
use tower::util::BoxCloneSyncService;
use tower::{ServiceExt, service_fn};

/// Few idle connections are kept, because their buffers do not count towards any request's memory.
const IDLE_CONNECTIONS_MAX: usize = 64;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long an idle connection is kept, even if the server's name resolves to another address by then.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);

type Connector = HttpConnector<BoxCloneSyncService<Name, std::vec::IntoIter<SocketAddr>, io::Error>>;

#[derive(Default)]
pub(crate) struct AuthClient {
    /// The connections to the server. The pool is created at the first request.
    pool: OnceCell<Box<Pool>>,
}

enum Pool {
    Plaintext(Client<Connector, Empty<Bytes>>),
    Tls(Client<HttpsConnector<Connector>, Empty<Bytes>>),
}

impl AuthClient {
    /// Sends `request`, unless `allowed` refuses the server's address for `namespace`. The caller must apply a timeout.
    pub(crate) async fn send(
        &self,
        mut request: Request<Empty<Bytes>>,
        allowed: &AuthServers,
        namespace: &Arc<str>,
    ) -> Result<Response<Incoming>, String> {
        // The pool's resolver checks the addresses of a name, but a host that is an IP address bypasses the resolver.
        if let Some(host) = request.uri().host()
            && let Ok(address) = host.trim_matches(['[', ']']).parse()
            && let Some(cause) = allowed.refusal(namespace, address)
        {
            return Err(cause.to_owned());
        }
        let is_tls = request.uri().scheme_str() == Some("https");
        let pool = self.pool.get_or_try_init(|| Pool::new(is_tls, allowed.clone(), namespace.clone())).await?;
        if request.headers().get_all(AUTHORIZATION).iter().any(|value| login::is_connection_bound(value.as_bytes())) {
            // The server might otherwise admit the next client on this connection.
            request.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
        }
        let result = match pool.send(request.clone()).await {
            // The request is retried once, because the server may have just closed an idle connection.
            Err(error) if !error.is_connect() => pool.send(request).await,
            result => result,
        };
        result.map_err(|error| describe_with_causes(&error))
    }
}

impl Pool {
    /// Creates a pool whose resolver refuses a name unless all of its addresses are allowed.
    async fn new(is_tls: bool, allowed: AuthServers, namespace: Arc<str>) -> Result<Box<Pool>, String> {
        let lookup = service_fn(|name: Name| async move { dns::lookup(name.as_str(), 0).await });
        let resolver = lookup.map_result(move |resolved| {
            let addresses: Vec<SocketAddr> = resolved?;
            match addresses.iter().find_map(|address| allowed.refusal(&namespace, address.ip())) {
                Some(cause) => Err(io::Error::other(cause)),
                None => Ok(addresses.into_iter()),
            }
        });
        let mut connector = HttpConnector::new_with_resolver(BoxCloneSyncService::new(resolver));
        connector.set_nodelay(true);
        connector.set_connect_timeout(Some(CONNECT_TIMEOUT));
        connector.enforce_http(false);
        let mut builder = Client::builder(TokioExecutor::new());
        builder
            .pool_timer(TokioTimer::new())
            .pool_idle_timeout(IDLE_TIMEOUT)
            .pool_max_idle_per_host(IDLE_CONNECTIONS_MAX);
        if !is_tls {
            return Ok(Box::new(Pool::Plaintext(builder.build(connector))));
        }
        let loading = tokio::task::spawn_blocking(|| InMemory::default().config());
        let tls_config = loading.await.map_err(|error| error.to_string())??;
        Ok(Box::new(Pool::Tls(builder.build(HttpsConnector::from((connector, tls_config))))))
    }

    fn send(&self, request: Request<Empty<Bytes>>) -> ResponseFuture {
        match self {
            Pool::Plaintext(client) => client.request(request),
            Pool::Tls(client) => client.request(request),
        }
    }
}

/// Joins the messages of `error` and of all its sources.
fn describe_with_causes(error: &dyn Error) -> String {
    let causes = std::iter::successors(Some(error), |error| (*error).source());
    causes.map(ToString::to_string).collect::<Vec<_>>().join(": ")
}
