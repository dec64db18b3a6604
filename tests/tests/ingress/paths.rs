//! No spelling of a path or a header name gets past a rule.

use crate::support::{File, Ingress};
use tests::support::wire::h1;

const ROUTE: &str = "{name: r, hosts: h, rules: [\
    {matches: [{pathPrefix: /admin}, {pathPrefix: '/caf%C3%A9'}, {path: '/a@b'}, {headers: {x-beta: on}}], redirect: {path: /}}, \
    {matches: [{pathPrefix: /public}, {pathPrefix: /api/v1}, {pathPrefix: '/g%2Fp'}], backends: [{upstream: a}]}, \
    {matches: [{pathPrefix: /old/x}], rewrite: {pathPrefix: /a/much/longer/prefix}, backends: [{upstream: a}]}, \
    {matches: [{path: /same}], requestHeaders: {remove: [x-user], set: {x-role: guest}}, backends: [{upstream: b}]}, \
    {requestHeaders: {remove: [x-user], set: {x-role: guest}}, backends: [{upstream: b}]}]}";

#[tokio::test]
async fn the_app_gets_the_path_that_matched_or_nothing() {
    let ingress = Ingress::start(&File::with(&[ROUTE]).await, &[]).await;
    let dots = "/public/..%2Fs /public/..%2fs /public/%2e%2e%5Cs /public/..\\s /public/..;/s /public/..;x=1/s /public/..%3B/s \
                /public/a%2F.. /public/a%5c..%5c..%5cs /.%2Fadmin /.;/admin";
    let separators =
        "/admin%2Fx /%2fadmin /admin\\x /admin;x/y /;x/admin /;a%2Fb/admin //host/admin /\\host/admin /public%2Fx";
    let refused = dots.split_whitespace().chain(separators.split(' ')).map(|path| (path, "400 malformed", ""));
    let redirected =
        "//admin ///admin/x /caf%c3%a9 /café/x /a%40b /%61dmin".split(' ').map(|path| (path, "302 redirect", ""));
    let unchanged = ["/public/a%2Fb", "/public/a..%2f..b//c;d=e", "/public/%2F.x?q=/..%2F", "/g%2fp/x"]
        .map(|path| (path, "a", path));
    let others = [
        ("//public/x", "a", "/public/x"),
        ("/api//v1//x", "a", "/api/v1//x"),
        ("/old//x/y%2Fz", "a", "/a/much/longer/prefix/y%2Fz"),
        ("//other//x", "b", "//other//x"),
        ("/same;jsessionid=1", "b", "/same;jsessionid=1"),
        ("/100%", "b", "/100%25"),
        ("/100%2", "b", "/100%252"),
    ];
    for (path, source, target) in refused.chain(redirected).chain(unchanged).chain(others) {
        for response in ingress.send_each_way(&format!("GET h{path}"), &[]).await {
            assert_eq!((&*response.source(), &*response.seen("target")), (source, target), "{path}");
        }
    }
    assert_eq!(ingress.send("GET h/public/<#/../../admin", &[]).await.status, 400);
}

#[tokio::test]
async fn a_target_that_grows_too_long_is_refused() {
    let ingress = Ingress::start(&File::with(&[ROUTE]).await, &[]).await;
    for start in ["/admin/%x?", "/old/x?"] {
        let request = format!("GET {start:a<65534} HTTP/1.1\r\nhost: h\r\n\r\n");
        assert_eq!(h1::fetch(ingress.http, request.as_bytes()).await.unwrap().status, 414, "{start}");
    }
}

#[tokio::test]
async fn an_underscore_skips_no_filter_rule_or_trust() {
    let ingress = Ingress::start(&File::with(&[ROUTE]).await, &[("ZEROSCALE_TRUSTED_PROXIES", "127.0.0.0/8")]).await;
    for name in ["X_User", "x_role", "x_beta", "x_forwarded_for", "x-forwarded_proto", "x_real_ip", "x_request_id"] {
        for response in ingress.send_each_way("GET h/", &[(name, "on"), ("api_key", "kept")]).await {
            assert_eq!([response.seen(&name.to_lowercase()), response.seen("api_key")], ["", "kept"], "{name}");
        }
    }
}
