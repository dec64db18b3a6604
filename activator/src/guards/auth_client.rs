//! The HTTP client that calls one auth server.

use crate::config::AuthServers;
use bytes::Bytes;
use http::{Request, Response};
use http_body_util::Empty;
use hyper::body::Incoming;
use hyper_rustls::HttpsConnector;
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::client::legacy::connect::dns::{GaiResolver, Name};
use hyper_util::rt::{TokioExecutor, TokioTimer};
use runtime::tls::client::InMemory;
use std::error::Error;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::OnceCell;
use tower::ServiceExt;
use tower::util::BoxCloneSyncService;

/// No request pays for an idle connection's buffers, so few are kept.
const IDLE_CONNECTIONS_MAX: usize = 64;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Also how long a name's old address stays in use without requests.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);

type Connector = HttpConnector<BoxCloneSyncService<Name, std::vec::IntoIter<SocketAddr>, io::Error>>;

#[derive(Default)]
pub(crate) struct AuthClient {
    pool: OnceCell<Box<Pool>>,
}

enum Pool {
    Plain(Client<Connector, Empty<Bytes>>),
    Tls(Client<HttpsConnector<Connector>, Empty<Bytes>>),
}

impl AuthClient {
    /// The caller sets the timeout.
    pub(crate) async fn send(
        &self,
        request: Request<Empty<Bytes>>,
        allowed: &AuthServers,
        namespace: &Arc<str>,
    ) -> Result<Response<Incoming>, String> {
        let allowed = allowed.clone();
        let namespace = namespace.clone();
        let refusal = move |ip| allowed.refusal(&namespace, ip);
        // The connector does not ask the resolver about an address.
        let literal = request.uri().host().and_then(|host| host.trim_matches(['[', ']']).parse().ok());
        if let Some(cause) = literal.and_then(&refusal) {
            return Err(cause.to_owned());
        }
        let is_tls = request.uri().scheme_str() == Some("https");
        let pool = self.pool.get_or_try_init(|| Pool::new(is_tls, refusal)).await?;
        let send = |request| match &**pool {
            Pool::Plain(client) => client.request(request),
            Pool::Tls(client) => client.request(request),
        };
        let result = match send(request.clone()).await {
            // The server may have closed an idle connection just then.
            Err(error) if !error.is_connect() => send(request).await,
            result => result,
        };
        result.map_err(|error| {
            let causes = std::iter::successors(Some(&error as &dyn Error), |error| (*error).source());
            causes.map(ToString::to_string).collect::<Vec<_>>().join(": ")
        })
    }
}

impl Pool {
    async fn new(
        is_tls: bool,
        refusal: impl Fn(IpAddr) -> Option<&'static str> + Clone + Send + Sync + 'static,
    ) -> Result<Box<Pool>, String> {
        let resolver = GaiResolver::new().map_result(move |found| {
            let addresses: Vec<_> = found?.collect();
            let refused = addresses.iter().find_map(|address| refusal(address.ip()));
            refused.map_or(Ok(addresses.into_iter()), |cause| Err(io::Error::other(cause)))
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
            return Ok(Box::new(Pool::Plain(builder.build(connector))));
        }
        let tls = tokio::task::spawn_blocking(|| InMemory::default().config()).await.map_err(|it| it.to_string())??;
        Ok(Box::new(Pool::Tls(builder.build(HttpsConnector::from((connector, tls))))))
    }
}
