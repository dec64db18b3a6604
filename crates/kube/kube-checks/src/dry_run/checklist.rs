//! The items of the production checklist that the API server's objects can tell.

use super::WARNING;
use super::installation::Installation;
use super::reader::Reader;
use ipnet::IpNet;
use kube_api::names;
use serde_json::Value;
use std::collections::BTreeSet;
use std::net::IpAddr;

/// With fewer, the leading autoscaler cannot tell which node is isolated.
const NODES_MIN: usize = 3;

/// What holds, or what is wrong.
type Item = Result<String, String>;

/// An item is left out if the user may not read its objects.
pub(super) async fn check(reader: &Reader, installation: &Installation) -> Result<Vec<(&'static str, String)>, String> {
    let namespace = &installation.namespace;
    let nodes = reader.list("/api/v1/nodes").await?;
    let mut items = Vec::from_iter(nodes.as_deref().map(node_count));
    if installation.deployment(names::AUTOSCALER).is_some() {
        let own = async |group: &str, resource: &str| {
            reader.list(&format!("{group}/namespaces/{namespace}/{resource}")).await
        };
        let pods = own("/api/v1", "pods").await?;
        items.extend(pods.iter().flat_map(|pods| ["activator", "autoscaler"].map(|program| replicas(pods, program))));
        items.extend(nodes.as_deref().map(|nodes| trusted_ranges(installation, nodes)));
        let classes = reader.list("/apis/scheduling.k8s.io/v1/priorityclasses").await?;
        items.extend(classes.map(|classes| priority(installation, &classes)));
        let policies = own("/apis/networking.k8s.io/v1", "networkpolicies").await?;
        items.extend(policies.iter().flat_map(|policies| network_policies(policies)));
        for (resource, kind, value) in
            [("podmonitors", "PodMonitor", "podMonitor"), ("prometheusrules", "PrometheusRule", "prometheusRule")]
        {
            items.extend(own("/apis/monitoring.coreos.com/v1", resource).await?.map(|found| match found.is_empty() {
                true => Err(format!("there is no {kind}; set {value}.enabled, unless Prometheus is set up otherwise")),
                false => Ok(format!("there is a {kind}")),
            }));
        }
    } else if installation.deployments.is_some() {
        items.push(Err(format!(
            "Zeroscale is not installed in namespace {namespace}, so the chart's defaults are assumed"
        )));
    }
    Ok(items.into_iter().map(|item| item.map_or_else(|problem| (WARNING, problem), |fact| ("ok", fact))).collect())
}

fn node_count(nodes: &[Value]) -> Item {
    match nodes.len() {
        count @ NODES_MIN.. => Ok(format!("there are {count} nodes")),
        _ => Err(format!("with fewer than {NODES_MIN} nodes, the autoscaler cannot tell which node is isolated")),
    }
}

fn replicas(pods: &[Value], program: &str) -> Item {
    let is_ready = |pod: &Value| {
        elements(&pod["status"]["conditions"])
            .any(|condition| condition["type"] == "Ready" && condition["status"] == "True")
    };
    let ready = pods.iter().filter(|pod| pod["metadata"]["labels"][names::COMPONENT_LABEL] == program && is_ready(pod));
    match BTreeSet::from_iter(ready.map(|pod| pod["spec"]["nodeName"].as_str())).len() {
        0 => Err(format!("no {program} is ready")),
        1 => Err(format!("all ready {program}s run on one node")),
        nodes => Ok(format!("ready {program}s run on {nodes} nodes")),
    }
}

fn trusted_ranges(installation: &Installation, nodes: &[Value]) -> Item {
    let injector: Value = serde_json::from_str(&installation.env().text("ZEROSCALE_INJECTOR")).unwrap_or_default();
    let trusted = Vec::from_iter(elements(&injector["trustedRanges"]).filter_map(range));
    let addresses = nodes.iter().flat_map(|node| elements(&node["status"]["addresses"]));
    let of_nodes = addresses.filter(|address| address["type"] == "InternalIP").map(|address| &address["address"]);
    let of_pods = nodes.iter().flat_map(|node| elements(&node["spec"]["podCIDRs"]));
    match of_nodes.chain(of_pods).filter_map(range).find(|used| !trusted.iter().any(|range| range.contains(used))) {
        Some(used) => Err(format!("trustedRanges does not cover {used}, which a node or its pods have")),
        None => Ok("trustedRanges covers the nodes and their pod ranges".to_owned()),
    }
}

fn range(text: &Value) -> Option<IpNet> {
    let text = text.as_str()?;
    text.parse().ok().or_else(|| text.parse::<IpAddr>().ok().map(IpNet::from))
}

fn priority(installation: &Installation, classes: &[Value]) -> Item {
    let name = installation
        .deployment(names::ACTIVATOR)
        .map(|deployment| &deployment["spec"]["template"]["spec"]["priorityClassName"]);
    let own = classes.iter().find(|class| Some(&class["metadata"]["name"]) == name);
    let own = own.ok_or("the activators have no PriorityClass, so other pods can evict them")?;
    let higher = classes.iter().filter(|class| class["value"].as_i64() > own["value"].as_i64());
    let higher = higher.filter_map(|class| class["metadata"]["name"].as_str());
    match Vec::from_iter(higher.filter(|name| !name.starts_with("system-"))).join(", ") {
        names if names.is_empty() => Ok("only the system's PriorityClasses are above Zeroscale's".to_owned()),
        names => Err(format!("no tenant should use these PriorityClasses, which are above Zeroscale's: {names}")),
    }
}

fn network_policies(policies: &[Value]) -> [Item; 2] {
    [("Ingress", "who can reach Zeroscale's ports"), ("Egress", "the addresses that routes and triggers can reach")]
        .map(|(direction, what)| {
            match policies
                .iter()
                .flat_map(|policy| elements(&policy["spec"]["policyTypes"]))
                .any(|kind| kind == direction)
            {
                true => Ok(format!("a NetworkPolicy limits {what}")),
                false => Err(format!("no NetworkPolicy limits {what}")),
            }
        })
}

fn elements(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn installation(ranges: &[&str]) -> Installation {
        let variable = json!({"name": "ZEROSCALE_INJECTOR", "value": json!({"trustedRanges": ranges}).to_string()});
        let pod = json!({"priorityClassName": "zeroscale", "containers": [{"env": [variable]}]});
        let deployment = |name| json!({"metadata": {"name": name}, "spec": {"template": {"spec": pod}}});
        Installation {
            namespace: String::new(),
            deployments: Some([names::ACTIVATOR, names::AUTOSCALER].map(deployment).into()),
        }
    }

    #[test]
    fn an_address_outside_the_trusted_ranges_is_named() {
        let addresses =
            json!([{"type": "InternalIP", "address": "10.0.0.4"}, {"type": "ExternalIP", "address": "192.0.2.1"}]);
        let nodes = [json!({"spec": {"podCIDRs": ["240.1.0.0/24"]}, "status": {"addresses": addresses}})];
        assert!(trusted_ranges(&installation(&["10.0.0.0/8"]), &nodes).unwrap_err().contains("240.1.0.0/24"));
        assert!(trusted_ranges(&installation(&["240.0.0.0/4"]), &nodes).unwrap_err().contains("10.0.0.4"));
        assert!(trusted_ranges(&installation(&["10.0.0.4", "240.0.0.0/4"]), &nodes).is_ok());
    }

    #[test]
    fn only_a_higher_class_that_is_not_the_systems_is_named() {
        let classes = [("zeroscale", 10), ("batch", 1), ("system-node-critical", 99), ("vip", 11)]
            .map(|(name, value)| json!({"metadata": {"name": name}, "value": value}));
        assert!(priority(&installation(&[]), &classes).unwrap_err().ends_with(": vip"));
        assert!(priority(&installation(&[]), &classes[..3]).is_ok());
        assert!(priority(&installation(&[]), &classes[1..]).unwrap_err().contains("no PriorityClass"));
    }
}
