//! The redirect, TLS to backends, cookie affinity and snippets, from an Ingress to the wire.

use super::{Ours, real};
use crate::support::{Response, encode, own_address};
use http_proxy::message::trust::{Ranges, Trust};
use kube_ingress::Options;
use routes::rule::Sessions;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use tests::support::listen;
use tests::support::wire::{dual, h1};
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncWrite, AsyncWriteExt, BufReader};

/// Its host and its Service have its name.
fn ingress(name: &str, annotations: &[(&str, &str)]) -> Value {
    let annotations = annotations.iter().map(|(key, value)| (format!("nginx.ingress.kubernetes.io/{key}"), *value));
    let path =
        json!({"path": "/", "pathType": "Prefix", "backend": {"service": {"name": name, "port": {"number": 80}}}});
    json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "Ingress",
        "metadata": {"name": name, "annotations": Value::from_iter(annotations)},
        "spec": {"rules": [{"host": name, "http": {"paths": [path]}}], "tls": [{"secretName": "tls"}]},
    })
}

/// The Ingresses here have a `tls` section, and are called in clear text.
const SERVING_HTTP: Options = Options { redirects_to_https: false, reserves_hosts: false };

async fn get(connection: &mut h1::Conn, url: &str, headers: &[(&str, &str)]) -> Response {
    connection.send(encode(&format!("GET {url}"), headers).as_bytes()).await.unwrap();
    Response::from(connection.response().await.unwrap())
}

#[tokio::test]
async fn only_an_acme_challenge_escapes_the_redirect() {
    let ours = Ours::start().await;
    let options = Options::default();
    let connection = &mut ours.serve_objects(&[ingress("web", &[])], options, |_| ours.apps.clone()).await;
    assert_eq!(get(connection, "web/login?a=b", &[]).await.header("location"), "https://web/login?a=b");
    for (token, status) in [("aB-9_", 200), ("../../login", 308), ("%2e%2e/%2e%2e/login", 308), ("a?page=login", 308)] {
        assert_eq!(
            get(connection, &format!("web/.well-known/acme-challenge/{token}"), &[]).await.status,
            status,
            "{token}"
        );
    }
}

#[tokio::test]
async fn a_request_that_matches_no_path_is_redirected_like_the_others() {
    let ours = Ours::start().await;
    let options = Options::default();
    for (annotation, status) in
        [(("use-regex", "true"), 308), (("force-ssl-redirect", "true"), 308), (("ssl-redirect", "false"), 404)]
    {
        let mut web = ingress("web", &[annotation]);
        web["spec"]["rules"][0]["http"]["paths"][0]["path"] = json!("/api");
        let connection = &mut ours.serve_objects(&[web], options, |_| ours.apps.clone()).await;
        assert_eq!(get(connection, "web/other", &[]).await.status, status, "{annotation:?}");
    }
}

/// Responds with `body`. At `/close` the response has no length, and ends with the socket.
async fn respond_with(stream: impl AsyncRead + AsyncWrite + Unpin, body: &str) {
    let mut lines = BufReader::new(stream).lines();
    let mut closes = false;
    while let Ok(Some(line)) = lines.next_line().await {
        closes |= line.contains("/close");
        if line.is_empty() {
            let length = if closes { String::new() } else { format!("content-length: {}\r\n", body.len()) };
            lines.get_mut().write_all(format!("HTTP/1.1 200 OK\r\n{length}\r\n{body}").as_bytes()).await.unwrap();
            lines.get_mut().flush().await.unwrap();
            if closes {
                return;
            }
        }
    }
}

/// Like Argo CD, it takes both TLS and clear text on one port.
async fn app_with_optional_tls(version: &'static rustls::SupportedProtocolVersion) -> SocketAddr {
    const HANDSHAKE: u8 = 22;
    let key = rcgen::KeyPair::generate().unwrap();
    let certificate = rcgen::CertificateParams::default().self_signed(&key).unwrap();
    let builder = rustls::ServerConfig::builder_with_provider(runtime::tls::provider().into());
    let builder = builder.with_protocol_versions(&[version]).unwrap().with_no_client_auth();
    let config = builder.with_single_cert(vec![certificate.der().clone()], key.serialize_der().try_into().unwrap());
    let acceptor = tokio_rustls::TlsAcceptor::from(Arc::new(config.unwrap()));
    listen(move |stream| {
        let acceptor = acceptor.clone();
        async move {
            let mut first = [0];
            stream.peek(&mut first).await.unwrap();
            match first {
                [HANDSHAKE] => respond_with(acceptor.accept(stream).await.unwrap(), "tls").await,
                _ => respond_with(stream, "clear").await,
            }
        }
    })
    .await
}

#[tokio::test]
async fn tls_to_a_backend_shares_no_connection_with_clear_text() {
    let ours = Ours::start().await;
    let objects = [ingress("tls", &[("backend-protocol", "HTTPS")]), ingress("clear", &[])];
    for version in rustls::ALL_VERSIONS {
        let app = app_with_optional_tls(version).await;
        // A login has a pool of its own.
        for headers in [&[][..], &[("authorization", "NTLM abc")]] {
            let connection = &mut ours.serve_objects(&objects, SERVING_HTTP, |_| vec![app]).await;
            for url in ["clear/", "tls/", "tls/", "clear/", "tls/close", "tls/"] {
                assert_eq!(get(connection, url, headers).await.body, url.split('/').next().unwrap(), "{version:?}");
            }
        }
    }
}

/// Returns the apps that serve 30 requests, none of which may get a new tag.
async fn apps_reached(connection: &mut h1::Conn, header: (&str, &str)) -> Vec<String> {
    let mut apps = BTreeSet::new();
    for _ in 0..30 {
        let response = get(connection, "web/", &[header]).await;
        assert_eq!((response.status, response.header("set-cookie"), response.header(header.0)), (200, "", ""));
        apps.insert(response.seen("app"));
    }
    Vec::from_iter(apps)
}

#[tokio::test]
async fn a_cookie_keeps_its_client_at_one_pod_while_others_come_and_go() {
    let ours = Ours::start().await;
    let annotations = [("affinity", "cookie"), ("session-cookie-name", "route"), ("session-cookie-expires", "60")];
    let mut objects = vec![ingress("web", &annotations)];
    let connection = &mut ours.serve_objects(&objects, SERVING_HTTP, |_| vec![ours.apps[0]]).await;
    let first = get(connection, "web/", &[]).await;
    let (cookie, attributes) = first.header("set-cookie").split_once("; ").unwrap();
    assert_eq!(attributes, "Path=/; Max-Age=60; HttpOnly");

    ours.serve_objects(&objects, SERVING_HTTP, |_| ours.apps.clone()).await;
    assert_eq!(apps_reached(connection, ("cookie", cookie)).await, ["i0"]);
    // The app or ingress-nginx has set this one, so it is neither removed nor replaced.
    let foreign = ("cookie", "route=1735689600.1.2|abc");
    assert_eq!(apps_reached(connection, foreign).await.len(), 1);
    assert_eq!(get(connection, "web/", &[foreign]).await.seen("cookie"), foreign.1);

    objects.push(ingress("new", &[("canary", "true"), ("canary-weight", "50")]));
    objects[1]["spec"]["rules"][0]["host"] = json!("web");
    let metadata = json!({"name": "new", "labels": {"kubernetes.io/service-name": "new"}});
    objects.push(json!({"kind": "EndpointSlice", "metadata": metadata, "ports": [{"port": 80}], "endpoints": [{"addresses": ["192.0.2.1"]}]}));
    ours.serve_objects(&objects, SERVING_HTTP, |service| vec![ours.apps[usize::from(service == "new")]]).await;
    assert_eq!(apps_reached(connection, ("cookie", cookie)).await, ["i0"]);
    assert_eq!(apps_reached(connection, foreign).await, ["i0", "i1"]);

    ours.serve_objects(&objects[..1], SERVING_HTTP, |_| ours.apps[1..].to_vec()).await;
    let moved = get(connection, "web/", &[("cookie", cookie)]).await;
    let (new_cookie, _) = moved.header("set-cookie").split_once("; ").unwrap();
    assert_eq!(apps_reached(connection, ("cookie", new_cookie)).await, [moved.seen("app")]);
}

#[tokio::test]
async fn services_that_share_a_cookie_each_keep_their_pod() {
    let ours = Ours::start().await;
    let annotations = [("affinity", "cookie"), ("session-cookie-path", "/")];
    let mut objects = [ingress("web", &annotations), ingress("api", &annotations)];
    objects[1]["spec"]["rules"][0]["host"] = json!("web");
    objects[1]["spec"]["rules"][0]["http"]["paths"][0]["path"] = json!("/api");
    let pods = |service: &str| if service == "api" { ours.apps[..1].to_vec() } else { ours.apps[1..].to_vec() };
    let connection = &mut ours.serve_objects(&objects, SERVING_HTTP, pods).await;

    let first = get(connection, "web/", &[]).await;
    let (cookie, _) = first.header("set-cookie").split_once("; ").unwrap();
    let of_api = get(connection, "web/api", &[("cookie", cookie)]).await;
    let (cookie, _) = of_api.header("set-cookie").split_once("; ").unwrap();
    assert_eq!(apps_reached(connection, ("cookie", cookie)).await, [first.seen("app")]);
    assert_eq!(get(connection, "web/api", &[("cookie", cookie)]).await.header("set-cookie"), "");
}

#[tokio::test]
async fn a_routes_header_carries_the_tag_although_the_app_issues_no_id() {
    let ours = Ours::start().await;
    ours.serve_objects(&[ingress("web", &[])], SERVING_HTTP, |_| ours.apps.clone()).await;
    let mut config = Arc::unwrap_or_clone(ours.routes.borrow().clone());
    let port = Arc::make_mut(config.ports.values_mut().next().unwrap());
    let (_, route) = &mut port.listeners[0].routes[0];
    Arc::make_mut(route).rules[0].sessions = Some(Arc::new(Sessions::Header("x-session".parse().unwrap())));
    config.version += 1;
    let connection = &mut ours.publish(config).await;

    let first = get(connection, "web/", &[]).await;
    let session = ("x-session", first.header("x-session"));
    assert_eq!(apps_reached(connection, session).await, [first.seen("app")]);
    assert_eq!(get(connection, "web/", &[session]).await.seen("x-session"), "");
}

fn snippet(random: &mut fastrand::Rng, is_location: bool) -> String {
    let values = ["One", "a#b", r#""a; b""#, r#"'say "hi"'"#, r#""it\"s # {x}""#, r"a\.b", r#""""#];
    let mut directives =
        vec!["add_header X-A V", "add_header x-app V always", "add_header X-B V always", "server_tokens off"];
    if is_location {
        directives.extend(["proxy_set_header X-In V", "proxy_hide_header X-App"]);
    }
    random.shuffle(&mut directives);
    directives.truncate(random.usize(0..4));
    let ends = [";", " ;\n", "; # deny all;\n"];
    directives
        .iter()
        .map(|text| text.replace('V', random.choice(values).unwrap()) + random.choice(ends).unwrap())
        .collect()
}

#[tokio::test]
#[ignore = "needs nginx"]
async fn snippets_change_headers_as_in_a_real_nginx() {
    let [app, nginx] = [1994, 1995].map(|port| SocketAddr::from((own_address(), port)));
    let locations = [200, 404].map(|status| format!("location /{status} {{ return {status} $http_x_in.; }}")).concat();
    let mut servers = format!("server {{ listen {app}; add_header X-App 1 always; {locations} }}");
    let mut objects = Vec::new();
    let random = &mut fastrand::Rng::with_seed(super::setting("ZEROSCALE_TEST_SEED", 1));
    for index in 0..200 {
        let (server, location) = (snippet(random, false), snippet(random, true));
        servers += &format!(
            "server {{ listen {nginx}; server_name h{index}; {server} location / {{ {location} proxy_pass http://{app}; }} }}"
        );
        objects
            .push(ingress(&format!("h{index}"), &[("server-snippet", &server), ("configuration-snippet", &location)]));
    }
    let Some(_nginx) = real::Nginx::with_servers(&servers, &[app, nginx]).await else {
        return tests::skip("nginx is not installed");
    };
    let ours = Ours::start().await;
    let to_ours = &mut ours.serve_objects(&objects, SERVING_HTTP, |_| vec![app]).await;
    let to_nginx = &mut h1::Conn::open(nginx).await.unwrap();
    let observe = async |connection: &mut h1::Conn, url: &str| {
        let response = get(connection, url, &[("x-in", "client")]).await;
        (response.status, ["x-a", "x-b", "x-app"].map(|name| response.header(name).to_owned()), response.body)
    };
    for (index, object) in objects.iter().enumerate() {
        for url in [200, 404].map(|status| format!("h{index}/{status}")) {
            assert_eq!(observe(to_ours, &url).await, observe(to_nginx, &url).await, "{}", object["metadata"]);
        }
    }
}

#[tokio::test]
async fn a_public_page_gets_the_routes_cookie() {
    let ours = Ours::start().await;
    let app = dual::app(|_| async { dual::Reply::ok("").with("cache-control", "public, max-age=60") }).await;
    let objects = [ingress("web", &[("affinity", "cookie")])];
    let connection = &mut ours.serve_objects(&objects, SERVING_HTTP, |_| vec![app]).await;
    assert!(get(connection, "web/", &[]).await.header("set-cookie").starts_with("INGRESSCOOKIE="));
}

#[tokio::test]
async fn a_snippets_headers_are_on_our_own_responses_but_make_no_error_cacheable() {
    let ours = Ours::start().await;
    let snippet = "more_set_headers 'X-A: 1' 'Cache-Control: max-age=60'; add_header X-B 2 always; add_header X-C 3; \
                   proxy_hide_header Location;";
    let auth = dual::app(|_| async {
        let mut reply = dual::Reply::ok("");
        *reply.head.status_mut() = http::StatusCode::UNAUTHORIZED;
        reply
    });
    let auth_url = format!("http://{}/", auth.await);
    for (annotation, status, of_success) in [
        (("whitelist-source-range", "192.0.2.0/24"), 403, ""),
        (("auth-url", &*auth_url), 401, ""),
        (("force-ssl-redirect", "true"), 308, "3"),
        (("proxy-buffering", "off"), 503, ""),
    ] {
        let mut web = ingress("web", &[annotation, ("configuration-snippet", snippet)]);
        web["spec"]["tls"].take();
        let connection = &mut ours.serve_objects(&[web], SERVING_HTTP, |_| Vec::new()).await;
        let response = get(connection, "web/", &[]).await;
        let headers = ["x-a", "x-b", "x-c"].map(|name| response.header(name));
        assert_eq!((response.status, headers), (status, ["1", "2", of_success]), "{annotation:?}");
        assert_eq!(response.header("cache-control") == "max-age=60", status != 503, "{annotation:?}");
        assert_eq!(response.header("location").is_empty(), status != 308, "{annotation:?}");
    }
}

#[tokio::test]
async fn a_snippet_can_reduce_x_forwarded_for_to_the_client() {
    let ours = Ours::trusting(Trust { proxies: Ranges::loopback(), ..Trust::nobody() }).await;
    for (value, expected) in [("$remote_addr", "192.0.2.7"), ("$proxy_add_x_forwarded_for", "192.0.2.7, 127.0.0.1")] {
        let snippet = format!("proxy_set_header X-Forwarded-For {value};");
        let objects = [ingress("web", &[("configuration-snippet", &snippet)])];
        let connection = &mut ours.serve_objects(&objects, SERVING_HTTP, |_| vec![ours.apps[0]]).await;
        // The second request finds a pooled connection.
        for _ in 0..2 {
            let response = get(connection, "web/", &[("x-forwarded-for", "10.0.0.5, 192.0.2.7")]).await;
            assert_eq!(response.seen("x-forwarded-for"), expected);
        }
    }
}
