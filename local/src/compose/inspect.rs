//! Reads a [`Container`] and its [`State`] from the engine's description. A field that is missing, or has another
//! type or an unknown value, counts as empty.

use super::container::{Condition, Container, HealthCheck, Phase, Published, Restart};
use jiff::Timestamp;
use serde_json::Value;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

pub(super) const PROJECT: &str = "com.docker.compose.project";
/// An image that Compose built has the project's label too, and passes it on to any container. Only Compose's own
/// containers have this one.
pub(super) const CONFIG_HASH: &str = "com.docker.compose.config-hash";

/// The Engine API's defaults for a health check.
const USUAL_INTERVAL: Duration = Duration::from_secs(30);
const USUAL_TIMEOUT: Duration = Duration::from_secs(30);
const USUAL_RETRIES: u32 = 3;

/// What changes while a container exists.
#[derive(Clone, Debug, Default)]
pub(super) struct State {
    pub(super) phase: Phase,
    /// 0 unless it runs.
    pub(super) pid: u32,
    /// It tells one run of the container from the next.
    pub(super) started_at: Timestamp,
    pub(super) finished_at: Timestamp,
    pub(super) exit_code: i32,
    pub(super) was_out_of_memory: bool,
    /// The engine has a health check for it, which has neither passed nor been given up.
    pub(super) awaits_check: bool,
    /// The IDs of the commands that were started in it.
    pub(super) execs: Vec<String>,
    pub(super) has_terminal: bool,
    /// `host`, `container:ID`, or a network's name.
    pub(super) network_mode: String,
    /// By the network's name.
    pub(super) addresses: BTreeMap<String, Address>,
    /// With the numbers that the engine has chosen.
    pub(super) published: Vec<Published>,
}

/// A container's place in one network.
#[derive(Clone, Copy, Debug)]
pub(super) struct Address {
    pub(super) ip: IpAddr,
    /// `None` in an internal network.
    pub(super) gateway: Option<IpAddr>,
    pub(super) prefix_length: u32,
}

impl State {
    pub(super) fn has_succeeded(&self) -> bool {
        self.phase == Phase::Exited && self.exit_code == 0
    }

    /// In the first seconds, two runs may have the same summary.
    pub(super) fn may_change_unseen(&self) -> bool {
        self.age() < Duration::from_secs(3)
    }

    /// The time since its last start.
    pub(super) fn age(&self) -> Duration {
        Timestamp::now().duration_since(self.started_at).try_into().unwrap_or_default()
    }
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// A list of texts, or one.
pub(super) fn texts(value: &Value) -> Vec<String> {
    let items = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
    items.iter().filter_map(Value::as_str).map(str::to_owned).collect()
}

fn entries(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

fn number<T: TryFrom<i64>>(value: &Value) -> Option<T> {
    value.as_i64()?.try_into().ok()
}

pub(super) fn container(inspected: &Value) -> Container {
    let config = &inspected["Config"];
    let host = &inspected["HostConfig"];
    let labels =
        BTreeMap::from_iter(entries(&config["Labels"]).map(|(key, value)| (key.clone(), text(value).to_owned())));
    let label = |name: &str| labels.get(&format!("com.docker.compose.{name}")).cloned().unwrap_or_default();
    let bindings = entries(&host["PortBindings"]).filter(|(_, bindings)| bindings[0].is_object());
    Container {
        id: text(&inspected["Id"]).to_owned(),
        project: label("project"),
        service: label("service"),
        number: label("container-number"),
        created: text(&inspected["Created"]).parse().unwrap_or_default(),
        is_one_off: label("oneoff").eq_ignore_ascii_case("true"),
        directory: label("project.working_dir").into(),
        image: text(&config["Image"]).to_owned(),
        depends_on: depends_on(&label("depends_on")),
        exposed: entries(&config["ExposedPorts"]).filter_map(|(port, _)| tcp_port(port)).collect(),
        published: published(&host["PortBindings"]),
        published_udp: bindings.filter_map(|(port, _)| port.strip_suffix("/udp")?.parse().ok()).collect(),
        has_virtual_host: texts(&config["Env"]).iter().any(|entry| entry.starts_with("VIRTUAL_HOST=")),
        is_on_host_network: host["NetworkMode"] == "host",
        is_zeroscale: text(&inspected["Path"]).rsplit('/').next() == Some("zeroscale") && inspected["Args"][0] == "up",
        // Podman 4 reports 0 for a service without `stop_grace_period`, which would mean SIGKILL for a database.
        stop_timeout: number(&config["StopTimeout"]).filter(|seconds| *seconds > 0),
        health: health_check(config),
        restart: match text(&host["RestartPolicy"]["Name"]) {
            "always" | "unless-stopped" => Restart::Always,
            "on-failure" => Restart::OnFailure,
            _ => Restart::Never,
        },
        found: state(inspected).phase,
        labels,
        ..Container::default()
    }
}

pub(super) fn state(inspected: &Value) -> State {
    let state = &inspected["State"];
    let settings = &inspected["NetworkSettings"];
    // A container that has never run has the year 1.
    let started_at = text(&state["StartedAt"]).parse().unwrap_or(Timestamp::UNIX_EPOCH).max(Timestamp::UNIX_EPOCH);
    let phase = match text(&state["Status"]) {
        "paused" => Phase::Paused,
        "restarting" => Phase::Restarting,
        // Podman's `stopping` lasts until the process has ended.
        "running" | "stopping" => Phase::Running,
        "removing" | "dead" => Phase::Gone,
        _ if state["Running"] == true => Phase::Running,
        _ if started_at == Timestamp::UNIX_EPOCH => Phase::Created,
        _ => Phase::Exited,
    };
    State {
        phase,
        pid: number(&state["Pid"]).unwrap_or(0),
        started_at,
        finished_at: text(&state["FinishedAt"]).parse().unwrap_or_default(),
        exit_code: number(&state["ExitCode"]).unwrap_or(0),
        was_out_of_memory: state["OOMKilled"] == true,
        awaits_check: state["Health"]["Status"] == "starting",
        execs: texts(&inspected["ExecIDs"]),
        has_terminal: inspected["Config"]["Tty"] == true,
        network_mode: text(&inspected["HostConfig"]["NetworkMode"]).to_owned(),
        addresses: entries(&settings["Networks"])
            .filter_map(|(name, network)| Some((name.clone(), address(network)?)))
            .collect(),
        published: published(&settings["Ports"]),
    }
}

fn address(network: &Value) -> Option<Address> {
    let of_family = |[ip, gateway, length]: [&str; 3]| {
        let ip = text(&network[ip]).parse().ok()?;
        Some(Address { ip, gateway: text(&network[gateway]).parse().ok(), prefix_length: number(&network[length])? })
    };
    of_family(["IPAddress", "Gateway", "IPPrefixLen"])
        .or_else(|| of_family(["GlobalIPv6Address", "IPv6Gateway", "GlobalIPv6PrefixLen"]))
}

/// Compose writes `db:service_healthy:false,cache`, and has added one part after the other over its versions.
fn depends_on(label: &str) -> BTreeMap<String, Condition> {
    let entries = label.split(',').filter(|entry| !entry.is_empty()).map(|entry| {
        let mut parts = entry.split(':');
        (parts.next().unwrap_or_default().to_owned(), condition(parts.next()))
    });
    entries.collect()
}

pub(super) fn condition(name: Option<&str>) -> Condition {
    match name {
        Some("service_healthy") => Condition::Healthy,
        Some("service_completed_successfully") => Condition::Completed,
        _ => Condition::Started,
    }
}

fn tcp_port(text: &str) -> Option<u16> {
    text.strip_suffix("/tcp").unwrap_or(text).parse().ok()
}

fn published(ports: &Value) -> Vec<Published> {
    let mut all = Vec::new();
    for (port, bindings) in entries(ports) {
        let Some(port) = tcp_port(port) else { continue };
        for binding in bindings.as_array().into_iter().flatten() {
            all.push(Published {
                port,
                host_ip: text(&binding["HostIp"]).parse().ok().filter(|ip: &IpAddr| !ip.is_unspecified()),
                host_port: text(&binding["HostPort"]).parse().ok().filter(|port| *port != 0),
            });
        }
    }
    all.sort();
    all.dedup();
    all
}

fn health_check(config: &Value) -> Option<HealthCheck> {
    let check = &config["Healthcheck"];
    let test = texts(&check["Test"]);
    let (kind, rest) = test.split_first()?;
    let command = match kind.as_str() {
        "CMD" => rest.to_vec(),
        "CMD-SHELL" => {
            let shell = Some(texts(&config["Shell"])).filter(|shell| !shell.is_empty());
            // Podman splits the script into words.
            [shell.unwrap_or_else(|| vec!["/bin/sh".to_owned(), "-c".to_owned()]), vec![rest.join(" ")]].concat()
        }
        _ => return None,
    };
    let duration = |key: &str| number(&check[key]).filter(|nanos| *nanos > 0).map(Duration::from_nanos);
    Some(HealthCheck {
        command,
        timeout: duration("Timeout").unwrap_or(USUAL_TIMEOUT),
        interval: duration("Interval").unwrap_or(USUAL_INTERVAL),
        start_period: duration("StartPeriod").unwrap_or_default(),
        retries: number(&check["Retries"]).filter(|retries| *retries > 0).unwrap_or(USUAL_RETRIES),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn dependencies_are_read_in_each_version_of_the_label() {
        let read = depends_on("a,b:service_healthy,c:service_completed_successfully:false,d:service_started:true");
        let expected = [Condition::Started, Condition::Healthy, Condition::Completed, Condition::Started];
        assert_eq!(
            read.into_iter().collect::<Vec<_>>(),
            Vec::from_iter("abcd".chars().map(String::from).zip(expected))
        );
        assert!(depends_on("").is_empty());
    }

    #[test]
    fn a_health_check_has_the_engines_defaults_and_can_be_disabled() {
        let check = |test| health_check(&json!({"Healthcheck": {"Test": test}}));
        let shell = check(json!(["CMD-SHELL", "a || b"])).unwrap();
        assert_eq!(
            (&shell.command[..], shell.budget().as_secs()),
            (&["/bin/sh", "-c", "a || b"].map(String::from)[..], 90)
        );
        assert_eq!(check(json!(["CMD", "a", "b"])).unwrap().command, ["a", "b"]);
        assert_eq!((check(json!(["NONE"])), check(json!([]))), (None, None));
    }

    #[test]
    fn a_value_that_we_do_not_know_spoils_no_other() {
        let whole = json!({
            "Id": "c0ffee",
            "Config": {"Labels": {PROJECT: "shop"}, "StopTimeout": 5, "ExposedPorts": {"80/tcp": {}}, "Entrypoint": "a"},
            "HostConfig": {"RestartPolicy": {"Name": "always"}, "PortBindings": {"53/udp": [{"HostPort": "53"}]}},
            "State": {"Status": "exited", "StartedAt": "2026-01-02T03:04:05Z", "Health": {"Status": "unhealthy"}},
            "NetworkSettings": {"Networks": {"a": {"IPAddress": "10.0.0.2", "IPPrefixLen": 24}}},
        });
        let fields = "/Config/StopTimeout /Config/ExposedPorts /Config/Entrypoint /HostConfig /HostConfig/PortBindings
            /HostConfig/RestartPolicy/Name /State/Status /State/Health /State/Health/Status /NetworkSettings/Networks/a";
        for field in fields.split_whitespace() {
            for value in [json!("stopped"), json!(null), json!(-1), json!([7]), json!({"new": true})] {
                let mut inspected = whole.clone();
                *inspected.pointer_mut(field).unwrap() = value;
                let read = container(&inspected);
                assert_eq!((&*read.project, read.found), ("shop", Phase::Exited), "{inspected}");
            }
        }
    }
}
