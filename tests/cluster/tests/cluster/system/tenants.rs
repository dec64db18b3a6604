//! Many namespaces of services at zero. Every second namespace admits only its own front end.

use crate::support::*;

const SERVICES_EACH: usize = 100;
/// The services that get requests: the first and the last of each namespace.
const SAMPLED: [usize; 2] = [0, SERVICES_EACH - 1];

struct Tenant {
    ns: Namespace,
    is_restricted: bool,
}

/// Admits the namespace's own `role: front` pods and the activators, as the manual advises.
fn policy() -> Value {
    let front = json!({"podSelector": {"matchLabels": {"role": "front"}}});
    let activators = json!({
        "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": SYSTEM}},
        "podSelector": {"matchLabels": {"app.kubernetes.io/component": "activator"}},
    });
    let spec = json!({
        "podSelector": {"matchExpressions": [{"key": "app", "operator": "Exists"}]},
        "ingress": [{"ports": [{"port": 8080}, {"port": 8012}], "from": [front, activators]}],
    });
    object("networking.k8s.io/v1", "NetworkPolicy", "front", spec)
}

impl Tenant {
    fn new(is_restricted: bool) -> Tenant {
        let ns = Namespace::new("tenant");
        ns.patch("pods/client", json!({"metadata": {"labels": {"role": "front"}}}));
        if is_restricted {
            ns.apply(&policy().to_string());
        }
        Tenant { ns, is_restricted }
    }

    fn add_services(&self) {
        in_parallel(0..SERVICES_EACH, |index| {
            let app = App::new(&format!("app{index}"));
            self.ns.create_all(if SAMPLED.contains(&index) { app } else { app.unproxied() });
        });
    }

    /// Checks who may call a sleeping service, and returns the seconds that it takes to wake.
    fn wake(&self, app: &str, stranger: &Namespace) -> f64 {
        self.ns.until_routed(app);
        let address = self.ns.address(app);
        let curl = format!("curl -sf --connect-timeout 2 -m 60 -o /dev/null -w '%{{time_total}}' {address}");
        let caller = if self.is_restricted {
            assert!(stranger.try_exec(&curl, b"").is_err(), "{} reached {app} in {}", stranger.0, self.ns.0);
            &self.ns
        } else {
            stranger
        };
        assert_eq!(self.ns.get(&format!("deployments/{app}"))["spec"]["replicas"], 0);
        caller.exec(&curl).parse().unwrap()
    }
}

/// The port entries of all copied policies. A network plugin may keep only a few.
fn port_entries() -> usize {
    let copies = list(SYSTEM, "networkpolicies", "zeroscale.dev/callers-of");
    let rules = copies.iter().flat_map(|copy| items(&copy["spec"]["ingress"]));
    rules.map(|rule| items(&rule["ports"]).len()).sum()
}

#[test]
#[ignore = "slow: runs with --slow, or by name"]
fn each_tenant_keeps_its_callers_under_policies() {
    until_settled();
    let tenants: Vec<_> = (0..count(2, 20)).map(|index| Tenant::new(index.is_multiple_of(2))).collect();
    let services = tenants.len() * SERVICES_EACH;
    let began = now();
    tenants.iter().for_each(Tenant::add_services);
    let created = now();
    for tenant in &tenants {
        until("all ScaledServices", || list(&tenant.ns.0, "scaledservices", "").iter().all(is_ready));
    }
    println!("figure: {services} services: created in {:.0} s, ready {:.0} s later", created - began, now() - created);
    until_at_rest();

    let mut seconds = Vec::new();
    // The stranger has the front end's label, but in another namespace. The same pod is refused by the restricted
    // namespaces and served by the others, so a refusal cannot come from a broken client.
    let stranger = Tenant::new(false).ns;
    for tenant in &tenants {
        seconds.extend(SAMPLED.map(|sampled| tenant.wake(&format!("app{sampled}"), &stranger)));
    }
    let (median, slowest) = (median(seconds.clone()), seconds.iter().copied().fold(0.0, f64::max));
    println!("figure: {} cold starts: median {median:.2} s, slowest {slowest:.2} s", seconds.len());

    let entries = port_entries();
    let memory = ["activator", "autoscaler"].map(|it| replicas(it).iter().map(resident_mib).fold(0.0, f64::max));
    println!("figure: {entries} port entries; MiB of the larger activator and autoscaler: {memory:.1?}");
    // The other namespaces share one range. A restricted namespace has its own, which a neighbour's range
    // or the end of the ports may split.
    let restricted = tenants.iter().filter(|tenant| tenant.is_restricted).count();
    assert!((restricted + 1..=2 * restricted + 1).contains(&entries));
}
