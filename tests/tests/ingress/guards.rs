//! The guards that decide at once.

use crate::support::{File, Ingress, Response, encode, revision};
use tests::support::wire::{h1, h2c};
use tests::support::*;

const WAKES: &str = "zeroscale_activator_wakes_total";
const BEHIND_PROXY: [(&str, &str); 1] = [("ZEROSCALE_TRUSTED_PROXIES", "127.0.0.0/8")];

pub(crate) fn guarded(host: &str, guards: &str, backend: &str) -> String {
    format!("{{name: {host}, hosts: {host}, guards: {guards}, rules: [{{backends: [{{{backend}}}]}}]}}")
}

async fn serving(guards: &str, variables: &[(&str, &str)]) -> Ingress {
    let routes = [guarded("a", guards, "upstream: a"), guarded("r", guards, "revision: default/r")];
    Ingress::start(&File::with(&[&routes[0], &routes[1]]).await, variables).await
}

fn chunked(host: &str, bytes: usize) -> Vec<u8> {
    let chunks = "x"
        .repeat(bytes)
        .into_bytes()
        .chunks(1000)
        .map(|it| format!("{:x}\r\n{}\r\n", it.len(), "x".repeat(it.len())))
        .collect::<String>();
    (encode(&format!("POST {host}/"), &[("transfer-encoding", "chunked")]) + &chunks + "0\r\n\r\n").into()
}

#[tokio::test]
#[ignore = "floods a core"]
async fn a_thousand_requests_that_a_guard_stops_are_counted_and_wake_nothing() {
    let denying = always(401).await;
    let cases = [
        ("{allow: 192.0.2.0/24}", "403 address_denied"),
        ("{deny: [127.0.0.0/8]}", "403 address_denied"),
        ("{maxBodySize: 1}", "413 body_too_large"),
        ("{basicAuth: {file: users}}", "401 unauthorized"),
        ("{basicAuth: {file: absent}}", "503 route_closed"),
        (&format!("{{externalAuth: {{url: 'http://{denying}'}}}}"), "401 unauthorized"),
        ("{responses: [{pathPrefix: /.*, status: 404}]}", "404 static_answer"),
        ("{cors: {allowOrigins: '*'}}", "204 cors_preflight"),
        ("{httpsRedirect: true}", "308 redirect"),
    ];
    let ingress = Ingress::start(&File::default(), &[]).await;
    std::fs::write(ingress.files.snapshots.with_file_name("users"), "ann:{PLAIN}right\n").unwrap();
    let mut routes: Vec<_> =
        cases.iter().enumerate().map(|(at, case)| guarded(&format!("h{at}"), case.0, "revision: default/r")).collect();
    routes.push(guarded("streamed", "{maxBodySize: 20k}", "revision: default/r"));
    ingress.apply(&File { revisions: vec![revision("r", "", &[])], routes, ..File::default() }).await;
    let headers = [("origin", "o"), ("access-control-request-method", "PUT"), ("authorization", "Basic YW5uOng=")];
    let headers = [&headers[..], &[("content-length", "2")]].concat();
    let requests = (0..cases.len()).map(|at| (encode(&format!("OPTIONS h{at}/.env"), &headers) + "xx").into_bytes());
    for (request, expected) in
        requests.zip(cases.map(|case| case.1)).chain([(chunked("streamed", 21 << 10), "413 body_too_large")])
    {
        let code = &expected[4..];
        let family = if ["static_answer", "cors_preflight", "redirect"].contains(&code) {
            "local_responses"
        } else {
            "refusals"
        };
        let series = format!("zeroscale_activator_{family}_total{{reason=\"{code}\"");
        let before = ingress.metric(&series).await;
        for _ in 0..1000 {
            assert_eq!(Response::from(h1::fetch(ingress.http, &request).await.unwrap()).source(), expected);
        }
        assert_eq!(ingress.metric(&series).await - before, 1000.0, "{expected}");
    }
    assert_eq!(ingress.metric(WAKES).await, 0.0);
    let _held = send(ingress.http, &encode("GET h2/", &[])).await;
    ingress.until(async || ingress.metric(WAKES).await == 1.0).await;
}

#[tokio::test]
async fn requests_beyond_a_limit_wake_no_other_backend() {
    for (guards, code) in
        [("{rateLimit: {requests: 1, per: 1h}}", "rate_limited"), ("{maxConnections: 1}", "too_many_connections")]
    {
        let rules = "[{matches: [{path: /hang}], backends: [{upstream: a}]}, {backends: [{revision: default/r}]}]";
        let file = File::with(&[&format!("{{name: n, guards: {guards}, rules: {rules}}}")]).await;
        let ingress = Ingress::start(&File { revisions: vec![revision("r", "", &[])], ..file }, &[]).await;
        let mut both = [
            send(ingress.http, &encode("GET h/hang", &[])).await,
            send(ingress.http, &encode("GET h/hang", &[])).await,
        ];
        let [one, other] = &mut both;
        let refused = tokio::select! { head = read_head(one) => head, head = read_head(other) => head };
        assert!(refused.starts_with("HTTP/1.1 429"), "{refused}");
        for _ in 0..250 {
            for response in ingress.send_each_way("GET h/", &[]).await {
                assert_eq!(
                    (response.source(), response.header("retry-after").is_empty()),
                    (format!("429 {code}"), false)
                );
            }
        }
        assert_eq!(ingress.metric(&format!("zeroscale_activator_refusals_total{{reason=\"{code}\"")).await, 1001.0);
        assert_eq!(ingress.metric(WAKES).await, 0.0);
    }
}

/// A server that always responds with this status.
pub(crate) async fn always(status: u16) -> std::net::SocketAddr {
    wire::dual::app(move |_| async move {
        let mut reply = wire::dual::Reply::ok("");
        *reply.head.status_mut() = status.try_into().unwrap();
        reply
    })
    .await
}

#[tokio::test]
async fn a_clients_address_counts_only_through_trusted_proxies() {
    let guards = "{allow: '192.0.2.0/24, 2001:db8::/32', deny: 192.0.2.66}";
    let (direct, proxied) = (serving(guards, &[]).await, serving(guards, &BEHIND_PROXY).await);
    for (list, is_allowed) in [
        ("192.0.2.1", true),
        ("2001:db8::1", true),
        ("::ffff:192.0.2.1", true),
        ("198.51.100.1, 192.0.2.1, 127.0.0.9", true),
        ("192.0.2.66", false),
        ("192.0.2.1, 198.51.100.1", false),
        ("192.0.2.1, unknown", false),
    ] {
        for (ingress, is_allowed) in [(&proxied, is_allowed), (&direct, false)] {
            for response in ingress.send_each_way("GET a/", &[("x-forwarded-for", list)]).await {
                assert_eq!(response.source(), if is_allowed { "a" } else { "403 address_denied" }, "{list}");
            }
        }
    }
    let lines = [("x-forwarded-for", "192.0.2.1"), ("x-forwarded-for", "198.51.100.1")];
    assert!(proxied.send_each_way("GET a/", &lines).await.iter().all(|response| response.status == 403));
}

#[tokio::test]
async fn each_client_gets_its_burst_and_then_its_rate() {
    let ingress = serving("{rateLimit: {requests: 2, per: 1h, burst: 8}}", &BEHIND_PROXY).await;
    for client in ["192.0.2.1", "192.0.2.2"] {
        let mut statuses = Vec::new();
        for _ in 0..3 {
            statuses.extend(ingress.send_each_way("GET a/", &[("x-forwarded-for", client)]).await.map(|it| it.status));
        }
        assert_eq!(statuses, [&[200; 8][..], &[429; 4]].concat());
    }
    let ingress = serving("{rateLimit: {requests: 1, burst: 5}}", &[]).await;
    ingress.until(async || ingress.send("GET a/", &[]).await.status == 429).await;
    ingress.until(async || ingress.send("GET a/", &[]).await.status == 200).await;
}

#[tokio::test]
async fn a_connection_counts_until_its_response_ends() {
    let ingress = serving("{maxConnections: 1}", &[]).await;
    for host in ["a", "r"] {
        let is = async |source: &str| ingress.send(&format!("GET {host}/"), &[]).await.source() == source;
        for _ in 0..4 {
            ingress.until(async || is(host).await).await;
        }
        let hanging = std::cell::RefCell::new(Vec::new());
        ingress
            .until(async || {
                let client = send(ingress.http, &encode(&format!("GET {host}/hang"), &[])).await;
                hanging.borrow_mut().push(client);
                is("429 too_many_connections").await
            })
            .await;
        drop(hanging);
        ingress.until(async || is(host).await).await;
    }
}

#[tokio::test]
async fn a_body_may_reach_its_limit_but_not_exceed_it_however_it_is_framed() {
    let ingress = serving("{maxBodySize: 100k}", &[]).await;
    for (host, bytes) in ["a", "r"].into_iter().flat_map(|host| [(host, 102_400), (host, 102_401)]) {
        let expected = if bytes > 102_400 { 413 } else { 200 };
        let declared = encode(&format!("POST {host}/"), &[("content-length", &bytes.to_string())]) + &"x".repeat(bytes);
        for request in [declared.into_bytes(), chunked(host, bytes)] {
            assert_eq!(h1::fetch(ingress.http, &request).await.unwrap().status, expected, "{host} {bytes}");
        }
        let client = h2c::Client::open(ingress.http).await.unwrap();
        let head = http::Request::post(format!("http://{host}/")).body(()).unwrap();
        let (response, mut body) = client.begin(head, false).await.unwrap();
        body.send_data(vec![b'x'; bytes].into(), true).unwrap();
        assert_eq!(h2c::read(response).await.unwrap().status, expected, "{host} {bytes} over HTTP/2");
    }
}

#[tokio::test]
async fn a_fixed_response_covers_every_spelling_of_its_prefix() {
    let ingress =
        serving("{responses: [{pathPrefix: /admin, status: 403, body: no}, {pathPrefix: /.*, status: 404}]}", &[])
            .await;
    for (paths, source) in [
        (
            &["/admin", "/admin/x", "//admin", "/%61dmin", "/x/../admin", "/admin;a/x", "/admin%2Fx"][..],
            "403 static_answer",
        ),
        (&["/.env", "/.git/config", "/%2eenv"], "404 static_answer"),
        (&["/", "/administrator", "/x/admin", "/a.env"], "a"),
    ] {
        for path in paths {
            for response in ingress.send_each_way(&format!("DELETE a{path}"), &[]).await {
                assert_eq!(response.source(), source, "{path}");
            }
        }
    }
}

#[tokio::test]
async fn cors_responds_to_preflights_before_auth_and_marks_other_responses() {
    let cors = "cors: {allowOrigins: ['https://*.shop.example'], allowMethods: [put], allowHeaders: '*', allowCredentials: true}";
    let (open, locked) = (
        serving(&format!("{{{cors}}}"), &[]).await,
        format!("{{{cors}, externalAuth: {{url: 'http://{}'}}}}", always(401).await),
    );
    let locked = serving(&locked, &[]).await;
    for (origin, allowed) in [("https://a.shop.example", "https://a.shop.example"), ("https://shop.example.evil", "")] {
        let asking =
            [("origin", origin), ("access-control-request-method", "PUT"), ("access-control-request-headers", "x-a")];
        for (ingress, request, headers, source) in [
            (&locked, "OPTIONS a/", &asking[..], "204 cors_preflight"),
            (&locked, "OPTIONS a/", &asking[..1], "401 unauthorized"),
            (&open, "GET a/", &asking[..1], "a"),
            (&open, "GET r/", &asking[..1], "r"),
        ] {
            for response in ingress.send_each_way(request, headers).await {
                let header = |name| response.header(&format!("access-control-allow-{name}")).to_owned();
                assert_eq!(
                    (&*response.source(), &*header("origin"), response.header("vary")),
                    (source, allowed, "Origin")
                );
                let is_granted = response.status == 204 && !allowed.is_empty();
                assert_eq!([header("methods"), header("headers")], if is_granted { ["PUT", "x-a"] } else { [""; 2] });
            }
        }
    }
}

#[tokio::test]
async fn plain_requests_are_redirected_unless_a_trusted_proxy_had_tls() {
    let (direct, proxied) =
        (serving("{httpsRedirect: on}", &[]).await, serving("{httpsRedirect: on}", &BEHIND_PROXY).await);
    let secure = [("x-forwarded-proto", "https")];
    for response in direct.send_each_way("POST a:1997/é/?q=1", &secure).await {
        assert_eq!((response.status, response.header("location")), (308, "https://a/é/?q=1"));
    }
    assert!(proxied.send_each_way("GET a/", &secure).await.iter().all(|response| response.source() == "a"));
}

#[tokio::test]
async fn a_rule_inherits_each_guard_that_it_does_not_set_and_other_spellings_do_not_skip_one() {
    let to = "backends: [{upstream: a}]";
    let rules = format!(
        "[{{matches: [{{pathPrefix: /admin}}], guards: {{maxBodySize: 1}}, {to}}}, {{guards: {{allow: false}}, {to}}}]"
    );
    let ingress = Ingress::start(
        &File::with(&[&format!("{{name: n, guards: {{allow: 192.0.2.1}}, rules: {rules}}}")]).await,
        &[],
    )
    .await;
    for (path, status) in [("/", 200), ("/admin", 403), ("//admin", 403), ("/admin;x", 400), ("/admin%2Fx", 400)] {
        assert_eq!(ingress.send(&format!("GET h{path}"), &[]).await.status, status, "{path}");
    }
}

#[tokio::test]
async fn an_invalid_access_check_never_leaves_its_route_open() {
    let mut file = File::with(&[crate::support::ALL_TO_A]).await;
    let ingress = Ingress::start(&file, &[]).await;
    let route = |fields: &str| format!("{{name: n, hosts: h, {fields}, rules: [{{backends: [{{upstream: b}}]}}]}}");
    for (fields, source) in [
        ("guards: {allow: 192.0.2.0/33}", "503 route_closed"),
        ("guards: {}", "b"),
        ("guards: {maxBodySize: big}", "b"),
        ("guard: {allow: 192.0.2.0/24}", "503 route_closed"),
        ("guards: null", "503 route_closed"),
        ("guards: {allow: 192.0.2.0/24}", "403 address_denied"),
        ("guards: {allow: 192.0.2.0/24}, typo: 1", "403 address_denied"),
        ("guards: {alow: 127.0.0.0/8}", "503 route_closed"),
        ("guards: {allow: 127.0.0.0/8}", "b"),
        ("guards: {allow: 127.0.0.0/8, maxBodySize: big}", "b"),
        ("guards: {allow: 192.0.2.0/33}", "503 route_closed"),
        ("guards: {allow: 127.0.0.0/8}", "b"),
        ("guards: {allow: 192.0.2.0/24}, typo: 1", "503 route_closed"),
        ("guards: {responses: [{pathPrefix: /.*, status: 404}]}", "b"),
        ("guards: {responses: [{pathPrefix: /.*, status: 404}], allow: 192.0.2.0/33}", "503 route_closed"),
        ("guards: {}", "b"),
        ("allow: 192.0.2.0/24", "503 route_closed"),
    ] {
        file.routes.splice(1.., [route(fields)]);
        ingress.apply(&file).await;
        assert_eq!(ingress.send("GET h/", &[]).await.source(), source, "{fields}");
        assert_eq!(ingress.send("GET other/", &[]).await.source(), "a");
    }
}

#[tokio::test]
async fn a_rule_shares_the_routes_counts_unless_it_sets_that_limit() {
    let rule =
        |path: &str, guards: &str| format!("{{matches: [{{path: /{path}}}], {guards} backends: [{{upstream: a}}]}}");
    let own = "guards: {rateLimit: {requests: 2, per: 1h}},";
    let rules = [rule("", ""), rule("upload", "guards: {maxBodySize: 1g},"), rule("login", own), rule("signup", own)];
    let route = format!("{{name: n, {own} rules: [{}]}}", rules.join(", "));
    let ingress = Ingress::start(&File::with(&[&route]).await, &[]).await;
    let mut statuses = Vec::new();
    for path in ["", "upload", "upload", "", "login", "login", "login", "signup"] {
        statuses.push(ingress.send(&format!("GET h/{path}"), &[]).await.status);
    }
    assert_eq!(statuses, [200, 200, 429, 429, 200, 200, 429, 200]);
}

#[tokio::test]
async fn a_rule_for_one_method_gets_its_preflights_and_exposes_headers_by_name() {
    let cors = "cors: {allowOrigins: '*', allowMethods: put, exposeHeaders: '*', allowCredentials: true}";
    let route = format!(
        "{{name: n, guards: {{{cors}}}, rules: [{{matches: [{{method: PUT}}], backends: [{{upstream: a}}]}}]}}"
    );
    let ingress = Ingress::start(&File::with(&[&route]).await, &[]).await;
    let asking = |method| [("origin", "https://o"), ("access-control-request-method", method)];
    for (headers, source) in [
        (&asking("PUT")[..], "204 cors_preflight"),
        (&asking("DELETE"), "404 no_route"),
        (&asking("PUT")[1..], "404 no_route"),
    ] {
        assert!(ingress.send_each_way("OPTIONS h/", headers).await.iter().all(|it| it.source() == source), "{source}");
    }
    for response in ingress.send_each_way("PUT h/", &[("origin", "https://o")]).await {
        let exposed = response.header("access-control-expose-headers");
        assert!(exposed.contains("x-app") && !exposed.contains('*'), "{exposed}");
    }
}
