//! Policies as people write them, for a workload `app: web` with the port `http`, 8080.

use super::access::{self, Access, Workload};
use super::rules::{self, NAMESPACE_LABEL, PolicyInfo, Subject};
use super::wanted::{self, Form, Ledger};
use super::{egress, labels_of, ranges};
use kube_api::cache::{Cache, Entry};
use kube_api::name::Name;
use kube_api::resource::spec::PortRef;
use kube_api::resource::status::PodTraits;
use kube_watch::cluster::scaled::Scaled;
use serde_json::{Value, from_value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

const WITH_RANGES: Form<'_> = Form { default: &[], has_ranges: true };

fn subject(namespace: &str, labels: Value, ip: &str) -> Subject {
    let namespace_labels = from_value(json!({NAMESPACE_LABEL: namespace, "team": "any"})).unwrap();
    Subject {
        namespace: namespace.into(),
        namespace_labels,
        labels: from_value(labels).unwrap(),
        ips: vec![ip.parse().unwrap()],
    }
}

fn ours(component: &str) -> Subject {
    subject("system", json!(labels_of(component)), "10.0.9.9")
}

#[derive(Clone, Copy, PartialEq)]
enum Pods {
    /// A pod without a sidecar runs, on port 8080. New ones get a sidecar, on port 8012.
    Running,
    /// The same, but the namespace lacks the label, so that new ones get none.
    Unlabelled,
    /// A pod with a sidecar runs.
    Injected,
    AtZero,
}

/// Returns what the policies with these specs mean for the workload.
fn decide(specs: &[Value], pods: Pods) -> Access {
    let is_running = pods != Pods::AtZero;
    let cache = Cache::default();
    for (index, spec) in specs.iter().enumerate() {
        let name = Name::new("shop", if index == 0 { "policy".to_owned() } else { format!("policy-{index}") });
        let policy = PolicyInfo::new(name.clone(), from_value(json!({"spec": spec})).unwrap(), None);
        cache.set(&name, Some(policy), |_, _| {});
    }
    let ports = if pods == Pods::Injected { json!({"http": 8080, "zeroscale": 8012}) } else { json!({"http": 8080}) };
    let traits: [PodTraits; 1] = [from_value(json!({"labels": {"app": "web"}, "ports": ports})).unwrap()];
    let tenant = subject("shop", json!({}), "10.0.0.9");
    let targets = &[&PortRef::Name("http".into())];
    let gets_sidecar = pods != Pods::Unlabelled;
    let (tenant, pods) = (&tenant, &traits);
    let workload = Workload {
        tenant,
        pods,
        is_running,
        uses_sidecar: true,
        wants_sidecar: true,
        gets_sidecar,
        may_delegate: false,
        targets,
    };
    let activator = ours("activator");
    let policies = rules::concerning(&cache, "shop", [&traits[0].labels, &activator.labels].into_iter());
    let access = access::decide(&policies, &workload, &activator, &ours("autoscaler"));
    let egress = egress::decide(&policies, |_| policies.clone(), &workload, &activator);
    Access { pins_path: access.pins_path || egress.pins_path, blocked_egress: egress.blocked, ..access }
}

fn ingress(rules: Value) -> Value {
    json!({"podSelector": {"matchLabels": {"app": "web"}}, "policyTypes": ["Ingress"], "ingress": rules})
}

fn activators() -> Value {
    json!({"namespaceSelector": {}, "podSelector": {"matchLabels": labels_of("activator")}})
}

/// Builds the copy of the policies for the activator port 20000, and names the callers that it admits.
fn admitted(access: &Access) -> String {
    let mut ledger = Ledger::default();
    ledger.set(&Name::new("shop", "web"), vec![(20_000, access.callers[0].clone())], Instant::now());
    let spec = ledger.of_namespace("shop", WITH_RANGES, false).unwrap();
    let copy = entry::<PolicyInfo>("copy", json!({"spec": spec}));
    let callers = [
        ("front", subject("shop", json!({"role": "front"}), "10.0.0.1")),
        ("neighbour", subject("shop", json!({}), "10.0.0.2")),
        ("lookalike", subject("other", json!({"role": "front"}), "10.0.1.1")),
    ];
    let [rule] = copy.ingress.as_deref().unwrap() else { panic!("{spec}") };
    assert!(rule.covers(20_000, &Default::default()) && !rule.covers(20_001, &Default::default()));
    // The autoscaler probes that port.
    assert!(rule.admits(&Subject { namespace_labels: callers[0].1.namespace_labels.clone(), ..ours("autoscaler") }));
    callers.iter().filter(|(_, caller)| rule.admits(caller)).map(|(name, _)| *name).collect::<Vec<_>>().join(" ")
}

#[test]
fn the_copy_admits_the_callers_that_the_policy_does() {
    let front = json!({"podSelector": {"matchLabels": {"role": "front"}}});
    let all = "front neighbour lookalike";
    let other = json!({"namespaceSelector": {"matchExpressions": [{"key": NAMESPACE_LABEL, "operator": "In", "values": ["other"]}]}});
    let block = json!({"ipBlock": {"cidr": "10.0.0.0/24", "except": ["10.0.0.1/32"]}});
    for (rule, expected, pins_path) in [
        (json!({"from": [front]}), "front", false),
        (json!({"from": [{"podSelector": {}}]}), "front neighbour", false),
        (json!({"from": [other]}), "lookalike", false),
        (json!({"from": [block]}), "neighbour", false),
        (json!({"from": [front], "ports": [{"port": 8000, "endPort": 8100}]}), "front", false),
        (json!({"from": [front], "ports": [{"port": "http"}, {"port": "zeroscale"}]}), "front", false),
        (json!({"from": [front], "ports": [{"port": "http"}]}), "front", true),
        (json!({"from": [front], "ports": [{"port": 8012}]}), "front", false),
        (json!({"ports": [{"port": 8080}]}), all, true),
        (json!({}), all, false),
        // Only the activators are admitted on the service's ports.
        (json!({"from": [front], "ports": [{"port": 9090}, {"port": 8080, "protocol": "UDP"}]}), "", true),
    ] {
        let access = decide(&[ingress(json!([rule])), ingress(json!([{"from": [activators()]}]))], Pods::Running);
        assert_eq!((&*admitted(&access), access.pins_path, &access.blocked), (expected, pins_path, &None), "{rule}");
    }
}

#[test]
fn only_a_policy_that_selects_the_workload_restricts_it() {
    let of_others = json!({"podSelector": {"matchLabels": {"app": "db"}}, "policyTypes": ["Ingress"]});
    assert!(!decide(&[of_others], Pods::Running).is_restricted());
    assert_eq!(admitted(&decide(&[json!({"podSelector": {}, "policyTypes": ["Ingress"]})], Pods::AtZero)), "");
}

#[test]
fn a_group_that_includes_the_activators_admits_nobody_outside_it() {
    let team = json!({"namespaceSelector": {"matchLabels": {"team": "any"}}, "podSelector": {"matchExpressions": [{"key": "role", "operator": "DoesNotExist"}]}});
    assert_eq!(admitted(&decide(&[ingress(json!([{"from": [team]}]))], Pods::Running)), "neighbour");
}

#[test]
fn a_policy_that_keeps_the_activators_out_is_given_a_rule_that_lets_them_in() {
    let from = |peer: Value, port: u16| json!([{"from": [peer], "ports": [{"port": port}]}]);
    let in_own_namespace = json!({"podSelector": {"matchLabels": labels_of("activator")}});
    for (rules, pods, closed) in [
        (json!([]), Pods::Running, json!([{"port": 8012}, {"port": 8080}])),
        (from(in_own_namespace, 8012), Pods::AtZero, json!([{"port": 8012}])),
        (from(activators(), 8012), Pods::Running, json!([{"port": 8080}])),
        (from(activators(), 8012), Pods::AtZero, Value::Null),
        (from(json!({"ipBlock": {"cidr": "10.0.0.0/8"}}), 8012), Pods::AtZero, Value::Null),
    ] {
        let advice = decide(&[ingress(rules.clone())], pods).blocked.unwrap_or("{}".to_owned());
        let rule = json_within(&advice);
        assert_eq!(rule["ports"], closed, "{rules}");
        assert_eq!(decide(&[ingress(rules), ingress(json!([rule]))], pods).blocked, None);
    }
}

#[test]
fn a_policy_that_closes_only_the_sidecars_port_blocks_nothing_else_whenever_it_arrives() {
    let front = json!({"podSelector": {"matchLabels": {"role": "front"}}});
    for (rule, callers) in [
        (json!({"ports": [{"port": 8080}]}), "front neighbour lookalike"),
        (json!({"ports": [{"port": "http"}], "from": [front, activators()]}), "front"),
    ] {
        for pods in [Pods::Running, Pods::Unlabelled, Pods::Injected, Pods::AtZero] {
            let access = decide(&[ingress(json!([rule]))], pods);
            assert_eq!((&*admitted(&access), access.pins_path, &access.blocked), (callers, true, &None), "{rule}");
            let advised = json_within(&access.blocked_sidecar.unwrap().how_to_allow_sidecar());
            assert_eq!(advised["ports"], json!([{"port": 8012}]));
            let access = decide(&[ingress(json!([rule, advised]))], pods);
            assert_eq!(
                (&*admitted(&access), &access.blocked_sidecar, &access.blocked),
                (callers, &None, &None),
                "{rule}"
            );
        }
    }
}

fn json_within(text: &str) -> Value {
    let start = text.find('{').unwrap();
    let end = text.rfind('}').unwrap();
    serde_json::from_str(&text[start..=end]).unwrap()
}

#[test]
fn egress_policies_pin_the_path_and_name_callers_that_would_be_cut_off() {
    let egress = |peers: Value| json!({"podSelector": {}, "policyTypes": ["Egress"], "egress": [{"to": peers}]});
    for (peers, pins_path, blocks_callers) in [
        (json!([{"podSelector": {}}]), true, true),
        (json!([{"podSelector": {}}, activators()]), true, false),
        (json!([{"namespaceSelector": {}}]), false, false),
    ] {
        let access = decide(&[egress(peers.clone())], Pods::Running);
        assert_eq!((access.pins_path, access.blocked_egress.is_some()), (pins_path, blocks_callers), "{peers}");
        assert!(!access.is_restricted());
    }
}

#[test]
fn an_egress_rule_for_the_activators_counts_only_for_the_pods_that_it_selects() {
    let of = |role: &str, rule: Value| json!({"podSelector": {"matchLabels": {"role": role}}, "policyTypes": ["Egress"], "egress": [rule]});
    let calling = of("front", json!({"to": [{"podSelector": {}}], "ports": [{"port": 8080}]}));
    let advice = decide(std::slice::from_ref(&calling), Pods::Running).blocked_egress.unwrap();
    for (role, is_blocked) in [("front", false), ("back", true)] {
        let access = decide(&[calling.clone(), of(role, json_within(&advice))], Pods::Running);
        assert_eq!(access.blocked_egress.is_some(), is_blocked, "{role}");
        assert!(access.pins_path, "the sidecar's port is closed to the caller");
    }
}

/// All the policies that should exist.
fn policies(ledger: &Ledger, form: Form<'_>, now: Instant) -> Vec<std::sync::Arc<PolicyInfo>> {
    let shared = wanted::of_shared(&ledger.closed(now), form);
    let own: Vec<_> =
        ledger.namespaces().filter_map(|name| ledger.of_namespace(&name, form, shared.is_some())).collect();
    shared.into_iter().chain(own).map(|spec| entry("copy", json!({"spec": spec}))).collect()
}

#[derive(Clone, Copy, PartialEq)]
enum OpenTo {
    Everybody,
    Front,
    Nobody,
}

#[test]
fn with_or_without_ranges_each_port_is_open_to_its_own_callers_and_a_retired_one_to_nobody() {
    let front =
        decide(&[ingress(json!([{"from": [{"podSelector": {"matchLabels": {"role": "front"}}}]}]))], Pods::Running);
    let stranger = subject("other", json!({}), "10.0.1.1");
    let front_pod = subject("shop", json!({"role": "front"}), "10.0.0.1");
    let now = Instant::now();
    for seed in 0..40 {
        let mut random = fastrand::Rng::with_seed(seed);
        let form = Form { has_ranges: seed % 4 > 0, ..WITH_RANGES };
        let mut ledger = Ledger::default();
        let mut expected = BTreeMap::new();
        for _ in 0..30 {
            // These are the ends of the shared and the restricted range.
            let port = random.choice([20_000, 29_995, 32_758]).unwrap() + random.u16(0..10);
            let name = Name::new(format!("team{}", port % 3), port.to_string());
            match random.u8(0..3) {
                0 => {
                    ledger.set(&name, vec![(port, None)], now);
                    expected.insert(port, OpenTo::Everybody);
                }
                1 => {
                    ledger.set(&name, vec![(port, front.callers[0].clone())], now);
                    expected.insert(port, OpenTo::Front);
                }
                _ => {
                    ledger.set(&name, Vec::new(), now);
                    // A port that was open to everybody may stay open when its service goes.
                    if let Some(OpenTo::Front | OpenTo::Nobody) = expected.remove(&port) {
                        expected.insert(port, OpenTo::Nobody);
                    }
                }
            }
        }
        let policies = policies(&ledger, form, now);
        let rules = || policies.iter().flat_map(|policy| policy.ingress.iter().flatten());
        assert!(form.has_ranges || rules().flat_map(|rule| &rule.ports).all(|port| port.end_port.is_none()));
        for (port, expected) in expected {
            let admits = |caller| rules().any(|rule| rule.covers(port.into(), &BTreeMap::new()) && rule.admits(caller));
            assert_eq!(admits(&stranger), expected == OpenTo::Everybody, "seed {seed}, port {port}");
            assert_eq!(admits(&front_pod), expected != OpenTo::Nobody, "seed {seed}, port {port}");
        }
    }
}

fn scaled_in(namespace: &str, name: &str) -> Scaled {
    let object = json!({"metadata": {"uid": name}, "spec": {"scaleTargetRef": {"name": name}}});
    Scaled::new(Name::new(namespace, name), from_value(object).unwrap(), None)
}

#[test]
fn two_namespaces_whose_port_ranges_meet_do_not_take_turns() {
    let restricted = decide(&[ingress(json!([{"from": [{"podSelector": {}}]}]))], Pods::Running).callers;
    let usable = |scaled: &Scaled, ledger: &Ledger| {
        ranges::for_callers(scaled, &restricted, &ledger.foreign_to(&scaled.name.namespace))
    };
    for seed in 0..3 {
        let mut random = fastrand::Rng::with_seed(seed);
        let mut ledger = Ledger::default();
        // Of 40 namespaces, take the two whose first ports are closest.
        let names = (0..40).map(|_| format!("team{}", random.u32(..)));
        let mut starts: Vec<_> = names.map(|name| (usable(&scaled_in(&name, "web"), &ledger)[0], name)).collect();
        starts.sort();
        let closest = starts.windows(2).min_by_key(|pair| pair[1].0 - pair[0].0).unwrap();
        assert!(closest[1].0 - closest[0].0 < 10, "seed {seed}: the ranges would not meet");

        let mut used = BTreeSet::new();
        for index in 0..50 {
            let scaled = scaled_in(&random.choice(closest).unwrap().1, &format!("web{index}"));
            let port = usable(&scaled, &ledger).into_iter().find(|port| !used.contains(port)).unwrap();
            used.insert(port);
            ledger.set(&scaled.name, vec![(port, restricted[0].clone())], Instant::now());
        }
        // Ports that alternate between the two would need an entry each.
        for (_, namespace) in closest {
            let entries = &ledger.of_namespace(namespace, WITH_RANGES, true).unwrap()["ingress"][0]["ports"];
            assert!(entries.as_array().unwrap().len() <= 2, "seed {seed}: {entries}");
        }
    }
}

#[test]
fn a_restricted_service_gets_the_last_free_port() {
    let scaled = scaled_in("shop", "web");
    let foreign = (30_000..=32_767).filter(|port| *port != 31_234).collect();
    let usable = ranges::for_callers(&scaled, &[], &foreign);
    assert_eq!(usable.len(), 2768);
    assert_eq!(usable.into_iter().find(|port| !foreign.contains(port)), Some(31_234));
}

#[test]
fn hundreds_of_services_need_few_entries_and_a_restricted_one_gets_a_port_that_was_closed() {
    let restricted = decide(&[ingress(json!([{"from": [{"podSelector": {}}]}]))], Pods::Running).callers;
    let now = Instant::now();
    let mut ledger = Ledger::default();
    let mut used = Vec::new();
    for index in 0..300 {
        let scaled = scaled_in("shop", &format!("web{index}"));
        let (usable, callers) = match index % 10 {
            0 => (ranges::for_callers(&scaled, &restricted, &ledger.foreign_to("shop")), restricted[0].clone()),
            _ => (ranges::for_everybody(&scaled), None),
        };
        let port = usable.into_iter().find(|port| !used.contains(port)).unwrap();
        assert_eq!(ranges::SHARED.contains(&port), callers.is_none());
        used.push(port);
        ledger.set(&scaled.name, vec![(port, callers)], now);
    }
    let policies = policies(&ledger, WITH_RANGES, now);
    let entries: usize =
        policies.iter().flat_map(|policy| policy.ingress.iter().flatten()).map(|rule| rule.ports.len()).sum();
    // The restricted ports may wrap around the end of their range.
    assert!(entries <= 3, "{entries}");
    ledger.set(&Name::new("shop", "web0"), Vec::new(), now);
    assert!(ledger.is_retired(used[0], now + Duration::from_secs(599)));
    assert!(!ledger.is_retired(used[0], now + Duration::from_secs(600)));
}

fn entry<T: Entry>(name: &str, object: serde_json::Value) -> std::sync::Arc<T> {
    T::new(kube_api::name::Name::new("shop", name), serde_json::from_value(object).unwrap(), None).into()
}

#[test]
fn a_range_is_copied_without_its_host_bits() {
    let peers =
        json!([{"ipBlock": {"cidr": "10.99.0.1/24", "except": ["10.99.0.9/29"]}}, {"ipBlock": {"cidr": "fd00::1/64"}}]);
    let policy = json!({"spec": {"policyTypes": ["Ingress"], "ingress": [{"from": peers}]}});
    let policy = PolicyInfo::new(Name::new("shop", "web"), from_value(policy).unwrap(), None);
    let expected =
        json!([{"ipBlock": {"cidr": "10.99.0.0/24", "except": ["10.99.0.8/29"]}}, {"ipBlock": {"cidr": "fd00::/64"}}]);
    assert_eq!(json!(policy.ingress.unwrap()[0].peers), expected);
}
