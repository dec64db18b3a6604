//! No other host, port, default or refused edit leads around an access check.

use crate::auth::basic;
use crate::guards::{always, guarded};
use crate::support::{ALL_TO_A, File, Ingress, Response, echo, encode, pod, revision, upstream};
use tests::support::wire::h1;
use tests::support::*;

const DENIED: &str = "403 address_denied";

async fn with_own_hosts(settings: &str, routes: &[&str]) -> File {
    File { revisions: vec![revision("r", settings, &[pod(echo("r").await, 0).await])], ..File::with(routes).await }
}

#[tokio::test]
async fn a_revisions_own_host_stays_behind_the_checks_of_a_wider_route() {
    let ingress = Ingress::start(&File::default(), &[]).await;
    let open = "{name: open, rules: [{matches: [{pathPrefix: /admin/open}], backends: [{upstream: a}]}]}";
    for (hosts, guards, source) in [
        ("'*'", "192.0.2.1", DENIED),
        ("'*.example'", "192.0.2.1", DENIED),
        ("'*'", "192.0.2.1/33", "503 route_closed"),
    ] {
        let rules = "[{matches: [{pathPrefix: /admin}], backends: [{revision: default/r}]}]";
        let route = format!("{{name: n, hosts: {hosts}, guards: {{allow: {guards}}}, rules: {rules}}}");
        ingress.apply(&with_own_hosts("hosts: [shop.example]", &[&route, open]).await).await;
        for (path, expected) in [("/admin", source), ("/admin/open", "a"), ("/", "r")] {
            assert_eq!(ingress.send(&format!("GET shop.example{path}"), &[]).await.source(), expected, "{route}");
        }
    }
    let elsewhere = "{name: n, guards: {allow: 192.0.2.1}, rules: [{backends: [{upstream: a}]}]}";
    ingress.apply(&with_own_hosts("hosts: [shop.example]", &[elsewhere]).await).await;
    assert_eq!(ingress.send("GET shop.example/", &[]).await.source(), "r", "that route guards another backend");
}

#[tokio::test]
async fn a_revisions_own_host_is_closed_on_a_port_that_its_guarded_route_leaves_out() {
    let route = "{name: n, hosts: h, ports: [SECOND], guards: {allow: 192.0.2.1}, rules: [{backends: [{revision: default/r}]}]}";
    let file = File { listeners: vec!["{port: SECOND}".into()], ..with_own_hosts("hosts: [h]", &[route]).await };
    let ingress = Ingress::start(&file, &[]).await;
    assert_eq!(ingress.send("GET h/", &[]).await.source(), "503 route_closed");
    ingress.process.logged("so h is closed on").await;
}

#[tokio::test]
async fn another_way_to_a_guarded_backend_is_logged() {
    let route = guarded("shop", "{allow: 192.0.2.1}", "revision: default/r");
    let wildcard = "{name: wide, hosts: '*.example', rules: [{backends: [{revision: default/r}]}]}";
    for (settings, other, host) in
        [("hosts: [inner]", ALL_TO_A, "inner"), ("fallback: true", ALL_TO_A, "*"), ("", wildcard, "*.example")]
    {
        let ingress = Ingress::start(&with_own_hosts(settings, &[&route, other]).await, &[]).await;
        ingress.process.logged(&format!("routes[shop]: its access check does not cover {host}/ on port")).await;
    }
}

#[tokio::test]
async fn only_a_rule_of_the_same_host_serves_an_auth_request() {
    let ingress = Ingress::start(&File::default(), &[]).await;
    let granting = always(200).await;
    for (own, of_server, source) in [
        ("a.x", "a.x", "a"),
        ("'*.x'", "a.x", "a"),
        ("'*.x'", "'*.x'", "a"),
        ("a.x", "'*.x'", "503 auth_unavailable"),
        ("a.x", "'*'", "503 auth_unavailable"),
        ("'*.x'", "'*'", "503 auth_unavailable"),
    ] {
        let rules = "[{matches: [{pathPrefix: /admin}], backends: [{upstream: a}]}]";
        let route = format!("{{name: n, hosts: {own}, guards: {{externalAuth: {{url: /auth}}}}, rules: {rules}}}");
        let rules = "[{matches: [{pathPrefix: /auth}], backends: [{upstream: server}]}]";
        let server = format!("{{name: server, hosts: {of_server}, rules: {rules}}}");
        let mut file = File::with(&[&route, &server]).await;
        file.upstreams.push(upstream("server", &[granting]));
        ingress.apply(&file).await;
        assert_eq!(ingress.send("GET a.x/admin", &[]).await.source(), source, "{own} and {of_server}");
    }
    ingress.process.logged("no rule for a.x serves its auth request to /auth").await;
    let rules = "[{matches: [{pathPrefix: /admin}], backends: [{upstream: a}]}]";
    let route = format!("{{name: n, guards: {{externalAuth: {{url: /auth}}}}, rules: {rules}}}");
    ingress.apply(&with_own_hosts("fallback: true", &[&route]).await).await;
    assert_eq!(ingress.send("GET a.x/admin", &[]).await.source(), "503 auth_unavailable", "a fallback is no rule");
}

#[tokio::test]
async fn a_mistake_in_the_hosts_leaves_the_guarded_host_closed() {
    let mut file = File::with(&[ALL_TO_A, &guarded("h", "{allow: 192.0.2.1}", "upstream: a")]).await;
    let ingress = Ingress::start(&file, &[]).await;
    file.routes[1] = file.routes[1].replace("hosts: h", "hosts: 'http://h'");
    ingress.apply(&file).await;
    assert_eq!(ingress.send("GET h/", &[]).await.source(), "503 route_closed");
}

#[tokio::test]
async fn a_file_that_is_refused_still_closes_the_routes_whose_checks_it_changes() {
    let routes = ["edited", "same"].map(|host| guarded(host, "{allow: 127.0.0.0/8}", "upstream: a"));
    let file = File::with(&[&routes[0], &routes[1]]).await;
    let ingress = Ingress::start(&file, &[]).await;
    let text = std::fs::read_to_string(&ingress.files.snapshots).unwrap();
    let text = text.replacen("127.0.0.0/8", "192.0.2.1", 1).replacen("pods: [", "pods: [7, ", 1);
    write_atomically(&ingress.files.snapshots, &text);
    ingress.until(async || ingress.send("GET edited/", &[]).await.source() == "503 route_closed").await;
    assert_eq!(ingress.send("GET same/", &[]).await.source(), "a");
    ingress.apply(&file).await;
    assert_eq!(ingress.send("GET edited/", &[]).await.source(), "a");
}

#[tokio::test]
async fn a_password_is_not_asked_for_in_clear_text_where_tls_is_served() {
    let ingress = Ingress::start(&File::default(), &[]).await;
    ingress.issue("pair", "tls");
    write_atomically(&ingress.files.snapshots.with_file_name("users"), "ann:{PLAIN}right\n");
    let auth = "basicAuth: {file: users}";
    let routes = [("tls", ""), ("plain", ""), ("chosen", ", httpsRedirect: false")]
        .map(|(host, more)| guarded(host, &format!("{{{auth}{more}}}"), "upstream: a"));
    let mut file = File::with(&routes.each_ref().map(String::as_str)).await;
    let certificates = "[{hosts: [tls, chosen], certificate: pair.crt, key: pair.key}]";
    file.listeners.push(format!("{{port: SECOND, publicPort: 8443, certificates: {certificates}}}"));
    ingress.apply(&file).await;
    for password in [None, Some(basic("ann:wrong"))] {
        let headers = Vec::from_iter(password.as_deref().map(|value| ("authorization", value)));
        for response in ingress.send_each_way("GET tls/x", &headers).await {
            assert_eq!((response.status, response.header("location")), (308, "https://tls:8443/x"));
        }
        for host in ["plain", "chosen"] {
            assert_eq!(ingress.send(&format!("GET {host}/"), &headers).await.status, 401, "{host}");
        }
    }
    let signed_in = encode("GET tls/", &[("authorization", &basic("ann:right"))]);
    assert_eq!(Response::from(h1::fetch(ingress.http, signed_in.as_bytes()).await.unwrap()).source(), "a");
}
