//! Ingresses and their annotations.

use crate::shop::{Shop, put, served, shop};
use kube_ingress::check::Report;
use kube_ingress::id::Kind;
use kube_ingress::{Options, Reason};
use routes::guards::{Guards, HttpsRedirect};
use routes::rule::Rule;
use routes::{Host, PathMatch, Target};
use serde_json::{Value, json};

fn check(objects: &[Value]) -> Report {
    kube_ingress::check::check(objects, Options::default())
}

/// `annotations` are lines of `NAME=VALUE`. A name without a slash gets ingress-nginx's prefix.
pub(crate) fn ingress(name: &str, age: u32, url: &str, annotations: &str) -> Value {
    let key = |name: &str| {
        if name.contains('/') {
            name.to_owned()
        } else {
            format!("{}{name}", kube_ingress::annotations::reader::PREFIX)
        }
    };
    let annotations: Value =
        annotations.lines().filter_map(|line| line.split_once('=')).map(|(name, value)| (key(name), value)).collect();
    let (namespace, name) = name.split_once('/').unwrap();
    let (host, path) = url.split_at(url.find('/').unwrap());
    let backend = json!({"service": {"name": name, "port": {"number": 80}}});
    let paths = json!([{"path": path, "pathType": "ImplementationSpecific", "backend": backend}]);
    let created = format!("{}-01-01T00:00:00Z", 2026 - age);
    json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "Ingress",
        "metadata": {"namespace": namespace, "name": name, "annotations": annotations, "creationTimestamp": created},
        "spec": {"ingressClassName": "zeroscale", "rules": [{"host": host, "http": {"paths": paths}}]},
    })
}

/// Adds an Ingress, and its Service.
pub(crate) fn add(shop: &mut Shop, ingress: Value) {
    let name = ["namespace", "name"].map(|field| ingress["metadata"][field].as_str().unwrap()).join("/");
    put(shop, Kind::Service, &name, json!({"spec": {"ports": [{"port": 80}]}}));
    put(shop, Kind::EndpointSlice, &name, slice(&name, true));
    put(shop, Kind::Ingress, &name, ingress);
}

fn slice(service: &str, is_ready: bool) -> Value {
    let labels = json!({"kubernetes.io/service-name": service.split('/').nth(1)});
    let endpoints = json!([{"addresses": ["10.0.0.1"], "conditions": {"ready": is_ready}}]);
    json!({"metadata": {"labels": labels}, "ports": [{"port": 80}], "endpoints": endpoints})
}

pub(crate) fn rules(shop: &Shop, name: &str) -> Vec<Rule> {
    let routes = shop.ports[&8080].listeners[0].routes.iter().filter(|(_, route)| route.name.ends_with(name));
    routes.flat_map(|(_, route)| route.rules.clone()).filter(|rule| !rule.is_default).collect()
}

fn rule(path: &str, annotations: &str) -> Rule {
    let mut shop = shop();
    add(&mut shop, ingress("shop/web", 0, &format!("h{path}"), annotations));
    rules(&shop, "web").remove(0)
}

fn guards(annotations: &str) -> Guards {
    rule("/", annotations).guards.as_deref().cloned().unwrap_or_default()
}

fn is_closed(rule: &Rule) -> bool {
    rule.guards.as_ref().is_some_and(|guards| guards.closed)
}

#[test]
fn an_access_check_that_cannot_be_carried_out_closes_its_routes_and_is_named() {
    for annotations in [
        "auth-tls-verify-client=on",
        "auth-tls-secret=shop/ca",
        "configuration-snippet=deny all;",
        "server-snippet=deny all;",
        "auth-url=http://a/\nauth-snippet=x",
        "auth-url=http://a/\nauth-proxy-set-headers=map",
        "auth-url=http://a/\nauth-response-headers=a:b",
        "auth-url=http://a/\nwhitelist-source-range=10.0.0.1\nsatisfy=any",
        "auth-url=http://auth.$host/",
        "auth-url=",
        "auth-signin=https://a/",
        "enable-modsecurity=true",
        "enable-owasp-core-rules=true",
        "enable-global-auth=true",
        "auth-secret=users\nauth-type=digest",
        "auth-secret=users",
        "auth-type=basic\nauth-secret=other/users",
        "auth-type=basic\nauth-secret=a,type=b",
        "whitelist-source-range=10.0.0.0/33",
        "whitelist-source-range=",
        "whitelist-source-ranges=10.0.0.0/8",
        "allowlist-source-range=10.0.0.0/8\nwhitelist-source-range=10.0.0.1",
        "denylist-source-range=me",
        "backend-protocol=FCGI",
        "backend-protocol=HTTPS\nproxy-ssl-verify=on",
        "backend-protocol=GRPCS\nproxy-ssl-secret=shop/ca",
        "ssl-passthrough=true",
        "rewrite-target=/$cookie_a",
        "permanent-redirect=https://a b",
        "ingress.kubernetes.io/auth-type=basic",
        "traefik.ingress.kubernetes.io/router.middlewares=auth@file",
        "nginx.org/basic-auth-secret=users",
        "zeroscale.dev/guard=allow: 10.0.0.1",
        "zeroscale.dev/allow=10.0.0.0/8",
        "zeroscale.dev/basic-auth=users",
        "configuration-snippet=proxy_set_header X-Real-IP $remote_addr; deny all;",
        "configuration-snippet=proxy_set_header X-Real-IP $http_x_client;",
        "configuration-snippet=add_header A \"#\"; deny all;",
        "configuration-snippet=add_header A b#; deny all;",
        "configuration-snippet=add_header A 'b; deny all;",
        "configuration-snippet=server_tokens off deny all;",
        "configuration-snippet=add_header A $host;",
        "configuration-snippet=add_header A 'b\\r\\nB: c';",
        "configuration-snippet=add_header Content-Length 1;",
        "configuration-snippet=more_set_headers -s 404 'A: b';",
        "configuration-snippet=more_clear_headers 'X-*';",
        "configuration-snippet=proxy_set_header Host other;",
        "configuration-snippet=proxy_ssl_verify on;",
        "server-snippet=location /admin { server_tokens off; }",
        "auth-url=http://a/\nauth-snippet=proxy_set_header X-Group admins;",
        "auth-url=http://a/\nauth-snippet=proxy_set_header Host $host;",
        "zeroscale.dev/guards=",
        "zeroscale.dev/guards={allow: [",
        "zeroscale.dev/guards=basicAuth: {file: /etc/passwd}",
        "whitelist-source-range=10.0.0.1\nzeroscale.dev/guards=allow: 0.0.0.0/0",
    ] {
        assert!(guards(annotations).closed, "{annotations}");
        let report = check(&[ingress("shop/web", 0, "h/", annotations)]);
        let name = annotations.lines().last().unwrap().split('=').next().unwrap();
        assert!(report.is_any_refused && report.text.contains(&format!("{name}: ")), "{annotations}: {}", report.text);
    }
}

#[test]
fn any_other_annotation_is_carried_out_or_warned_of() {
    for (annotations, is_warned) in [
        ("upstream-hash-by=$uri", true),
        ("affinity=ip", true),
        ("session-cookie-name=route", true),
        ("affinity=cookie\nsession-cookie-domain=a;b", true),
        ("server-snippet=proxy_set_header A b;", true),
        ("affinity=cookie\naffinity-mode=persistent\nsession-cookie-expires=60", false),
        ("backend-protocol=https\nproxy-ssl-verify=off", false),
        ("proxy-buffering=on\nproxy-buffer-size=128k", false),
        ("server-snippet=server_tokens off; proxy_buffers 4 256k; client_max_body_size 0;", false),
        ("server-snippet=client_header_timeout 1h; client_body_timeout 1h; grpc_read_timeout 1h;", false),
        ("configuration-snippet=send_timeout 600; proxy_set_header Connection keep-alive;", false),
        ("proxy-body-size=big", true),
        ("limit-rps=-1", true),
        ("cors-allow-origin=https://a", true),
        ("enable-cors=true\ncors-allow-origin=a", true),
        ("canary-weight=5", true),
        ("zeroscale.dev/sleep-after=1m", true),
        ("auth-url=http://a/\nauth-snippet=proxy_set_header X-Forwarded-Host $http_host;", false),
        ("configuration-snippet=proxy_set_header Connection \"Upgrade\"; proxy_http_version 1.1; # WebSockets", false),
        ("auth-url=http://a/\nauth-cache-key=$remote_user", true),
        ("enable-modsecurity=false\nssl-passthrough=False\nproxy-buffering=off\nconfiguration-snippet=", false),
        ("auth-tls-secret=shop/ca\nauth-tls-verify-client=off", false),
        ("allowlist-source-range=10.0.0.1\nwhitelist-source-range=10.0.0.1/32\nsatisfy=any", false),
        ("cert-manager.io/issuer=auth\ntraefik.ingress.kubernetes.io/router.tls=true", false),
        ("proxy-read-timeout=3600s\nproxy-send-timeout=60\nbackend-protocol=grpc\nproxy-body-size=0", false),
    ] {
        assert!(!guards(annotations).closed, "{annotations}");
        let text = check(&[ingress("shop/web", 0, "h/", annotations)]).text;
        let name = annotations.lines().last().unwrap().split('=').next().unwrap();
        assert_eq!((text.contains("AnnotationIgnored"), text.contains(name)), (is_warned, is_warned), "{text}");
    }
    let text = check(&[ingress("shop/web", 0, "h/", "canary=true\ncanary-weight-total=10")]).text;
    assert!(text.contains("AnnotationIgnored") && text.contains("canary-weight-total"), "{text}");
}

#[test]
fn defaults_are_those_of_ingress_nginx() {
    let limited = guards("limit-rps=10\nlimit-rpm=100\nproxy-body-size=8m\nenable-cors=true");
    assert_eq!(
        Vec::from_iter(limited.rate_limits.iter().map(|it| (it.period.as_secs(), it.burst))),
        [(1, 50), (60, 500)]
    );
    assert_eq!((limited.limit_status.unwrap().as_u16(), limited.max_body_bytes), (503, Some(8 << 20)));
    // It sends credentials and `*`, which lets no site use them.
    assert_eq!(limited.cors.unwrap().headers(Some(b"https://a"), None)[0].1, "*");
    for (annotations, redirect) in [
        ("limit-rps=1", None),
        ("ssl-redirect=true", None),
        ("auth-url=http://a", None),
        ("auth-url=http://a\nssl-redirect=false", None),
        ("force-ssl-redirect=true\nssl-redirect=false", Some(HttpsRedirect::Always)),
    ] {
        assert_eq!(guards(annotations).https_redirect, redirect, "{annotations}");
    }
    assert!(rule("/", "rewrite-target=/").rewrite.is_none() && rule("/a", "rewrite-target=/").rewrite.is_some());
    let acme = rule("/.well-known/acme-challenge/x", "auth-url=http://a").guards.unwrap();
    assert_eq!(*acme, Guards::default());
}

#[test]
fn a_guarded_path_covers_all_that_it_covers_in_ingress_nginx() {
    let allow = "whitelist-source-range=192.0.2.1";
    assert_eq!(rule("/admin", allow).matches[0].path, PathMatch::StartsWith("/admin".into()));
    assert_eq!(rule("/admin", "").matches[0].path, PathMatch::Prefix("/admin".into()));
    assert!(
        is_closed(&rule("/admin/(?!open)", &format!("{allow}\nuse-regex=true"))) && is_closed(&rule("/café", allow))
    );

    let mut shop = shop();
    add(&mut shop, ingress("shop/admin", 0, "h/admin", allow));
    add(&mut shop, ingress("shop/open", 0, "h/admin/open", "proxy-body-size=1m"));
    let covers = |shop: &Shop, name, path| rules(shop, name)[0].matches.iter().any(|it| it.covers(path));
    for namespace in ["shop", "other"] {
        let name = format!("{namespace}/web");
        add(&mut shop, ingress(&name, 0, "h/(.*)", "rewrite-target=/$1"));
        assert!(covers(&shop, "admin", "/ADMIN") && covers(&shop, "open", "/admin/open/x"));
        assert!(!covers(&shop, "open", "/admin/opener") && !covers(&shop, "open", "/admin/OPEN"));
        put(&mut shop, Kind::Ingress, &name, Value::Null);
        assert!(!covers(&shop, "admin", "/ADMIN") && !covers(&shop, "open", "/admin/opener"));
    }
    put(&mut shop, Kind::Ingress, "shop/admin", Value::Null);
    assert!(covers(&shop, "open", "/admin/opener"), "without a check, the path is a prefix of the text");
}

#[test]
fn check_says_what_differs_and_what_leads_around_an_access_check() {
    let allow = "whitelist-source-range=192.0.2.1";
    let with = |mut ingress: Value, patch: Value| {
        json_patch::merge(&mut ingress, &patch);
        ingress
    };
    let web = || ingress("shop/web", 5, "h/", allow);
    let backend = json!({"service": {"name": "web", "port": {"number": 80}}});
    let to_web = |name, url| {
        let mut ingress = ingress(name, 0, url, "");
        ingress["spec"]["rules"][0]["http"]["paths"][0]["backend"] = backend.clone();
        ingress
    };
    let service = json!({"apiVersion": "v1", "kind": "Service", "metadata": {"namespace": "shop", "name": "web"}, "spec": {"ports": [{"port": 80}]}});
    let guarded =
        |kind| json!({"kind": kind, "metadata": {"name": "x", "annotations": {"zeroscale.dev/guards": "{}"}}});
    let default_backend = json!({"spec": {"defaultBackend": backend}});
    let no_paths = json!({"spec": {"rules": [{"host": "h"}]}});
    let tls = json!({"spec": {"tls": [{"hosts": ["h"]}]}});
    let mut without_type = web();
    without_type["spec"]["rules"][0]["http"]["paths"][0].as_object_mut().unwrap().remove("pathType");
    let basic = "auth-type=basic\nauth-secret=users\nssl-redirect=false";
    for (objects, reason) in [
        (vec![web(), to_web("shop/inner", "inner/"), service.clone()], "UnguardedPath"),
        (vec![web(), to_web("shop/health", "h/healthz"), service], ""),
        (vec![ingress("shop/web", 5, "h/admin", "auth-url=https://$host/oauth2/auth")], "NoAuthRoute"),
        (vec![ingress("shop/web", 5, "h/", "auth-url=/oauth2/auth"), ingress("auth/proxy", 0, "h/oauth2", "")], ""),
        (
            vec![ingress("shop/web", 5, "h/admin", allow), ingress("other/web", 0, "h/x", "use-regex=true")],
            "PathDiffers",
        ),
        (vec![ingress("shop/web", 5, "h/", "rewrite-target=/"), ingress("shop/api", 0, "h/api", allow)], ""),
        (vec![with(ingress("shop/web", 0, "h/", ""), default_backend.clone())], "NoHost"),
        (vec![with(web(), default_backend.clone())], ""),
        (vec![web(), with(ingress("shop/new", 0, "h/a", "limit-rps=1"), default_backend)], "RouteConflict"),
        (vec![web(), with(ingress("shop/new", 0, "h/", "permanent-redirect=https://b"), no_paths)], "RouteConflict"),
        (vec![with(web(), tls.clone())], "NoCertificate"),
        (vec![with(ingress("shop/web", 0, "h/", basic), tls)], "ClearTextPassword"),
        (vec![without_type], "Invalid"),
        (vec![web(), guarded("Service")], "RouteClosed"),
        (vec![web(), guarded("ScaledService")], "RouteClosed"),
        (vec![web(), guarded("HTTPRoute")], ""),
    ] {
        let text = check(&objects).text;
        let is_clean = text.lines().all(|line| line.contains("served as written"))
            && text.ends_with("0 with warnings, 0 refused\n");
        assert!(if reason.is_empty() { is_clean } else { text.contains(&format!("{reason}: ")) }, "{reason}: {text}");
    }
}

#[test]
fn guards_on_a_service_or_a_gateway_close_what_they_stand_on() {
    let mut shop = shop();
    let metadata = json!({"annotations": {"zeroscale.dev/guards": "allow: 192.0.2.1"}});
    put(&mut shop, Kind::Service, "shop/web", json!({"metadata": metadata, "spec": {"ports": [{"port": 80}]}}));
    let (_, route) = shop.table.routes().next().unwrap();
    assert!(route.invalid[0].message.contains("on Service shop/web is read only on"), "{:?}", route.invalid);
    let is_closed = |shop: &Shop| served(shop)[0].rules[0].guards.as_ref().is_some_and(|guards| guards.closed);
    assert!(is_closed(&shop));
    let mut guarded = crate::objects::route(json!([{"backendRefs": [{"name": "web", "port": 80}]}]));
    guarded["metadata"] = metadata.clone();
    put(&mut shop, Kind::HttpRoute, "shop/web", guarded.clone());
    assert!(!is_closed(&shop), "the route has a check of its own");
    guarded["metadata"] = json!({"annotations": {"nginx.ingress.kubernetes.io/auth-url": "http://a"}});
    put(&mut shop, Kind::Service, "shop/web", json!({"spec": {"ports": [{"port": 80}]}}));
    put(&mut shop, Kind::HttpRoute, "shop/web", guarded);
    assert!(is_closed(&shop), "a Gateway API route does not read that annotation");
    let spec = json!({"gatewayClassName": "ours", "listeners": []});
    put(&mut shop, Kind::Gateway, "shop/edge", json!({"metadata": metadata, "spec": spec}));
    assert!(shop.table.gateways().all(|(_, gateway)| gateway.rejected.is_some()));
}

#[test]
fn a_host_under_tls_redirects_before_it_asks_for_a_password_even_without_its_certificate() {
    for auth in ["auth-type=basic\nauth-secret=users", "zeroscale.dev/guards=basicAuth: {secret: users}"] {
        for (tls, is_own) in [(json!({"hosts": ["h"]}), true), (json!({"secretName": "absent"}), false)] {
            let mut shop = shop();
            let mut both = [ingress("shop/web", 0, "h/", auth), ingress("shop/api", 0, "h/api", "")];
            add(&mut shop, both[0].clone());
            let redirect = |shop: &Shop| rules(shop, "web")[0].guards.as_ref().unwrap().https_redirect;
            assert_ne!(redirect(&shop), Some(HttpsRedirect::Always));
            both[usize::from(!is_own)]["spec"]["tls"] = json!([tls]);
            both.into_iter().for_each(|ingress| add(&mut shop, ingress));
            assert_eq!(redirect(&shop), Some(HttpsRedirect::Always), "{auth}");
        }
    }
}

#[test]
fn a_host_without_paths_gets_its_redirect_and_an_invalid_origin_leaves_the_others() {
    let mut shop = shop();
    let mut bare = ingress("shop/old", 0, "h/", "permanent-redirect=https://new.example/");
    bare["spec"]["rules"] = json!([{"host": "h"}]);
    add(&mut shop, bare);
    let (host, route) = &shop.ports[&8080].listeners[0].routes[0];
    assert!(*host == Host::Exact("h".into()) && route.rules[0].rewrite.as_ref().unwrap().redirect.is_some());
    let cors = guards("enable-cors=true\ncors-allow-origin=example.com, https://a").cors.unwrap();
    assert!(!cors.headers(Some(b"https://a"), None).is_empty() && cors.headers(Some(b"https://b"), None).is_empty());
}

#[test]
fn a_check_for_the_whole_host_closes_the_other_ingresses_unless_a_newcomer_adds_it() {
    for (name, age, closes) in [("shop/mutual", 0, true), ("other/mutual", 9, true), ("other/mutual", 0, false)] {
        let mut shop = shop();
        add(&mut shop, ingress("shop/web", 5, "h/", ""));
        add(&mut shop, ingress(name, age, "h/api", "auth-tls-verify-client=on"));
        assert_eq!(is_closed(&rules(&shop, "web")[0]), closes, "{name} {age}");
    }
}

#[test]
fn a_canary_shares_the_main_rule_and_its_guards_whichever_is_older() {
    let shares = |rule: &Rule| {
        let share = |it: &routes::Backend| {
            if let Target::Upstream(name) = &it.target { format!("{name}*{}", it.weight) } else { String::new() }
        };
        Vec::from_iter(rule.backends.iter().map(share)).join(" ").replace("shop/", "").replace(":80", "")
    };
    // The shop's HTTPRoute leads to the same Service without a check, which is reported too.
    let with_conflicts = |shop: &Shop| {
        let all = shop.table.conflicts(Options::default());
        all.values().filter(|problems| problems.iter().any(|problem| problem.reason != Reason::UnguardedPath)).count()
    };
    let canary = "canary=true\ncanary-weight=5\ncanary-by-header=X-New\ncanary-by-cookie=new";
    for age in [0, 9] {
        let mut shop = shop();
        add(&mut shop, ingress("shop/new", age, "h/a", canary));
        add(&mut shop, ingress("thief/new", 20, "h/a", canary));
        assert_eq!((rules(&shop, "new").len(), with_conflicts(&shop)), (0, 2));
        add(&mut shop, ingress("shop/web", 5, "h/a", "auth-url=http://a"));
        let all = rules(&shop, "web");
        assert_eq!(
            Vec::from_iter(all.iter().map(shares)),
            ["new*100", "web*100", "new*100", "web*100", "web*95 new*5"]
        );
        assert!(all.iter().all(|rule| rule.guards.as_ref().unwrap().external_auth.is_some()));
        let cookie = &all[2].matches[0].patterns[0].1;
        assert!(cookie.is_match(b"a=1; new=always") && !cookie.is_match(b"renew=always"));
        assert_eq!(with_conflicts(&shop), 1);
        assert!(shop.upstream("shop/new:80").is_some());

        for (is_ready, count) in [(false, 1), (true, 5)] {
            put(&mut shop, Kind::EndpointSlice, "shop/new", slice("shop/new", is_ready));
            assert_eq!(rules(&shop, "web").len(), count, "a canary without pods gets nothing");
        }
        add(&mut shop, ingress("shop/web", 5, "h/a", "auth-url=http://a\nproxy-body-size=1m"));
        add(&mut shop, ingress("shop/new", age, "h/a", &format!("{canary}\nauth-url=http://a")));
        assert_eq!((rules(&shop, "web").len(), with_conflicts(&shop)), (5, 1));

        add(&mut shop, ingress("shop/new", age, "h/a", &format!("{canary}\nwhitelist-source-range=192.0.2.1")));
        assert_eq!(Vec::from_iter(rules(&shop, "web").iter().map(shares)), ["web*1"]);
        assert_eq!(with_conflicts(&shop), 2);
    }
}

#[test]
fn a_secret_is_read_in_the_layout_that_the_ingress_names() {
    let auth = "auth-type=basic\nauth-secret=shop/users";
    for (layout, data, error) in [
        ("auth-file", json!({"auth": "ann:{PLAIN}x\n"}), None),
        ("auth-map", json!({"ann": "{PLAIN}x\n"}), None),
        ("auth-file", json!({"ann": "{PLAIN}x"}), Some("no key `auth`")),
        ("auth-file", json!({"auth": "ann:password"}), Some("line 1")),
    ] {
        let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"namespace": "shop", "name": "users"}, "stringData": data});
        let report = check(&[ingress("shop/web", 0, "h/", &format!("{auth}\nauth-secret-type={layout}")), secret]);
        assert!(
            report.is_any_refused == error.is_some() && report.text.contains(error.unwrap_or("")),
            "{}",
            report.text
        );
    }
    assert_eq!(guards(auth).basic_auth.unwrap().users, None);
}

fn with_tls(mut ingress: Value, host: &str, shop: &mut Shop) -> Value {
    let namespace = ingress["metadata"]["namespace"].as_str().unwrap().to_owned();
    let chain = k8s_openapi::ByteString(namespace.clone().into_bytes());
    put(shop, Kind::Secret, &format!("{namespace}/tls"), json!({"data": {"tls.crt": chain}}));
    ingress["spec"]["tls"] = json!([{"hosts": [host], "secretName": "tls"}]);
    ingress
}

#[test]
fn a_host_keeps_its_certificate_whatever_a_newer_namespace_lists() {
    let of = |shop: &Shop, host: &str| {
        let all = &shop.ports[&8443].certificates;
        let listed = |wanted: Host| {
            Some(Vec::from_iter(all.iter().filter(|it| it.0 == wanted).map(|it| it.1.name.to_string())).join(" "))
        };
        listed(Host::Exact(host.into()))
            .filter(|names| !names.is_empty())
            .or_else(|| listed(Host::OneLabel("x".into())))
            .unwrap()
    };
    let hosts = ["shop.x", "*.x"];
    for (own_rule, own, rule, listed) in hosts.iter().flat_map(|a| {
        hosts
            .iter()
            .flat_map(move |b| ["shop.x", "*.x", "evil.x"].into_iter().flat_map(move |c| hosts.map(|d| (*a, *b, c, d))))
    }) {
        let mut shop = shop();
        for (name, age, rule, listed) in [("evil/web", 0, rule, listed), ("shop/web", 5, own_rule, own)] {
            let ingress = with_tls(ingress(name, age, &format!("{rule}/{age}"), ""), listed, &mut shop);
            add(&mut shop, ingress);
        }
        assert_eq!(of(&shop, "shop.x"), "shop/tls", "{own_rule} {own} {rule} {listed}");
        if (own_rule, rule, listed) == ("shop.x", "evil.x", "*.x") {
            assert_eq!(of(&shop, "evil.x"), "evil/tls");
            assert!(shop.table.conflicts(Options::default()).is_empty());
        } else if listed == "shop.x" {
            let problems = shop.table.conflicts(Options::default()).into_values().flatten();
            let mut reasons = Vec::from_iter(problems.map(|problem| problem.reason.to_string()));
            reasons.sort();
            reasons.dedup();
            let is_uncovered = own == "shop.x" && (own_rule, rule) != ("shop.x", "shop.x");
            let expected = if is_uncovered { "HostConflict NoCertificate" } else { "HostConflict" };
            assert_eq!(reasons.join(" "), expected, "{own_rule} {own} {rule}");
        }
    }
}

#[test]
fn a_reserved_host_gets_only_its_owners_rules() {
    let mut shop = shop();
    let options = Options { reserves_hosts: true, ..Options::default() };
    for (name, age, url) in [
        ("shop/web", 9, "shop.x/a"),
        ("shop/api", 0, "shop.x/b"),
        ("evil/path", 5, "shop.x/c"),
        ("evil/all", 5, "*.x/"),
    ] {
        add(&mut shop, ingress(name, age, url, ""));
    }
    let ports = shop.table.ports(options);
    let names = |host: Host| {
        let listener = ports[&8080].listeners.iter().find(|listener| listener.host == host).unwrap();
        Vec::from_iter(listener.routes.iter().map(|(_, route)| route.name.to_string()))
    };
    assert_eq!(names(Host::Exact("shop.x".into())), ["Ingress shop/web", "Ingress shop/api"]);
    assert_eq!((names(Host::OneLabel("x".into())), names(Host::Any).len()), (vec!["Ingress evil/all".to_owned()], 0));
    assert_eq!(Vec::from_iter(shop.table.conflicts(options).keys().map(ToString::to_string)), ["Ingress evil/path"]);
    assert_eq!(rules(&shop, "evil/path").len(), 1);
}

#[test]
fn a_default_backend_comes_after_the_rules_of_every_ingress() {
    let mut shop = shop();
    let backend = json!({"service": {"name": "web", "port": {"number": 80}}});
    let rules = json!([{"host": "*.shop.test", "http": {"paths": [{"backend": backend}]}}]);
    put(
        &mut shop,
        Kind::Ingress,
        "shop/a",
        json!({"spec": {"ingressClassName": "zeroscale", "defaultBackend": backend}}),
    );
    put(&mut shop, Kind::Ingress, "shop/b", json!({"spec": {"ingressClassName": "zeroscale", "rules": rules}}));
    put(&mut shop, Kind::Ingress, "shop/c", json!({"spec": {"ingressClassName": "other", "rules": rules}}));
    let routes = shop.ports[&8080].listeners[0].routes.iter().map(|(host, route)| (host.clone(), &*route.name));
    let expected = [(Host::OneLabel("shop.test".into()), "Ingress shop/b"), (Host::Any, "Ingress shop/a")];
    assert_eq!(routes.collect::<Vec<_>>(), expected);
}
