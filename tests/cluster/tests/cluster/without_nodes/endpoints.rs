//! What readers of a Service's endpoints see.

use super::*;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{BufRead, BufReader};
use std::time::{Duration, Instant};

#[test]
fn traefik_2_keeps_a_busy_service_awake_and_wakes_it_and_prometheus_does_neither() {
    install();
    let ns = namespace("traefik");
    let traefik = Traefik::start(2, &ns);
    let prometheus = Prometheus::start(&ns);
    adopt(&ns, &App::new("web").scaled(json!({"scaling": {"targetBurstCapacity": 0}})));
    assert_contains(&ns.until_reason("web", "Ready", "Managed"), "the Endpoints object leads to the activators");
    ns.until_reason("web", "Compatible", "NoWarnings");
    until("a wake-up through Traefik", || traefik.get().is_ok());
    let report = traefik.under_load(|| {
        let began = Instant::now();
        prometheus.until_scraping(&ns.until_pods("web", 1));
        // An idle service would be at zero after its window and grace, 8 s.
        until("two windows", || {
            assert_eq!(ns.get("deployments/web")["spec"]["replicas"], 1);
            began.elapsed() > Duration::from_secs(12)
        });
    });
    assert_none_lost("Traefik 2", &report);
    ns.until_pods("web", 0);
    prometheus.until_scraping(&[]);
    assert_eq!(ns.get("deployments/web")["spec"]["replicas"], 0);
    traefik.get().unwrap();
}

#[test]
fn only_a_scrape_of_the_activators_own_address_is_kept_from_the_app() {
    install();
    let ns = namespace("scrape");
    adopt(&ns, &App::new("web"));
    let port = ns.status("web")["binding"]["activatorPort"].take();
    let url = format!("http://{}:{port}/metrics", address(&replicas("activator")[0]));
    let scrape = ("x-prometheus-scrape-timeout-seconds", "10");
    assert_eq!(fetch(&url, &[scrape]).unwrap(), "");
    assert!(ns.pods("web").is_empty());
    for headers in [&[][..], &[scrape, ("host", "10.96.0.9:80")], &[scrape, ("x-forwarded-for", "192.0.2.1")]] {
        assert_contains(&fetch(&url, headers).unwrap(), "fixture_info");
    }
}

#[test]
fn no_endpoint_turns_from_terminating_to_ready_and_one_is_always_ready() {
    install();
    let ns = namespace("terminating");
    adopt(&ns, &with_pods(2));
    ns.until_pods("web", 2);
    // Without a version, the watch ends with an error unless the server's cache catches up with etcd within 3 s.
    let watched = path(&ns.0, "endpointslices?watch=true&resourceVersion=0");
    let url = std::env::var("ZEROSCALE_TEST_API").unwrap() + &watched;
    let watch = ureq::get(url).config().proxy(None).build().call().unwrap();
    for (capacity, path) in [(0, "direct"), (-1, "activator")].into_iter().cycle().take(5) {
        ns.patch("scaledservices/web", json!({"spec": {"scaling": {"targetBurstCapacity": capacity}}}));
        until("the path", || ns.status("web")["path"] == path);
    }
    let metadata = json!({"name": "end"});
    ns.create("endpointslices", &json!({"metadata": metadata, "addressType": "IPv4"})).unwrap();

    let mut slices = BTreeMap::new();
    let mut terminating = BTreeSet::new();
    let mut switches = 0;
    for event in BufReader::new(watch.into_body().into_reader()).lines().map(|line| parse(&line.unwrap())) {
        let slice = &event["object"];
        if name(slice) == "end" {
            break;
        }
        slices.insert(name(slice).to_owned(), if event["type"] == "DELETED" { Value::Null } else { slice.clone() });
        let with = |condition: &str| {
            let endpoints = slices.values().flat_map(|slice| items(&slice["endpoints"]));
            let matching = endpoints.filter(|it| it["conditions"][condition] == true);
            matching.map(|it| it["addresses"].to_string()).collect::<BTreeSet<_>>()
        };
        assert!(with("ready").is_disjoint(&terminating), "{event}");
        assert!(switches == 0 || !with("ready").is_empty(), "{event}");
        switches += usize::from(!with("terminating").is_subset(&terminating));
        terminating = with("terminating");
    }
    assert_eq!(switches, 5);
}
