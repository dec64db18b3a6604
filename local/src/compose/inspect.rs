//! Reads a [`Container`] from the engine's description of it.

use super::container::{Condition, Container, HealthCheck, Published};
use bollard::models::{ContainerConfig, ContainerInspectResponse, PortMap, RestartPolicyNameEnum};
use std::collections::BTreeMap;
use std::time::Duration;

pub(super) const PROJECT: &str = "com.docker.compose.project";
/// An image that Compose built has the project's label too, and passes it on to any container. Only Compose's own
/// containers have this one.
pub(super) const CONFIG_HASH: &str = "com.docker.compose.config-hash";

/// The Engine API's defaults for a health check.
const USUAL_INTERVAL: Duration = Duration::from_secs(30);
const USUAL_TIMEOUT: Duration = Duration::from_secs(30);
const USUAL_RETRIES: u32 = 3;

pub(super) fn container(inspected: ContainerInspectResponse) -> Container {
    let config = inspected.config.unwrap_or_default();
    let host = inspected.host_config.unwrap_or_default();
    let labels = BTreeMap::from_iter(config.labels.clone().unwrap_or_default());
    let label = |name: &str| labels.get(&format!("com.docker.compose.{name}")).cloned().unwrap_or_default();
    let policy = host.restart_policy.and_then(|policy| policy.name);
    Container {
        id: inspected.id.unwrap_or_default(),
        project: label("project"),
        service: label("service"),
        number: label("container-number"),
        created: inspected.created.and_then(|time| time.parse().ok()).unwrap_or_default(),
        is_one_off: label("oneoff").eq_ignore_ascii_case("true"),
        directory: label("project.working_dir").into(),
        depends_on: depends_on(&label("depends_on")),
        exposed: config.exposed_ports.iter().flatten().filter_map(|port| tcp_port(port)).collect(),
        published: published(host.port_bindings.as_ref()),
        is_on_host_network: host.network_mode.as_deref() == Some("host"),
        // Podman 4 reports 0 for a service without `stop_grace_period`, which would mean SIGKILL for a database.
        stop_timeout: config.stop_timeout.and_then(|seconds| seconds.try_into().ok()).filter(|seconds| *seconds > 0),
        health: health_check(&config),
        always_restarts: matches!(policy, Some(RestartPolicyNameEnum::ALWAYS | RestartPolicyNameEnum::UNLESS_STOPPED)),
        has_finished: false,
        labels,
    }
}

/// Compose writes `db:service_healthy:false,cache`, and has added one part after the other over its versions.
fn depends_on(label: &str) -> BTreeMap<String, Condition> {
    let entries = label.split(',').filter(|entry| !entry.is_empty()).map(|entry| {
        let mut parts = entry.split(':');
        let service = parts.next().unwrap_or_default().to_owned();
        match parts.next() {
            Some("service_healthy") => (service, Condition::Healthy),
            Some("service_completed_successfully") => (service, Condition::Completed),
            _ => (service, Condition::Started),
        }
    });
    entries.collect()
}

fn tcp_port(text: &str) -> Option<u16> {
    text.strip_suffix("/tcp").unwrap_or(text).parse().ok()
}

pub(super) fn published(ports: Option<&PortMap>) -> Vec<Published> {
    let mut all = Vec::new();
    for (port, bindings) in ports.into_iter().flatten() {
        let Some(port) = tcp_port(port) else { continue };
        for binding in bindings.iter().flatten() {
            let host_ip = binding.host_ip.as_ref().and_then(|ip| ip.parse::<std::net::IpAddr>().ok());
            let host_port = binding.host_port.as_ref().and_then(|port| port.parse().ok());
            all.push(Published {
                port,
                host_ip: host_ip.filter(|ip| !ip.is_unspecified()),
                host_port: host_port.filter(|port| *port != 0),
            });
        }
    }
    all.sort();
    all.dedup();
    all
}

fn health_check(config: &ContainerConfig) -> Option<HealthCheck> {
    let check = config.healthcheck.as_ref()?;
    let (kind, rest) = check.test.as_ref()?.split_first()?;
    let command = match kind.as_str() {
        "CMD" => rest.to_vec(),
        "CMD-SHELL" => {
            let shell = config.shell.clone().filter(|shell| !shell.is_empty());
            // Podman splits the script into words.
            [shell.unwrap_or_else(|| vec!["/bin/sh".to_owned(), "-c".to_owned()]), vec![rest.join(" ")]].concat()
        }
        _ => return None,
    };
    let positive = |number: Option<i64>| u64::try_from(number?).ok().filter(|number| *number > 0);
    let duration = |nanos| positive(nanos).map(Duration::from_nanos);
    Some(HealthCheck {
        command,
        timeout: duration(check.timeout).unwrap_or(USUAL_TIMEOUT),
        interval: duration(check.interval).unwrap_or(USUAL_INTERVAL),
        start_period: duration(check.start_period).unwrap_or_default(),
        retries: positive(check.retries).map_or(USUAL_RETRIES, |retries| retries.try_into().unwrap_or(u32::MAX)),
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
        let check = |test| health_check(&serde_json::from_value(json!({"Healthcheck": {"Test": test}})).unwrap());
        let shell = check(json!(["CMD-SHELL", "a || b"])).unwrap();
        assert_eq!(
            (&shell.command[..], shell.budget().as_secs()),
            (&["/bin/sh", "-c", "a || b"].map(String::from)[..], 90)
        );
        assert_eq!(check(json!(["CMD", "a", "b"])).unwrap().command, ["a", "b"]);
        assert_eq!((check(json!(["NONE"])), check(json!([]))), (None, None));
    }
}
