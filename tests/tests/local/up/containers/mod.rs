//! Containers as pods, on real Docker and Podman.
//!
//! `ZEROSCALE_TEST_SCENARIO` selects one scenario, and `ZEROSCALE_TEST_STEPS` sets the number of wake-ups
//! or of an owner's actions.

use super::*;
use rustix::process::Signal;
use std::path::Path;
use std::process::Command;
use std::time::Duration;
use tests::support::local::instance::kill;

mod commands;
mod compose;
mod dependencies;
mod labels;
mod owner;
mod proxies;
mod readings;
mod twin;

/// A test runs itself again beside an engine, once for each of its scenarios. This variable then names the scenario.
const INNER: &str = "ZEROSCALE_TEST_INNER_SCENARIO";
const POSTGRES_SCENARIO: &str = "stack";
const PROXIES_SCENARIO: &str = "proxies";
/// BusyBox's server, which as PID 1 ignores SIGTERM. Its one page prints `$TEXT`.
const SERVER: &str = r"mkdir -p /tmp/cgi-bin; printf '#!/bin/sh\necho\necho %s\n' $TEXT >/tmp/cgi-bin/page; \
    chmod +x /tmp/cgi-bin/page; exec httpd -f -p 8000 -h /tmp";

#[test]
#[ignore = "needs a container engine"]
fn on_docker() {
    scenarios(Engine("docker"));
}

#[test]
#[ignore = "needs a container engine"]
fn on_podman() {
    scenarios(Engine("podman"));
}

#[test]
#[ignore = "needs a container engine"]
fn with_generated_labels() {
    beside(Engine("docker"), "labels", labels::only_the_requests_that_the_model_allows_reach_a_container);
}

#[test]
#[ignore = "needs a container engine"]
fn beside_an_owner_on_docker() {
    beside(Engine("docker"), "owner", owner::what_the_owner_does_wins);
}

#[test]
#[ignore = "needs a container engine"]
fn beside_an_owner_on_podman() {
    beside(Engine("podman"), "owner", owner::what_the_owner_does_wins);
}

#[test]
#[ignore = "needs a container engine"]
fn under_a_running_dependant() {
    beside(Engine("docker"), "dependant", owner::only_a_broken_dependency_is_restarted_under_its_dependant);
}

#[test]
#[ignore = "needs a container engine"]
fn with_dependencies_in_trouble() {
    beside(Engine("docker"), "dependencies", dependencies::a_dependency_is_there_whenever_its_dependant_runs);
}

#[test]
#[ignore = "needs a container engine"]
fn like_a_plain_project_on_docker() {
    beside(Engine("docker"), "twin", twin::a_managed_project_serves_whenever_a_plain_one_does);
}

#[test]
#[ignore = "needs a container engine"]
fn like_a_plain_project_on_podman() {
    beside(Engine("podman"), "twin", twin::a_managed_project_serves_whenever_a_plain_one_does);
}

#[test]
#[ignore = "needs a container engine"]
fn behind_traefik_and_caddy() {
    beside(Engine("docker"), PROXIES_SCENARIO, proxies::the_examples_work_as_written);
}

/// They run in turn, because each start of a container takes a core for a moment. As tests of their own they would
/// occupy all of the harness's threads while they wait.
fn scenarios(engine: Engine) {
    beside(engine, "wakes", commands::no_request_is_lost_and_no_container_outlives_its_pod);
    beside(engine, "cut-short", commands::a_start_that_is_cut_short_leaves_nothing_and_others_are_untouched);
    beside(engine, POSTGRES_SCENARIO, compose::a_stack_wakes_in_order_and_survives_a_crash_and_a_recreation);
    beside(engine, "failures", compose::what_goes_wrong_is_named_and_passes);
}

/// Runs a scenario beside a new engine. These tests run only on request, so they fail where the engine cannot start.
fn beside(engine: Engine, name: &str, scenario: impl AsyncFnOnce(Engine)) {
    if let Ok(inner) = std::env::var(INNER) {
        if inner == name {
            tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(scenario(engine));
        }
        return;
    }
    if std::env::var("ZEROSCALE_TEST_SCENARIO").is_ok_and(|selected| selected != name) {
        return;
    }
    let test = std::thread::current().name().unwrap().to_owned();
    let mut command = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/with-engine"));
    command.arg(engine.0).arg(std::env::current_exe().unwrap()).args(["--ignored", "--exact", &test, "--nocapture"]);
    command.env(INNER, name).env("POSTGRES", if name == POSTGRES_SCENARIO { "1" } else { "" });
    command.env("PROXIES", if name == PROXIES_SCENARIO { "1" } else { "" });
    let output = command.env("ZEROSCALE_BIN_DIR", binaries::zeroscale().unwrap().parent().unwrap()).output().unwrap();
    let [stdout, stderr] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    assert!(output.status.success() && stdout.contains(" 1 passed"), "{name}: {stderr}");
    eprint!("{stderr}");
}

#[derive(Clone, Copy)]
struct Engine(&'static str);

impl Engine {
    /// The output of the engine's client.
    fn run(self, line: &str) -> String {
        checked(Command::new(self.0).args(line.split(' ')))
    }

    fn inspect(self, container: &str) -> Value {
        serde_json::from_str::<Value>(&self.run(&format!("inspect {container}"))).unwrap()[0].take()
    }

    /// The names of the containers that `ps` lists with these flags, sorted.
    fn names(self, flags: &str) -> Vec<String> {
        let names = self.run(&format!("ps {flags}--format {{{{.Names}}}}"));
        let mut names = Vec::from_iter(names.lines().map(str::to_owned));
        names.sort();
        names
    }

    fn daemon_pid(self) -> i32 {
        std::fs::read_to_string("/run/engine/pid").unwrap().trim().parse().unwrap()
    }

    /// Ends its daemon with this signal, and starts another.
    async fn restart(self, signal: Signal) {
        let pid = self.daemon_pid();
        kill(pid, signal).unwrap();
        poll(TIMEOUT, async || Path::new(&format!("/proc/{pid}")).exists(), |exists| !exists).await.unwrap();
        checked(Command::new("bash").arg("/run/engine/start"));
        let responds = async || Command::new("docker").arg("version").output().unwrap().status.success();
        poll(TIMEOUT, responds, |responds| *responds).await.unwrap();
    }

    async fn until_listed(self, flags: &str, expected: &[&str]) {
        let list = async || {
            // Each poll starts the engine's client, which would otherwise take a core from the containers.
            tokio::time::sleep(Duration::from_millis(200)).await;
            self.names(flags)
        };
        poll(TIMEOUT, list, |names| names == expected).await.unwrap();
    }
}

fn checked(command: &mut Command) -> String {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {output:?}");
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}

fn rounds() -> usize {
    std::env::var("ZEROSCALE_TEST_STEPS").map_or(2, |rounds| rounds.parse().unwrap())
}

/// The text of [`SERVER`]'s page.
async fn page(instance: &Instance, service: &str) -> String {
    let response = post(instance.address, service, "/cgi-bin/page").await;
    assert!(response.is_good(), "{}", response.text);
    let body = response.text.split_once("\r\n\r\n").unwrap().1;
    // The body may be in chunks.
    body.lines().find_map(|line| line.strip_prefix("page:")).unwrap_or(body).to_owned()
}

/// A Compose project in a folder of its own.
struct Project {
    name: &'static str,
    file: File,
}

impl Project {
    fn create(name: &'static str, text: &str) -> Project {
        let project = Project { name, file: File::with(text) };
        project.compose("create");
        project
    }

    /// Its services are in JSON, in which `$` is escaped for Compose.
    fn with_services(name: &'static str, services: Value) -> Project {
        let project = Project { name, file: File::with("") };
        project.describe(&services);
        project.compose("create");
        project
    }

    fn describe(&self, services: &Value) {
        self.file.save(json!({"services": services}).to_string().replace('$', "$$"));
    }

    fn command(&self, line: &str) -> Command {
        let mut command = Command::new("docker-compose");
        command.args(["--project-name", self.name, "--file"]).arg(&self.file.path).args(line.split(' '));
        command
    }

    /// [`Project::compose`] beside other tasks. Returns whether it has succeeded.
    async fn try_compose(&self, line: &str) -> bool {
        let mut command = self.command(line);
        tokio::task::spawn_blocking(move || command.output().unwrap().status.success()).await.unwrap()
    }

    /// The lines that [`noting`] containers have written, such as `web start`.
    fn notes(&self) -> Vec<String> {
        let text = std::fs::read_to_string(self.file.folder.path().join("notes")).unwrap_or_default();
        text.lines().map(str::to_owned).collect()
    }

    fn count(&self, note: &str) -> usize {
        self.notes().iter().filter(|line| *line == note).count()
    }

    fn compose(&self, line: &str) -> String {
        checked(&mut self.command(line))
    }

    async fn up(&self, flags: &str) -> Instance {
        let line = format!("up --listen 127.0.0.1:0 --compose {} {flags}", self.name);
        Instance::launch(&mut zeroscale(line.split_whitespace()).unwrap()).await.unwrap()
    }
}

/// A Compose service that runs a script.
fn script(script: &str, more: Value) -> Value {
    let mut service = json!({"image": "localhost/base:1", "command": ["sh", "-c", script], "stop_grace_period": "1s"});
    service.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    service
}

/// A [`script`] that first notes `NAME start` for [`Project::notes`], and ends on SIGTERM. Its page is `page:NAME`.
fn noting(name: &str, commands: &str, more: Value) -> Value {
    let mut service = script(&format!("echo {name} start >>/lab/notes; {commands}"), more);
    service["volumes"] = json!([".:/lab"]);
    service["init"] = json!(true);
    service["environment"]["TEXT"] = format!("page:{name}").into();
    service
}
