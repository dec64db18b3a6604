//! An ingress process, echoing apps, and a client for each request path.

use serde_json::Value;
use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::process::Command;
use tests::support::wire::dual::{self, Call, Reply};
use tests::support::wire::{h1, h2c};
use tests::support::*;

pub(crate) struct Ingress {
    pub(crate) process: ActivatorProcess,
    pub(crate) files: PlatformFiles,
    pub(crate) http: SocketAddr,
    /// `SECOND` in the file.
    pub(crate) second: SocketAddr,
}

/// The lists of a file, one flow-style entry each.
#[derive(Clone, Default)]
pub(crate) struct File {
    pub(crate) revisions: Vec<String>,
    pub(crate) listeners: Vec<String>,
    pub(crate) upstreams: Vec<String>,
    pub(crate) routes: Vec<String>,
}

impl File {
    /// These routes, the plain upstreams `a` and `b`, and the revision `default/r` behind a sidecar.
    pub(crate) async fn with(routes: &[&str]) -> File {
        File {
            revisions: vec![revision("r", "", &[pod(echo("r").await, 0).await])],
            listeners: Vec::new(),
            upstreams: vec![upstream("a", &[echo("a").await]), upstream("b", &[echo("b").await])],
            routes: routes.iter().map(|route| route.to_string()).collect(),
        }
    }
}

pub(crate) const ALL_TO_A: &str = "{name: all, rules: [{backends: [{upstream: a}]}]}";

pub(crate) fn upstream(name: &str, endpoints: &[SocketAddr]) -> String {
    format!("{{name: {name}, endpoints: {}}}", serde_json::json!(endpoints))
}

pub(crate) fn revision(name: &str, settings: &str, pods: &[SocketAddr]) -> String {
    let pods: Vec<_> = pods.iter().map(|pod| format!("{{name: p{}, address: '{pod}'}}", pod.port())).collect();
    format!("{{name: default/{name}, pods: [{}], {settings}}}", pods.join(", "))
}

pub(crate) async fn pod(app: SocketAddr, limit: u32) -> SocketAddr {
    TestSidecar::start(app, limit).await.address
}

/// An HTTP/1 app that responds with its name and the request. It never responds to `/hang`.
pub(crate) async fn echo(name: &'static str) -> SocketAddr {
    listen(move |stream| async move {
        let mut connection = h1::Conn::over(stream);
        while let Some((head, _)) = connection.request().await {
            // The sidecar's HTTP/2 preface ends in a line without a target.
            let Some(target) = head.start.split(' ').nth(1) else { return };
            if target == "/hang" {
                continue;
            }
            let mut seen = joined(head.fields.clone());
            seen.extend([("app".into(), name.into()), ("target".into(), target.into())]);
            let body = serde_json::json!(seen).to_string();
            let response =
                format!("HTTP/1.1 200 OK\r\nserver: echo\r\nx-app: 1\r\ncontent-length: {}\r\n\r\n{body}", body.len());
            let _ = connection.send(response.as_bytes()).await;
        }
    })
    .await
}

/// An app that responds with the HTTP version it was asked in.
pub(crate) async fn version_app() -> SocketAddr {
    dual::app(|call: Call| async move { Reply::ok(format!("{:?}", call.version)) }).await
}

/// Repeated headers are joined with `|`.
fn joined(headers: impl IntoIterator<Item = (String, String)>) -> BTreeMap<String, String> {
    let mut map = BTreeMap::new();
    for (name, value) in headers {
        map.entry(name.to_lowercase()).and_modify(|all| *all = format!("{all}|{value}")).or_insert(value);
    }
    map
}

#[derive(Debug)]
pub(crate) struct Response {
    pub(crate) status: u16,
    headers: BTreeMap<String, String>,
    pub(crate) body: String,
}

impl Response {
    pub(crate) fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", String::as_str)
    }

    /// What [`echo`] saw: a header, `app` or `target`.
    pub(crate) fn seen(&self, key: &str) -> String {
        serde_json::from_str::<Value>(&self.body).unwrap_or_default()[key].as_str().unwrap_or("").to_owned()
    }

    /// The app's name, or else our status and reason.
    pub(crate) fn source(&self) -> String {
        match self.header("x-zeroscale-reason") {
            "" => self.seen("app"),
            reason => format!("{} {reason}", self.status),
        }
    }
}

impl From<h1::Response> for Response {
    fn from(response: h1::Response) -> Response {
        assert!(response.whole);
        // The client gives a character for each byte.
        let utf8 = |value: String| String::from_utf8(value.chars().map(|byte| byte as u8).collect()).unwrap();
        Response {
            status: response.status,
            headers: joined(response.head.fields.into_iter().map(|(name, value)| (name, utf8(value)))),
            body: String::from_utf8(response.body).unwrap(),
        }
    }
}

/// A loopback address for one test, so that no other takes its ports before its server does.
pub(crate) fn own_address() -> Ipv4Addr {
    Ipv4Addr::new(127, fastrand::u8(100..200), fastrand::u8(..), fastrand::u8(1..255))
}

impl Ingress {
    pub(crate) async fn start(file: &File, variables: &[(&str, &str)]) -> Ingress {
        let ip = own_address();
        // Below the range from which the kernel assigns the activator's other ports.
        let [http, second] = [1997, 1998].map(|port| SocketAddr::from((ip, port)));
        let (files, bind) = (PlatformFiles::default(), ip.to_string());
        let changes = [&[("ZEROSCALE_BIND", &*bind), ("ZEROSCALE_WORKERS", "1")], variables].concat();
        let ingress = Ingress { process: ActivatorProcess::start(&files, &changes), files, http, second };
        ingress.apply(file).await;
        ingress
    }

    /// Writes the file, and waits until it is served.
    pub(crate) async fn apply(&self, file: &File) {
        let (mut file, version) = (file.clone(), format!("version{}", fastrand::u64(..)));
        file.listeners.push(format!("{{port: {}}}", self.http.port()));
        file.routes.push(format!("{{name: version, hosts: {version}, rules: [{{redirect: {{status: 303}}}}]}}"));
        let [revisions, listeners, upstreams, routes] = [file.revisions, file.listeners, file.upstreams, file.routes]
            .map(|list| list.iter().map(|entry| format!("\n  - {entry}")).collect::<String>());
        let text = format!(
            "revisions:{revisions}\ningress:\n  listeners:{listeners}\n  upstreams:{upstreams}\n  routes:{routes}\n...\n"
        );
        write_atomically(&self.files.snapshots, &text.replace("SECOND", &self.second.port().to_string()));
        let request = format!("GET / HTTP/1.1\r\nhost: {version}\r\n\r\n");
        self.until(async || {
            h1::fetch(self.http, request.as_bytes()).await.is_ok_and(|response| response.status == 303)
        })
        .await;
    }

    /// Writes a certificate for `host` as `NAME.crt`, and its key as `NAME.key`. Returns the certificate.
    pub(crate) fn issue(&self, name: &str, host: &str) -> rcgen::Certificate {
        let pair = rcgen::generate_simple_self_signed([host.to_owned()]).unwrap();
        write_atomically(&self.files.folder.path().join(format!("{name}.crt")), &pair.cert.pem());
        write_atomically(&self.files.folder.path().join(format!("{name}.key")), &pair.signing_key.serialize_pem());
        pair.cert
    }

    pub(crate) async fn until(&self, holds: impl AsyncFn() -> bool) {
        poll(TIMEOUT, holds, |holds| *holds).await.unwrap_or_else(|_| panic!("{:#?}", self.process.lines()));
    }

    /// `request` is `METHOD host/target`.
    pub(crate) async fn send(&self, request: &str, headers: &[(&str, &str)]) -> Response {
        h1::fetch(self.http, encode(request, headers).as_bytes()).await.unwrap().into()
    }

    /// Sends a request on every path: parsed as fast but without a pooled connection, fast, general, and HTTP/2.
    pub(crate) async fn send_each_way(&self, request: &str, headers: &[(&str, &str)]) -> [Response; 4] {
        let (first, fast) = (self.send(request, headers).await, self.send(request, headers).await);
        let general = self.send(request, &[headers, &[("te", "trailers")]].concat()).await;
        let (method, url) = request.split_once(' ').unwrap();
        let head = http::Request::builder().method(method).uri(format!("http://{url}"));
        let head =
            headers.iter().fold(head, |head, (name, value)| head.header(*name, value.as_bytes())).body(()).unwrap();
        let response = h2c::Client::open(self.http).await.unwrap().fetch(head).await.unwrap();
        let headers = joined(
            response
                .fields
                .iter()
                .map(|(name, value)| (name.to_string(), str::from_utf8(value.as_bytes()).unwrap().into())),
        );
        [
            first,
            fast,
            general,
            Response { status: response.status, headers, body: String::from_utf8(response.body).unwrap() },
        ]
    }

    /// The first series that starts like this.
    pub(crate) async fn metric(&self, series: &str) -> f64 {
        let page = get(self.process.metrics, "/metrics", "").await;
        let line = page.lines().find(|line| line.starts_with(series));
        line.and_then(|line| line.rsplit(' ').next()?.parse().ok()).unwrap_or(f64::NAN)
    }

    /// Waits for `count` access log entries whose path starts like this.
    pub(crate) async fn logged(&self, path: &str, count: usize) -> Vec<Value> {
        let entries = || {
            let all = self.process.lines().into_iter().map(|line| serde_json::from_str::<Value>(&line).expect(&line));
            all.filter(|entry| entry["path"].as_str().is_some_and(|it| it.starts_with(path))).collect::<Vec<_>>()
        };
        self.until(async || entries().len() >= count).await;
        entries()
    }
}

pub(crate) fn encode(request: &str, headers: &[(&str, &str)]) -> String {
    let (method, url) = request.split_once(' ').unwrap();
    let (host, target) = url.split_at(url.find('/').unwrap());
    let headers: String = headers.iter().map(|(name, value)| format!("{name}: {value}\r\n")).collect();
    format!("{method} {target} HTTP/1.1\r\nhost: {host}\r\n{headers}\r\n")
}

/// A program's standard output, if it succeeds.
pub(crate) async fn output(mut command: Command) -> Option<String> {
    let output = tokio::task::spawn_blocking(move || command.output()).await.unwrap().unwrap();
    output.status.success().then(|| String::from_utf8(output.stdout).unwrap())
}

pub(crate) fn curl(arguments: &[&str]) -> Command {
    let mut command = Command::new("curl");
    command
        .args(["--disable", "--silent", "--fail", "--noproxy", "*", "--max-time"])
        .arg(TIMEOUT.as_secs().to_string())
        .args(arguments);
    command
}
