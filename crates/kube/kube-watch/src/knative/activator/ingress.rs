//! Serves KIngresses while the public ingress Service exists. It is installed together with the
//! permissions that they need, so an activator with only Knative's role never asks for more.

use super::Config;
use super::objects::Objects;
use super::status::Writer;
use crate::routing::knative::{self as publish, Links};
use kube_api::client::Clients;
use kube_api::names;
use routes::config::RouteConfig;
use std::sync::Arc;

pub(super) async fn run(clients: Clients, objects: Arc<Objects>, config: Config, mut links: Links) {
    objects.synced().await;
    let mut replicas = objects.ingress.subscribe();
    loop {
        if replicas.borrow().is_none() {
            let version = links.routes.borrow().version + 1;
            links.routes.send_replace(Arc::new(RouteConfig { version, ..RouteConfig::default() }));
            links.states.send_replace(Arc::default());
            let _ = replicas.wait_for(Option::is_some).await;
        }
        tracing::info!(class = names::KNATIVE_INGRESS_CLASS, "serving KIngresses");
        let writer = Writer::new(&clients, &config);
        let states = links.states.subscribe();
        tokio::select! {
            () = publish::run(&clients, &mut links) => {}
            () = writer.run(states, objects.ingress.subscribe()) => {}
            () = async { drop(replicas.wait_for(Option::is_none).await) } => {}
        }
        tracing::info!(service = names::INGRESS, "the Service is gone; no longer serving KIngresses");
    }
}
