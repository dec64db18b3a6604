//! Publishing one app publishes nothing else: generated files, edits, listeners and clients against a model.
//!
//! `ZEROSCALE_TEST_SEED` and `ZEROSCALE_TEST_STEPS` set the first seed and the number of edits.

mod cases;
mod model;
pub(super) mod network;
mod writing;

use super::*;
use crate::support::until_logged;
use fastrand::Rng;
use model::{LOOPBACK, MAIN_PORT, OFFICE, OWN, Request, SECOND_PORT, STRANGER, Setup, Version};
use network::{responder, send};
use std::net::Ipv4Addr;
use std::process::Command;
use writing::{CONTAINER, MARKER, PROCESSES};

const PAGE: &str = "/cgi-bin/page";
/// `ann:marker7-password`.
const PASSWORD: &str = "authorization: Basic YW5uOm1hcmtlcjctcGFzc3dvcmQ=";
/// What the log says of a file and of a container.
const REFUSED: [&str; 2] = ["last good version stays in force", "keeps its earlier settings"];
/// Passes a socket on all addresses, as systemd does, and runs its arguments.
const ACTIVATE: &str = "import os, socket, sys
os.dup2((server := socket.create_server(('0.0.0.0', 8080))).fileno(), 3); os.set_inheritable(3, True)
os.execve(sys.argv[1], sys.argv[1:], dict(os.environ, LISTEN_PID=str(os.getpid()), LISTEN_FDS='1'))";

#[tokio::test]
async fn on_all_addresses_only_the_requests_that_the_model_allows_reach_an_app() {
    in_namespace(0, Setup { bound: Ipv4Addr::UNSPECIFIED, trusts_proxy: false }, false).await;
}

#[tokio::test]
async fn on_a_passed_socket_only_the_requests_that_the_model_allows_reach_an_app() {
    in_namespace(1, Setup { bound: Ipv4Addr::UNSPECIFIED, trusts_proxy: true }, true).await;
}

#[tokio::test]
async fn on_one_address_only_the_requests_that_the_model_allows_reach_an_app() {
    in_namespace(2, Setup { bound: OWN, trusts_proxy: false }, false).await;
}

#[tokio::test]
async fn behind_a_proxy_only_the_requests_that_the_model_allows_reach_an_app() {
    in_namespace(3, Setup { bound: LOOPBACK, trusts_proxy: true }, false).await;
}

async fn in_namespace(offset: u64, setup: Setup, passes_socket: bool) {
    let Some(_network) = network::enter() else { return };
    let mut trial = Trial::start(offset, setup, passes_socket, None).await;
    for _ in 0..variable("ZEROSCALE_TEST_STEPS", 10) {
        trial.edit_file().await;
    }
    trial.finish().await;
}

/// The same beside an engine. `relabel` creates the container `box` of the project `exposure` with these labels.
pub(super) async fn with_labels(relabel: &dyn Fn(&Value)) {
    let setup = Setup { bound: Ipv4Addr::UNSPECIFIED, trusts_proxy: true };
    let mut trial = Trial::start(4, setup, false, Some(relabel)).await;
    for _ in 0..variable("ZEROSCALE_TEST_STEPS", 6) {
        trial.edit_labels(relabel).await;
    }
    trial.finish().await;
}

fn variable(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |text| text.parse().unwrap())
}

/// A folder with the app, its password file and its environment file.
fn folder() -> File {
    let file = File::with("");
    let write = |name, text: &str| std::fs::write(file.folder.path().join(name), text).unwrap();
    write("app.py", include_str!("app.py"));
    write("users", &format!("ann:{{PLAIN}}{MARKER}-password\n"));
    write("secrets.env", &format!("TOKEN={MARKER}-token\n"));
    file
}

/// One instance, and what the model knows of it.
struct Trial {
    random: Rng,
    setup: Setup,
    file: File,
    instance: Instance,
    round: usize,
    accepted: Version,
    latest: Version,
    /// The apps that may refuse more than the model does.
    mistyped: Vec<&'static str>,
    /// The requests that a process has served.
    served: usize,
    /// For a failure's message.
    story: String,
}

impl Trial {
    async fn start(offset: u64, setup: Setup, passes_socket: bool, relabel: Option<&dyn Fn(&Value)>) -> Trial {
        let seed = variable("ZEROSCALE_TEST_SEED", 1) + offset;
        let mut random = Rng::with_seed(seed);
        let file = folder();
        let mut version =
            Version { apps: PROCESSES.map(|name| writing::app(name, &mut random)).into(), ..Version::default() };
        let mut command = Command::new(if passes_socket { "python3" } else { "env" });
        command.args(passes_socket.then_some(["-c", ACTIVATE]).into_iter().flatten());
        command.arg(binaries::zeroscale().unwrap()).args(["up", "--log-level=debug"]).arg(&file.path);
        command.args((!passes_socket).then(|| format!("--listen={}:{MAIN_PORT}", setup.bound)));
        command.args(setup.trusts_proxy.then_some("--trusted-proxies=127.0.0.1"));
        if let Some(relabel) = relabel {
            let app = writing::app(CONTAINER, &mut random);
            relabel(&writing::labels(&app, &users(&file), false, &mut random).text);
            version.apps.push(app);
            command.arg("--compose=exposure");
        }
        let text = writing::file(&version, 0, false, &mut random).text;
        file.save(&text);
        let instance = Instance::launch(command.env("ZEROSCALE_ACCESS_LOG", "true")).await.unwrap();
        let story = format!("seed {seed}, {setup:?}\n{text}");
        let accepted = version.clone();
        let mut trial = Trial {
            random,
            setup,
            file,
            instance,
            round: 0,
            accepted,
            latest: version,
            mistyped: Vec::new(),
            served: 0,
            story,
        };
        trial.check().await;
        trial
    }

    async fn edit_file(&mut self) {
        self.round += 1;
        let random = &mut self.random;
        let mut version = Version { apps: Vec::new(), has_second_listener: random.u8(..3) > 0 };
        for name in PROCESSES {
            match random.u8(..12) {
                0 => {}
                1..4 => version.apps.extend(self.accepted.app(name).cloned()),
                _ => version.apps.push(writing::app(name, random)),
            }
        }
        let written = writing::file(&version, self.round, random.bool(), random);
        self.story += &format!("\nedit {}:\n{}", self.round, written.text);
        let refusals = self.refusals();
        self.file.save(&written.text);
        if !written.has_mistake {
            self.until_version_is_served().await;
            return self.accept(version).await;
        }
        if written.is_confined {
            self.until_version_is_served().await;
            self.accept_except(version, written.mistyped);
            return self.check().await;
        }
        self.until_refused(refusals).await;
        if written.is_yaml {
            self.refuse(version, written.mistyped);
        } else {
            self.refuse_unreadable(&version);
        }
        self.check().await;
    }

    async fn edit_labels(&mut self, relabel: &dyn Fn(&Value)) {
        let mut version = self.accepted.clone();
        let app = writing::app(CONTAINER, &mut self.random);
        let written = writing::labels(&app, &users(&self.file), self.random.bool(), &mut self.random);
        *version.apps.last_mut().unwrap() = app;
        self.story += &format!("\nlabels: {}", written.text);
        let refusals = self.refusals();
        relabel(&written.text);
        if !written.has_mistake {
            return self.accept(version).await;
        }
        self.until_refused(refusals).await;
        self.refuse(version, written.mistyped);
        self.check().await;
    }

    async fn accept(&mut self, version: Version) {
        self.accepted = version.clone();
        self.latest = version;
        self.mistyped.clear();
        self.check().await;
    }

    /// A mistyped app stays as it was accepted last, if it ever was.
    fn accept_except(&mut self, version: Version, mistyped: Vec<&'static str>) {
        let mut accepted = version.clone();
        accepted.apps.retain(|app| !mistyped.contains(&app.name));
        accepted.apps.extend(mistyped.iter().filter_map(|name| self.accepted.app(name)).cloned());
        self.accepted = accepted;
        self.latest = version;
        self.mistyped = mistyped;
    }

    /// An app that the edit lacks loses its addresses, and keeps the checks that it had.
    fn refuse(&mut self, mut version: Version, mistyped: Vec<&'static str>) {
        self.mistyped.retain(|name| version.app(name).is_none());
        self.mistyped.extend(mistyped);
        let lacking = self.latest.apps.iter().filter(|app| version.app(app.name).is_none());
        let lacking = Vec::from_iter(lacking.map(|app| model::App { hosts: Vec::new(), port: None, ..app.clone() }));
        version.apps.extend(lacking);
        self.latest = version;
    }

    /// A file that is not YAML can only take addresses away.
    fn refuse_unreadable(&mut self, version: &Version) {
        self.latest.has_second_listener &= version.has_second_listener;
        for app in &mut self.latest.apps {
            let edited = version.app(app.name).cloned().unwrap_or_default();
            app.hosts.retain(|host| edited.hosts.contains(host));
            app.port = app.port.and(edited.port);
            app.is_port_public &= edited.is_port_public;
        }
    }

    fn refusals(&self) -> usize {
        REFUSED.iter().map(|text| self.instance.output().matches(text).count()).sum()
    }

    async fn until_refused(&self, before: usize) {
        wait_for("the edit is refused", async || self.refusals() > before).await.expect(&self.story);
    }

    async fn until_version_is_served(&self) {
        let request = b"GET /version HTTP/1.1\r\nhost: front.example\r\n\r\n";
        let fetch = async || wire::h1::fetch((self.address(), MAIN_PORT).into(), request).await.unwrap().body;
        let expected = format!("version {}", self.round);
        poll(TIMEOUT, fetch, |body| *body == expected.as_bytes()).await.expect(&self.story);
    }

    /// Where clients on this machine connect.
    fn address(&self) -> Ipv4Addr {
        if self.setup.bound == OWN { OWN } else { LOOPBACK }
    }

    /// New revisions and routes take a moment. Once all requests go as in the model, they must go on doing so.
    async fn check(&mut self) {
        let requests = self.requests();
        let settled = poll(TIMEOUT, async || self.first_difference(&requests).await, Option::is_none).await;
        settled.expect(&self.story);
        assert_eq!(self.first_difference(&requests).await, None, "{}", self.story);
        self.check_web_pages().await;
        self.check_siblings().await;
    }

    async fn first_difference(&mut self, requests: &[Request]) -> Option<String> {
        for request in requests {
            let expected = model::destination(self.setup, &self.accepted, &self.latest, request);
            let got = self.send(request).await;
            let may_be_closed = got.is_none() && expected.is_some_and(|name| self.mistyped.contains(&name));
            if got.as_deref() != expected && !may_be_closed {
                return Some(format!("{request:?} has reached {got:?}, and not {expected:?}"));
            }
        }
        None
    }

    /// A request of each client to each address that an app may have.
    fn requests(&mut self) -> Vec<Request> {
        let mut all = Vec::new();
        for name in PROCESSES.into_iter().chain(self.accepted.app(CONTAINER).map(|app| app.name)) {
            let hosts = ["NAME.localhost", "next-NAME.localhost", "NAME.example", "www.NAME.example"];
            let shared = hosts.map(|host| (host, if self.random.u8(..3) == 0 { SECOND_PORT } else { MAIN_PORT }));
            for (host, port) in shared.into_iter().chain([("any.test", writing::port_of(name))]) {
                let proxied = [LOOPBACK, OFFICE, STRANGER].map(|client| (client, true));
                for (client, is_proxied) in
                    [LOOPBACK, OWN, OFFICE, STRANGER].map(|client| (client, false)).into_iter().chain(proxied)
                {
                    let has_password = self.random.bool();
                    all.push(Request { client, is_proxied, has_password, port, host: host.replace("NAME", name) });
                }
            }
        }
        all
    }

    async fn send(&mut self, request: &Request) -> Option<String> {
        let mut headers = vec![format!("host: {}", request.host)];
        headers.extend(request.has_password.then(|| PASSWORD.to_owned()));
        headers.extend(request.is_proxied.then(|| format!("x-forwarded-for: 127.0.0.1, {}", request.client)));
        let from = if request.is_proxied { LOOPBACK } else { request.client };
        let to = if from == LOOPBACK { self.address() } else { OWN };
        let response = send(from, (to, request.port), PAGE, &headers.join("\r\n")).await?;
        self.note(&response)
    }

    /// Returns the app that has responded.
    fn note(&mut self, response: &wire::h1::Response) -> Option<String> {
        let text = format!("{:?} {}", response.head, String::from_utf8_lossy(&response.body));
        assert!(!text.contains(MARKER) && !text.contains("--key"), "{text}\n{}", self.story);
        let name = responder(response)?;
        self.served += usize::from(name != CONTAINER);
        Some(name.to_owned())
    }

    /// A page tries every other port of the instance: those of the siblings, the sidecars and the leases.
    async fn check_web_pages(&mut self) {
        let ports = Vec::from_iter(network::ports_of(self.instance.pid()).into_iter().filter(|port| *port > 10_000));
        assert!(ports.len() > self.accepted.apps.len(), "{ports:?}");
        for port in ports {
            for (host, is_rebound) in [("page.test", true), ("127.0.0.1", false)] {
                let origin = if is_rebound { format!("page.test:{port}") } else { "page.test".to_owned() };
                let headers = format!("host: {host}:{port}\r\norigin: http://{origin}");
                // The port of a pod may close meanwhile.
                let Some(response) = send(LOOPBACK, (LOOPBACK, port), PAGE, &headers).await else { continue };
                let is_guarded = |version: &Version, name: &str| version.app(name).is_some_and(model::App::is_guarded);
                let is_right = match self.note(&response) {
                    Some(name) => !is_rebound && !is_guarded(&self.accepted, &name) && !is_guarded(&self.latest, &name),
                    None => !response.field("x-zeroscale-reason").is_empty(),
                };
                assert!(is_right, "{headers}: {response:?}\n{}", self.story);
            }
        }
    }

    /// A visitor follows a link to `front`, which passes the request on, with the visitor's `Host` or without.
    async fn check_siblings(&mut self) {
        let main = (self.address(), MAIN_PORT);
        let headers = "host: front.example\r\norigin: https://other.test\r\nsec-fetch-site: cross-site";
        for name in PROCESSES {
            for way in ["url", "rewritten"] {
                let response = send(LOOPBACK, main, &format!("/{way}/{name}"), headers).await.unwrap();
                let expected = self.accepted.app(name).map(|app| app.name);
                assert_eq!(self.note(&response).as_deref(), expected, "{way}: {response:?}\n{}", self.story);
            }
        }
    }

    async fn finish(mut self) {
        let main = (self.address(), MAIN_PORT);
        let headers = format!("host: front.example\r\nx-main: {}:{MAIN_PORT}", main.0);
        for path in ["/url/exits", "/main/exits", "/url/missing", "/main/missing"] {
            let response = send(LOOPBACK, main, path, &headers).await.unwrap();
            assert_eq!((self.note(&response), response.status), (None, 503), "{path}");
        }
        let journal = std::fs::read_to_string(self.file.folder.path().join("requests")).unwrap();
        assert_eq!(journal.lines().count(), self.served, "an app got a request that it did not respond to");
        until_logged(&self.instance, "`false --key $(TOKEN) $(KEY)` exited with code 1").await;
        let mut texts = vec![self.instance.output()];
        let check = format!("check {}", self.file.path.display());
        for line in
            ["status", "status --details", "status --json", "why exits", "why missing", "logs", "wake exits", &check]
        {
            let Output { stdout, stderr, status } = command(&self.instance, line).await;
            assert_ne!(status.code(), Some(64), "{line}");
            texts.push(String::from_utf8([stdout, stderr].concat()).unwrap());
        }
        for text in texts {
            assert!(!text.contains(MARKER), "{text}");
        }
    }
}

fn users(file: &File) -> String {
    file.folder.path().join("users").display().to_string()
}
