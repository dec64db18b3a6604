//! The time until a new route serves, and memory, with many routes.

use super::*;
use std::time::{Duration, Instant};

const ROUTES_PER_SERVICE: usize = 10;

/// Polls until the host is served. Before that only 404 is allowed.
fn until_served(agent: &ureq::Agent, address: &str, host: &str) {
    let began = Instant::now();
    loop {
        let mut response = agent.get(format!("http://{address}/")).header("host", host).call().unwrap();
        let body = response.body_mut().read_to_string().unwrap();
        if response.status() == 200 {
            return;
        }
        assert!(response.status() == 404 && began.elapsed().as_secs() < 60, "{host}: {} {body}", response.status());
        std::thread::sleep(Duration::from_millis(1));
    }
}

#[test]
#[ignore = "slow: runs with --slow, or by name"]
fn a_new_route_serves_at_once_and_memory_stays_flat_on_own_node() {
    enable();
    let (ns, routes) = (Namespace::new("many-routes"), count(200, 5000));
    let (address, services) = (ns.gateway(&[http_listener()]), routes / ROUTES_PER_SERVICE);
    let app = ns.deploy_plain();
    in_parallel(0..services, |index| {
        let headless = json!({"metadata": {"name": format!("web{index}")}, "spec": {"clusterIP": "None"}});
        ns.create("services", &merged(app.service.clone(), headless)).unwrap();
    });
    until("the Services' slices", || list(&ns.0, "endpointslices", "").len() > services);
    let create = |index: usize| {
        let (host, backend) =
            (format!("host{index}.test"), json!({"name": format!("web{}", index % services), "port": 80}));
        let route = http_route(&host, json!({"hostnames": [host], "rules": [{"backendRefs": [backend]}]}));
        ns.create("httproutes", &route).unwrap();
        host
    };
    let memory = || replicas("activator").iter().map(resident_mib).fold(0.0, f64::max);
    in_parallel(0..routes, |index| _ = create(index));
    let (step, rounds, mut mib) = (routes / 5, count(2, 5), vec![memory()]);
    for round in 0..rounds {
        in_parallel(round * step..(round + 1) * step, |index| {
            request("DELETE", &path(&ns.0, &format!("httproutes/host{index}.test")), "").unwrap();
            create(routes + index);
        });
        mib.push(memory());
    }
    until("the count of routes", || ns.get("gateways/edge")["status"]["listeners"][0]["attachedRoutes"] == routes);
    until_at_rest();
    ns.until_status(&format!("{address}/"), 404);

    let agent = ureq::Agent::config_builder().http_status_as_error(false).proxy(None).build().into();
    let (mut from_sent, mut from_stored) = (Vec::new(), Vec::new());
    for index in 0..count(5, 101) {
        let (sent, host, stored) = (Instant::now(), create(2 * routes + index), Instant::now());
        until_served(&agent, &address, &host);
        from_sent.push(sent.elapsed());
        from_stored.push(stored.elapsed());
        ns.until_route(&host, "Accepted", "Accepted");
    }
    let [from_sent, from_stored] = [from_sent, from_stored].map(|mut times| {
        times.sort();
        times[times.len() / 2]
    });
    println!(
        "figure: {routes} routes: a new one serves {from_sent:.1?} after its write was sent, {from_stored:.1?} after it returned"
    );
    println!(
        "figure: activator MiB, then after each {step} replaced routes: {mib:.1?}; leader {:.1}",
        resident_mib(&leader().unwrap())
    );
    assert!(mib.iter().all(|mib| *mib <= 64.0) && mib[rounds] <= 1.1 * mib[1]);
    assert!(!is_full() || from_sent <= Duration::from_millis(50));
}
