use http::{Method, Response, StatusCode};
use http_proxy::body::Body;
use http_proxy::client::delivery::Delivery;
use http_proxy::message::request::RequestHead;
use http_proxy::server::callee::Callee;
use http_proxy::server::handled::Handled;
use http_proxy::server::worker::Worker;
use policy::admission::retry::Repeat;
use runtime::net::fds::Budget;
use runtime::shutdown::Shutdown;
use std::net::SocketAddr;
use std::sync::Arc;
use supervisor::config::Check;

/// A sidecar that only responds to probes, with the status of its app's readiness path.
pub(crate) fn probing(app: SocketAddr, readiness: Check) -> Arc<Callee> {
    let shutdown = Shutdown::new();
    let worker = Worker::here(&shutdown, Budget::unlimited());
    Callee::new(
        move |client, _, _| {
            let Check::Http { path, .. } = &readiness else { panic!("{readiness:?} needs no sidecar") };
            let mut head = RequestHead::new(Method::GET, path);
            head.set_host(&app.to_string());
            let pool = client.worker.pool().clone();
            Box::pin(async move {
                let reply = pool.forward(app, &mut head, Body::empty(), &mut Delivery::new(Repeat::Never)).await;
                let status = reply.map_or(StatusCode::SERVICE_UNAVAILABLE, |reply| reply.head.status());
                Handled::Reply(Response::builder().status(status).body(Body::empty()).unwrap().into())
            })
        },
        shutdown,
        worker,
    )
}
