//! Namespaces that are restored under another name, or deleted.

use crate::support::*;
use std::time::{Duration, Instant};

#[test]
fn a_restored_copy_never_leads_to_the_original() {
    let original = Namespace::new("restore-b");
    original.deploy(&App::new("web"));
    let port = original.status("web")["binding"]["activatorPort"].take();
    // Its name sorts first, which must not give it the original's port.
    let copy = Namespace::new("restore-a");
    original.restore_into(&copy, &["deployments", "services", "endpoints", "endpointslices"]);
    until("the selector is back", || copy.get("services/web")["spec"]["selector"]["app"] == "web");
    until("the slices are gone", || !copy.leads_to(&original));

    original.restore_into(&copy, &["scaledservices"]);
    until("a port of its own", || {
        let own = copy.status("web")["binding"]["activatorPort"].take();
        own.is_number() && own != port
    });
    copy.until_routed("web");
    assert_eq!(copy.curl("web")["pod"], name(&copy.pods("web")[0]));
    assert_eq!(original.status("web")["binding"]["activatorPort"], port);
    assert_eq!(original.pods("web").len(), 0);
}

#[test]
fn a_namespace_goes_soon_after_its_last_request_has_ended() {
    let ns = Namespace::new("deletion");
    ns.deploy_two_pods();
    let path = format!("/api/v1/namespaces/{}", ns.0);
    let url = format!("{}/15000", ns.address("web"));
    std::thread::scope(|scope| {
        let long = scope.spawn(|| sh(&format!("curl -sSf {url}")));
        until("the request", || (0..4).any(|_| ns.curl("web")["concurrency"] == 2));
        request("DELETE", &path, "").unwrap();
        long.join().unwrap();
    });
    let began = Instant::now();
    until("the namespace is gone", || request("GET", &path, "").is_err());
    println!("figure: the namespace was gone {:.0?} after its last request", began.elapsed());
    // Kubernetes alone would look again 165 s after the deletion.
    assert!(began.elapsed() < Duration::from_secs(100));
}
