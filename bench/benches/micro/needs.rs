//! A round of decisions over 1,000 services that need each other, in which one service wakes or falls asleep.

use autoscaler::{Autoscaler, Config};
use criterion::{BenchmarkId, Criterion};
use model::moment::Moment;
use model::revision::RevisionId;
use model::service::{Dependency, ServiceSpec, ServiceView, Snapshot};
use policy::load::collect::Silence;
use std::sync::Arc;
use std::time::Duration;

const SERVICES: usize = 1000;

pub(crate) fn run(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("needs");
    for edges in [1000, 4000, 16_000, 64_000, 256_000] {
        group.bench_function(BenchmarkId::new("edges", edges), |bencher| {
            let snapshots = snapshots(edges / SERVICES);
            let autoscaler = Autoscaler::new(Config { silence: Silence::Idle, ..Config::default() });
            let mut now = Moment::from_unix_millis(0);
            let mut turns = snapshots.iter().cycle();
            bencher.iter(|| {
                now = now + Duration::from_secs(2);
                autoscaler.apply(turns.next().unwrap(), now);
                autoscaler.tick();
                autoscaler.evaluate_all_due(now)
            });
        });
    }
    group.finish();
}

/// Every service needs `each` others, and so all of them in the end. The two snapshots differ in one that is awake.
fn snapshots(each: usize) -> [Snapshot; 2] {
    let id = |number: usize| RevisionId::new("default", format!("s{}", number % SERVICES));
    let view = |number: usize| {
        let mut spec = ServiceSpec::named(&id(number).name);
        spec.scale.initial_scale = 0;
        let needs = (1..=each).map(|step| Dependency { revision: id(number + step), is_awaited: false }).collect();
        ServiceView { needs, ..ServiceView::new(spec.into(), Moment::default()) }
    };
    let revisions = (0..SERVICES).map(|number| (id(number), Arc::new(view(number)))).collect();
    let asleep = Snapshot { revisions, ..Snapshot::default() };
    let mut awake = asleep.clone();
    awake.revisions.insert(id(0), Arc::new(ServiceView { is_kept_awake: true, ..view(0) }));
    [asleep, awake]
}
