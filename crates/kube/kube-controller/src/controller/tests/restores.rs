//! Objects that a backup has brought back.

use super::simulation::{Simulation, deployment, scaled_service, service};
use super::*;
use crate::controller::orphans::{self, Orphan};
use kube_api::names::NO_BACKUP_LABEL;

fn adopted() -> Simulation {
    let mut simulation = Simulation::new(deployment(0), service());
    simulation.create("web", scaled_service());
    simulation.settle();
    simulation
}

#[tokio::test]
async fn what_no_scaled_service_holds_is_an_orphan() {
    let mut simulation = adopted();
    assert_eq!(orphans::find(&simulation.context()), BTreeSet::new());
    let status = simulation.objects["web"]["status"].clone();
    simulation.patch("web", &json!({"metadata": {"finalizers": []}}));
    simulation.delete("web");
    let mut found = orphans::find(&simulation.context());
    assert!(found.remove(&Orphan::Service(Name::new("shop", "web"))));
    assert!(found.contains(&Orphan::Slice(Name::new("shop", OURS))));

    simulation.create("copy", scaled_service());
    simulation.patch("copy", &json!({"status": status}));
    assert_eq!(orphans::find(&simulation.context()), found, "the original's status holds nothing");
    simulation.settle();
    assert_eq!(orphans::find(&simulation.context()), BTreeSet::new());
    assert!(simulation.wakes(&service()["spec"]["ports"][0]));
}

#[test]
fn addresses_are_kept_out_of_backups() {
    let model = Model::at(1, Activator);
    for object in model.slices.values().chain(&model.endpoints) {
        assert_eq!(object["metadata"]["labels"][NO_BACKUP_LABEL], "true");
    }
}
