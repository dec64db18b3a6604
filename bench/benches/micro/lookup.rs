//! The revision that a request is for, in an activator that has taken in a
//! snapshot of many.

use activator::config::{AuthServers, Config};
use activator::{Activator, Links, Sockets};
use criterion::Criterion;
use http_proxy::message::trust::Trust;
use http_proxy::server::worker::{Worker, Workers};
use model::moment::Moment;
use model::revision::RevisionId;
use model::service::{Holding, Routes, ServiceView, Snapshot};
use runtime::net::fds::Budget;
use runtime::shutdown::Shutdown;
use runtime::telemetry::stats;
use std::hint::black_box;
use std::sync::Arc;
use tokio::net::TcpListener;
use tokio::sync::watch;

pub(crate) fn run(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("lookup");
    for count in [10, 10_000] {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
        let shutdown = Shutdown::new();
        let activator = runtime.block_on(with(count, &shutdown));
        let hosts: Vec<String> = (0..count).map(host).collect();
        // Far apart in memory, as requests of many clients are.
        let mut number = 0;
        group.bench_function(format!("of {count}"), |bencher| {
            bencher.iter(|| {
                number = (number + 7919) % hosts.len();
                assert!(black_box(activator.revision_for_host(&hosts[number])).is_some());
            });
        });
        shutdown.stop();
    }
    group.finish();
}

/// An activator that has taken in this many revisions.
async fn with(count: usize, shutdown: &Shutdown) -> Activator {
    let (holding, mut taken_in) = watch::channel(Arc::new(Holding::default()));
    let (sink, _) = stats::link();
    let activator = Activator::new(Config::new("bench", Trust::nobody(), AuthServers::Nowhere), sink, holding);
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let (world, seen) = watch::channel(Arc::new(snapshot(count)));
    let links = Links { snapshots: seen, workers: Workers::only(Worker::here(shutdown, Budget::unlimited())) };
    tokio::spawn(activator::run(
        activator.clone(),
        Sockets { serving: vec![listener.into()] },
        links,
        shutdown.clone(),
    ));
    taken_in.wait_for(|held| held.version == 1).await.expect("it runs");
    drop(world);
    activator
}

fn host(number: usize) -> String {
    format!("service-{number:05}.default.example.com")
}

fn snapshot(count: usize) -> Snapshot {
    let spec = Arc::new(super::decision::spec());
    let view = Arc::new(ServiceView::new(spec, Moment::from_unix_millis(0)));
    let id = |number| RevisionId::new("default", format!("service-{number:05}-00001"));
    let revisions = (0..count).map(|number| (id(number), view.clone())).collect();
    let hosts = (0..count).map(|number| (Arc::from(host(number)), id(number))).collect();
    Snapshot { version: 1, revisions, routes: Routes { hosts, fallback: None } }
}
