//! Basic and external auth.

use crate::guards::guarded;
use crate::support::{ALL_TO_A, File, Ingress, encode, pod, revision, upstream};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use tests::support::wire::dual::{self, Call, Reply};
use tests::support::wire::h1;
use tests::support::*;

/// Of `sésame:1`, made by Apache's `htpasswd -B`.
const HASH: &str = "$2y$05$AIHsmM/07p8/9H0KKYyjrOoPChO7CzgRzMLU6MJnIL/8ikOZ4uIHe";

pub(crate) fn basic(credentials: &str) -> String {
    format!("Basic {}", STANDARD.encode(credentials))
}

/// Lets the cookie `id=ann` in, responds to `id=STATUS` with that, and records its calls.
async fn auth_server() -> (SocketAddr, Arc<Mutex<Vec<Call>>>) {
    let calls = Arc::new(Mutex::new(Vec::new()));
    let recorded = calls.clone();
    let app = dual::app(move |call: Call| {
        let cookie = call.fields.get("cookie").map_or("", |cookie| cookie.to_str().unwrap()).to_owned();
        recorded.lock().unwrap().push(call);
        let mut reply = Reply::ok("private").with("set-cookie", "a=1").with("set-cookie", "b=2");
        let status = if cookie == "id=ann" { 202 } else { cookie.trim_start_matches("id=").parse().unwrap_or(401) };
        *reply.head.status_mut() = http::StatusCode::from_u16(status).unwrap();
        async move { reply.with("x-user", "ann").with("x-other", "1").with("www-authenticate", "Bearer") }
    });
    (app.await, calls)
}

#[tokio::test]
async fn basic_auth_follows_its_file_and_keeps_the_password_from_the_app() {
    let guards = r#"{basicAuth: {file: users, realm: 'The "café"'}}"#;
    let file = File::with(&[&guarded("a", guards, "upstream: a"), &guarded("r", guards, "revision: default/r")]).await;
    let ingress = Ingress::start(&file, &[]).await;
    let (users, right) = (ingress.files.snapshots.with_file_name("users"), basic("ann:sésame:1"));
    let becomes = async |source| {
        ingress.until(async || ingress.send("GET a/", &[("authorization", &right)]).await.source() == source).await
    };
    becomes("503 route_closed").await;
    write_atomically(&users, &format!("ann:{HASH}\n"));
    becomes("a").await;
    for host in ["a", "r"] {
        for response in ingress.send_each_way(&format!("GET {host}/"), &[("authorization", &right)]).await {
            assert_eq!(
                (&*response.source(), &*response.seen("authorization"), &*response.seen("host")),
                (host, "", host)
            );
        }
    }
    for wrong in [
        "",
        "Basic",
        "Basic !",
        &right.replace("Basic", "Bearer"),
        &basic("ann:"),
        &basic("ann"),
        &basic("bob:sésame:1"),
    ] {
        for response in ingress.send_each_way("GET a/", &[("authorization", wrong)]).await {
            assert_eq!(response.source(), "401 unauthorized", "{wrong}");
            assert!(response.header("www-authenticate").starts_with(r#"Basic realm="The \"café\"""#));
        }
    }
    write_atomically(&users, &format!("bob:{HASH}\n"));
    becomes("401 unauthorized").await;
}

#[tokio::test]
async fn the_auth_server_sees_the_request_and_alone_sets_its_headers() {
    let (server, calls) = auth_server().await;
    for url in [format!("http://localhost:{}/check?host=$host", server.port()), "https://$host/check?host=$host".into()]
    {
        let guards = format!("{{externalAuth: {{url: '{url}', responseHeaders: [X-User, X-Groups]}}}}");
        let rules = "[{matches: [{path: /check}], guards: {externalAuth: false}, backends: [{upstream: auth}]}, \
            {rewrite: {pathPrefix: /app}, backends: [{revision: default/r}]}]";
        let mut file = File::with(&[&format!("{{name: n, guards: {guards}, rules: {rules}}}")]).await;
        file.upstreams.push(upstream("auth", &[server]));
        let ingress = Ingress::start(&file, &[]).await;
        let forged =
            [("x-user", "root"), ("x_groups", "admin"), ("x-original-url", "/open"), ("x_forwarded_uri", "/open")];
        for response in
            ingress.send_each_way("PUT h/a/../b?q=1", &[&forged[..], &[("cookie", "id=ann")]].concat()).await
        {
            let seen = ["target", "x-user", "x-groups", "x_groups", "x-other", "host"].map(|name| response.seen(name));
            assert_eq!(
                (seen, response.header("set-cookie")),
                (["/app/b?q=1", "ann", "", "", "", "h"].map(String::from), "a=1|b=2")
            );
        }
        let calls = std::mem::take(&mut *calls.lock().unwrap());
        assert_eq!(calls.len(), 4);
        for call in calls {
            assert_eq!((&*call.method, &*call.path), ("GET", "/check?host=h"));
            assert_eq!(Vec::from_iter(call.fields.get_all("x-original-url")), ["http://h/b?q=1"]);
            assert!(call.fields["x-original-method"] == "PUT" && !call.fields.contains_key("x_forwarded_uri"));
        }
    }
}

#[tokio::test]
async fn a_body_reaches_the_app_whole_and_the_auth_server_not_at_all() {
    let (server, calls) = auth_server().await;
    let mut file =
        File::with(&[&guarded("h", &format!("{{externalAuth: {{url: 'http://{server}'}}}}"), "upstream: size")]).await;
    file.upstreams
        .push(upstream("size", &[dual::app(|call: Call| async move { Reply::ok(call.body.len().to_string()) }).await]));
    let ingress = Ingress::start(&file, &[]).await;
    for bytes in [10, 300_000] {
        let request =
            encode("POST h/", &[("cookie", "id=ann"), ("content-length", &bytes.to_string())]) + &"x".repeat(bytes);
        assert_eq!(h1::fetch(ingress.http, request.as_bytes()).await.unwrap().body, bytes.to_string().as_bytes());
    }
    assert!(
        calls.lock().unwrap().iter().all(|call| call.body.is_empty() && !call.fields.contains_key("content-length"))
    );
}

#[tokio::test]
async fn only_a_success_of_the_auth_server_lets_a_request_pass() {
    let (server, _) = auth_server().await;
    let hanging_up = listen(|stream| async move { drop(stream) }).await;
    let route = |host, auth: &str| guarded(host, &format!("{{externalAuth: {{{auth}}}}}"), "upstream: a");
    let mut file = File::with(&[
        &route("plain", &format!("url: 'http://{server}'")),
        &route("form", &format!("url: 'http://{server}', signIn: 'https://login.example/start?app=1'")),
        &route("down", &format!("url: 'http://{hanging_up}'")),
        &route("itself", "url: /check"),
        &guarded("fixed", "{externalAuth: {url: /check}, responses: [{pathPrefix: /check}]}", "upstream: a"),
    ])
    .await;
    let ingress = Ingress::start(&file, &[]).await;
    let own = ingress.http;
    file.routes.push(route(&own.ip().to_string(), &format!("url: 'http://{own}/'")));
    ingress.apply(&file).await;
    for (host, cookie, source) in [
        ("plain", "id=204", "a"),
        ("plain", "id=eve", "401 unauthorized"),
        ("plain", "id=403", "403 auth_denied"),
        ("plain", "id=302", "503 auth_unavailable"),
        ("plain", "id=404", "503 auth_unavailable"),
        ("plain", "id=500", "503 auth_unavailable"),
        ("form", "id=eve", "302 unauthorized"),
        ("down", "id=ann", "503 auth_unavailable"),
        ("itself", "id=ann", "503 auth_unavailable"),
        ("fixed", "id=ann", "503 auth_unavailable"),
        (&own.ip().to_string(), "id=ann", "503 auth_unavailable"),
    ] {
        for response in ingress.send_each_way(&format!("GET {host}/x?a=1&b"), &[("cookie", cookie)]).await {
            assert_eq!((&*response.source(), response.body.contains("private")), (source, false), "{host} {cookie}");
            match response.status {
                401 => assert_eq!(response.header("www-authenticate"), "Bearer"),
                302 => assert_eq!(
                    response.header("location"),
                    "https://login.example/start?app=1&rd=http://form%2Fx%3Fa%3D1%26b"
                ),
                _ => {}
            }
        }
    }
}

#[tokio::test]
async fn an_auth_server_behind_the_ingress_wakes_from_zero() {
    let rules = "[{matches: [{path: /check}], backends: [{revision: default/auth}]}, \
        {guards: {externalAuth: {url: /check}}, backends: [{upstream: a}]}]";
    let mut file = File::with(&[&format!("{{name: n, rules: {rules}}}")]).await;
    file.revisions = vec![revision("auth", "waitingPage: {}", &[])];
    let ingress = Ingress::start(&file, &[]).await;
    let mut held = send(ingress.http, &encode("GET h/", &[("cookie", "id=ann"), ("accept", "text/html")])).await;
    ingress.until(async || ingress.metric("zeroscale_activator_wakes_total").await == 1.0).await;
    file.revisions = vec![revision("auth", "", &[pod(auth_server().await.0, 0).await])];
    ingress.apply(&file).await;
    assert!(read_head(&mut held).await.starts_with("HTTP/1.1 200"));
}

#[tokio::test]
async fn an_auth_servers_certificate_is_verified() {
    let mut file = File::with(&[ALL_TO_A]).await;
    let server = Ingress::start(&file, &[]).await;
    let path = |name: &str| server.files.folder.path().join(name);
    for name in ["own", "other"] {
        let pair = rcgen::generate_simple_self_signed([server.second.ip().to_string()]).unwrap();
        write_atomically(&path(name), &pair.cert.pem());
        write_atomically(&path(&format!("{name}.key")), &pair.signing_key.serialize_pem());
    }
    file.listeners.push("{port: SECOND, certificates: [{certificate: own, key: own.key}]}".into());
    server.apply(&file).await;
    server.until(async || std::net::TcpStream::connect(server.second).is_ok()).await;
    let route = guarded("h", &format!("{{externalAuth: {{url: 'https://{}'}}}}", server.second), "upstream: b");
    for (root, source) in [("own", "b"), ("other", "503 auth_unavailable")] {
        let ingress =
            Ingress::start(&File::with(&[&route]).await, &[("SSL_CERT_FILE", path(root).to_str().unwrap())]).await;
        assert_eq!(ingress.send("GET h/", &[]).await.source(), source);
    }
}
