//! What the controller finds out by connecting, because the API does not tell it.

use super::fallback;
use futures::future::{join_all, try_join_all};
use http::{Request, StatusCode};
use http_proxy::client::simple::{SimpleClient, read_body};
use kube_api::name::Name;
use kube_api::names::{ACTIVATOR, WEBHOOK_PORT};
use kube_checks::context::Context;
use kube_checks::inputs::Inputs;
use kube_checks::progress::Latest;
use kube_watch::cluster::pod::PodInfo;
use parking_lot::Mutex;
use std::collections::HashSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

const TIMEOUT: Duration = Duration::from_secs(1);
/// How long an app runs before [`listening`] connects to it. Most apps listen sooner, and are spared that connection.
const LISTEN_AFTER: Duration = Duration::from_secs(5);
const ACTIVATOR_ADMIN_PORT: u16 = 9090;
const ACTIVATOR_POLL: Duration = Duration::from_secs(3);
/// The longest list that is read from an activator. It has room for 50,000 names.
const LIST_BYTES_MAX: usize = 4 << 20;

/// Whether each of the service's activators has opened its ports.
pub(super) async fn activators_listen(inputs: &Inputs<'_>) -> bool {
    let mut addresses = HashSet::new();
    for ip in inputs.activators.chosen.iter().filter_map(|pod| pod.ips.first()) {
        addresses.extend(inputs.scaled.routes().map(|route| SocketAddr::new(*ip, route.activator_port)));
    }
    let connects: Vec<_> = addresses.into_iter().map(TcpStream::connect).collect();
    !connects.is_empty() && matches!(timeout(TIMEOUT, try_join_all(connects)).await, Ok(Ok(_)))
}

/// A pod whose app has no probe of its own and accepts connections, although its sidecar is not ready.
pub(super) async fn listening(inputs: &Inputs<'_>, latest: &Latest) -> Option<Name> {
    let pod = inputs.pods.live().find(|pod| {
        let Some(app) = fallback::waits_for_sidecar(pod) else { return false };
        !app.app_has_probe && latest.age(app.running_since) >= LISTEN_AFTER
    })?;
    let ip = *pod.ips.first()?;
    let port = pod.app_port(&inputs.scaled.route()?.port.target_port)?;
    let accepts = matches!(timeout(TIMEOUT, TcpStream::connect((ip, port))).await, Ok(Ok(_)));
    accepts.then(|| pod.name.clone())
}

/// Whether another replica can reach the API server, or `None` if it does not respond.
/// Only an activator is asked. An autoscaler counts as current if it accepts a connection.
pub(super) async fn is_current(replica: &PodInfo, is_activator: bool) -> Option<bool> {
    let ip = *replica.ips.first()?;
    let exchange = async {
        if !is_activator {
            return TcpStream::connect((ip, WEBHOOK_PORT)).await.ok().map(|_| true);
        }
        let mut client = connect_to_admin_port(replica).await?;
        let response = client.send(Request::get("/api-server")).await.ok()?;
        Some(response.status() != StatusCode::SERVICE_UNAVAILABLE)
    };
    timeout(TIMEOUT, exchange).await.ok()?
}

/// While this replica leads, asks the activators which ready pods they cannot reach, and which services get TLS
/// handshakes.
pub(super) async fn follow_activators(context: Arc<Context>) {
    let Context { cluster, findings, queue, .. } = &*context;
    loop {
        sleep(ACTIVATOR_POLL).await;
        let changed_pods = refresh(&context, &findings.unreachable, "/unreachable").await;
        for pod in changed_pods.iter().filter_map(|name| cluster.pods.get(name)) {
            cluster.services_of(&pod).for_each(|scaled| queue.passes.add(&scaled.name));
        }
        for service in refresh(&context, &findings.handshakes, "/tls-handshakes").await {
            queue.passes.add(&service);
        }
    }
}

/// Replaces `names` with those that any activator lists at `path`. Returns the ones that have come or gone.
async fn refresh(context: &Context, names: &Mutex<HashSet<Name>>, path: &str) -> Vec<Name> {
    let activators = context.cluster.replicas(ACTIVATOR);
    let asked = activators.iter().filter(|pod| pod.is_serving() && context.is_leading());
    let lists = join_all(asked.map(|activator| timeout(TIMEOUT, names_from(activator, path)))).await;
    let new: HashSet<_> = lists.into_iter().filter_map(|list| list.ok()?).flatten().collect();
    let old = std::mem::replace(&mut *names.lock(), new.clone());
    old.symmetric_difference(&new).cloned().collect()
}

/// Returns `None` if the activator gives no list.
async fn names_from(activator: &PodInfo, path: &str) -> Option<Vec<Name>> {
    let mut client = connect_to_admin_port(activator).await?;
    let response = client.send(Request::get(path)).await.ok()?;
    if !response.status().is_success() {
        return None;
    }
    let body = read_body(response, LIST_BYTES_MAX).await.ok()?;
    let names = str::from_utf8(&body).ok()?.lines().filter_map(|line| line.split_once('/'));
    Some(names.map(|(namespace, name)| Name::new(namespace, name)).collect())
}

async fn connect_to_admin_port(activator: &PodInfo) -> Option<SimpleClient> {
    let address = SocketAddr::new(*activator.ips.first()?, ACTIVATOR_ADMIN_PORT);
    SimpleClient::connect(&address.to_string()).await.ok()
}
