//! Databases with several members and volume claims.

use crate::support::*;

#[test]
fn a_database_keeps_its_claims_its_members_and_a_refused_app_on_own_node() {
    let ns = Namespace::new("stateful");
    ns.add_volumes(2);
    let database = App::database(&ns, 2);
    ns.apply(&database.workload.to_string());
    ns.until_pods("db", 2);
    let claims = ns.claims();
    ns.set_claim_policy("Delete");

    let needs = json!({"needs": [{"name": "db", "ready": true}]});
    ns.apply(&database.scaled.to_string());
    ns.deploy(&App::new("api").scaled(needs.clone()));
    assert_contains(&ns.until_reason("db", "Compatible", "DeletesClaims"), "never scaled down");
    until("the autoscaler wants no pod", || ns.why("db").contains(": 0 pods"));
    ns.patch("scaledservices/db", json!({"spec": {"pausedReplicas": 0}}));
    ns.until_reason("db", "Paused", "DeletesClaims");
    ns.patch("scaledservices/db", json!({"spec": {"pausedReplicas": null}}));
    ns.set_claim_policy("Retain");
    ns.until_pods("db", 0);

    let refused = App::new("web").workload(json!({"replicas": 1})).scaled(needs);
    ns.apply(&refused.scaled(json!({"timeouts": {"total": "0s"}})).yaml());
    ns.until_reason("web", "Ready", "InvalidSpec");
    ns.until_pods("db", 2);
    assert_contains(&ns.why("db"), "needed by web");
    ns.kubectl("scale deployment web --replicas 0");
    ns.until_pods("db", 0);
    assert_eq!(ns.claims(), claims);
}
