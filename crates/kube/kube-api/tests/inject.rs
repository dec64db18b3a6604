//! Offline injection, on manifests as people write them.

use kube_api::inject::{Injector, manifests};
use serde_json::{Value, json};

const SAMPLE: &str = include_str!("web.yaml");

fn inject(bytes: &[u8]) -> Result<String, String> {
    manifests::inject(manifests::parse(bytes)?, &Injector::default())
}

fn pod(text: &str) -> Value {
    manifests::parse(inject(text.as_bytes()).unwrap().as_bytes()).unwrap()[0]["spec"]["template"]["spec"].take()
}

fn variable(pod: &Value, name: &str) -> Value {
    let all = pod["containers"][0]["env"].as_array().unwrap();
    all.iter().find(|variable| variable["name"] == name).map_or(Value::Null, |variable| variable["value"].clone())
}

#[test]
fn the_sidecar_gets_the_services_settings_and_the_app_keeps_its_own() {
    let pod = pod(SAMPLE);
    for (name, value) in [("USER_PORT", "3000"), ("CONTAINER_CONCURRENCY", "4"), ("ZEROSCALE_APP_PROTOCOL", "h2c")] {
        assert_eq!(variable(&pod, name), value);
    }
    assert_eq!(pod["terminationGracePeriodSeconds"], 140);
    assert_eq!(pod["volumes"][0]["configMap"]["defaultMode"], 0o644);
    assert_eq!(pod["containers"][1]["args"], json!(["on", "0755", "1e3", "null", "a: b # c", "two\nlines\n"]));
    assert_eq!(pod["containers"][1]["resources"]["limits"]["cpu"], 0.5);
}

#[test]
fn without_a_request_timeout_the_sidecar_requires_progress_and_the_drain_is_bounded() {
    let names = ["REVISION_TIMEOUT_SECONDS", "ZEROSCALE_UPGRADE_TIMEOUT", "ZEROSCALE_PROGRESS_TIMEOUT"];
    let limited = pod(SAMPLE);
    assert_eq!(names.map(|name| variable(&limited, name)), [json!("90"), json!("1m30s"), Value::Null]);
    let unlimited = pod(&SAMPLE.replace("total: 90s", "wait: 90s"));
    assert_eq!(names.map(|name| variable(&unlimited, name)), ["0", "0s", "5m0s"]);
    assert_eq!(unlimited["terminationGracePeriodSeconds"], 335);
}

/// The sample without its request timeout, and with these changes to the specs of the workload and the ScaledService.
fn variant(workload: &Value, scaled: &Value) -> Vec<Value> {
    let mut objects = manifests::parse(SAMPLE.replace("total: 90s", "wait: 90s").as_bytes()).unwrap();
    json_patch::merge(&mut objects[0]["spec"], workload);
    let scaled_service = objects.iter_mut().find(|object| object["kind"] == "ScaledService").unwrap();
    json_patch::merge(&mut scaled_service["spec"], scaled);
    objects
}

fn injected(objects: Vec<Value>) -> Vec<Value> {
    manifests::parse(manifests::inject(objects, &Injector::default()).unwrap().as_bytes()).unwrap()
}

fn seconds(pod: &Value, name: &str) -> Option<u64> {
    Some(model::duration::parse(variable(pod, name).as_str()?).unwrap().as_secs())
}

#[test]
fn the_app_keeps_its_whole_grace_period_after_the_drains_deadline() {
    let claim = json!([{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]);
    for (workload, max_scale, is_awaited) in [
        (json!({}), Some(5), false),
        (json!({}), Some(1), true),
        (json!({"replicas": 1}), None, true),
        (json!({"replicas": 2}), None, false),
        (json!({"strategy": {"type": "Recreate"}}), Some(5), true),
        (json!({"replicas": 1, "template": {"spec": {"volumes": claim}}}), Some(5), true),
        (json!({"replicas": 2, "template": {"spec": {"volumes": claim}}}), Some(5), false),
    ] {
        for own in [0, 20, 30, 50, 335, 3600] {
            for total in [None, Some("1s"), Some("10m")] {
                let scaled = json!({"scaling": {"maxScale": max_scale}, "timeouts": {"total": total}});
                let case = format!("{workload}, {scaled}, {own} s");
                let mut objects = variant(&workload, &scaled);
                objects[0]["spec"]["template"]["spec"]["terminationGracePeriodSeconds"] = own.into();
                let app = &mut objects[0]["spec"]["template"]["spec"]["containers"][0];
                app["volumeMounts"] = json!([{"name": "data", "mountPath": "/data"}]);
                let objects = injected(objects);
                let pod = &objects[0]["spec"]["template"]["spec"];
                let deadline = seconds(pod, "ZEROSCALE_DRAIN_DEADLINE").unwrap();
                assert_eq!(pod["terminationGracePeriodSeconds"], deadline + 5 + own, "{case}");
                let for_streams = seconds(pod, "ZEROSCALE_DRAIN_STREAM_GRACE").unwrap_or(deadline);
                assert_eq!(for_streams, if is_awaited || total.is_none() { 15 } else { deadline }, "{case}");
                if total == Some("10m") {
                    assert!(deadline >= own.min(600), "{case}");
                }
                assert_eq!(injected(objects.clone()), objects, "{case}");
            }
        }
    }
}

#[test]
fn a_second_injection_tells_the_owners_grace_period_from_an_extended_one() {
    for (has_note, given, expected) in [(true, 60, 125), (false, 330, 335), (false, 60, 125)] {
        let mut objects = injected(variant(&json!({}), &json!({})));
        let template = &mut objects[0]["spec"]["template"];
        template["spec"]["terminationGracePeriodSeconds"] = given.into();
        if !has_note {
            template["metadata"]["annotations"]["zeroscale.dev/grace-period"].take();
        }
        assert_eq!(injected(objects)[0]["spec"]["template"]["spec"]["terminationGracePeriodSeconds"], expected);
    }
}

#[test]
fn a_sticky_pod_waits_for_its_streams() {
    let objects = injected(variant(&json!({}), &json!({"affinity": {"sticky": true}})));
    let pod = &objects[0]["spec"]["template"]["spec"];
    assert_eq!(variable(pod, "ZEROSCALE_DRAIN_SESSIONS"), "true");
    assert_eq!(seconds(pod, "ZEROSCALE_DRAIN_STREAM_GRACE"), None);
}

#[test]
fn only_the_hook_of_the_apps_own_container_makes_a_pod_a_last_resort_at_once() {
    let hook = json!({"preStop": {"sleep": {"seconds": 45}}});
    for (hooked, max_scale, expected) in [
        (None, 5, json!("after-signal")),
        (Some(0), 5, json!("after-signal")),
        (Some(1), 5, json!("at-once")),
        (None, 1, Value::Null),
        (Some(1), 1, json!("at-once")),
    ] {
        let mut objects = variant(&json!({}), &json!({"scaling": {"maxScale": max_scale}}));
        let containers = objects[0]["spec"]["template"]["spec"]["containers"].as_array_mut().unwrap();
        containers.insert(0, json!({"name": "helper"}));
        if let Some(index) = hooked {
            containers[index]["lifecycle"] = hook.clone();
        }
        let objects = injected(objects);
        assert_eq!(variable(&objects[0]["spec"]["template"]["spec"], "ZEROSCALE_DRAIN_LAST_RESORT"), expected);
        assert_eq!(injected(objects.clone()), objects);
    }
}

#[test]
fn no_service_appends_by_default() {
    let stored = manifests::parse(include_bytes!("stored-0.2.0.yaml")).unwrap().remove(0)["status"].take();
    for (status, chosen, expected) in
        [(&Value::Null, None, json!("pass")), (&stored, None, json!("pass")), (&stored, Some("append"), Value::Null)]
    {
        let mut objects = variant(&json!({}), &json!({"forwardedFor": chosen}));
        objects.iter_mut().find(|object| object["kind"] == "ScaledService").unwrap()["status"] = status.clone();
        assert_eq!(variable(&injected(objects)[0]["spec"]["template"]["spec"], "ZEROSCALE_FORWARDED_FOR"), expected);
    }
}

#[test]
fn hold_slot_reaches_the_sidecar_of_the_service_that_sets_it() {
    assert_eq!(variable(&pod(SAMPLE), "ZEROSCALE_HOLD_SLOT"), Value::Null);
    for value in ["true", "false"] {
        let text = SAMPLE.replace("containerConcurrency: 4", &format!("containerConcurrency: 4\n  holdSlot: {value}"));
        assert_eq!(variable(&pod(&text), "ZEROSCALE_HOLD_SLOT"), value);
    }
}

#[test]
fn a_response_of_202_keeps_a_service_awake_unless_it_has_an_idle_time() {
    let awake = |scaling| {
        let injected = manifests::inject(variant(&json!({}), &json!({"scaling": scaling})), &Injector::default());
        variable(&pod(&injected.unwrap()), "ZEROSCALE_AWAKE_AFTER_202")
    };
    assert_eq!([awake(json!({})), awake(json!({"retention": "1m"}))], [json!("10m0s"), Value::Null]);
}

#[test]
fn other_spellings_and_a_second_pass_give_the_same_result() {
    let expected = inject(SAMPLE.as_bytes()).unwrap();
    let list = json!({"kind": "List", "items": manifests::parse(SAMPLE.as_bytes()).unwrap()});
    let windows = format!("\u{feff}{}", SAMPLE.replace('\n', "\r\n"));
    for text in [&expected, &windows, &list.to_string(), &format!("---\n# empty\n---\n{SAMPLE}\n---\n")] {
        assert_eq!(inject(text.as_bytes()).unwrap(), expected);
    }
    for start in [SAMPLE, &windows] {
        assert!(inject(&[start.as_bytes(), b"# caf\xe9\r\n"].concat()).unwrap_err().contains("save it as UTF-8"));
    }
    assert_eq!(inject(&windows.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<u8>>()).unwrap(), expected);
}

#[test]
fn readiness_is_announced_only_if_the_sidecar_can_check_it() {
    assert!(variable(&pod(SAMPLE), "ZEROSCALE_ANNOUNCE_ADDR").is_string());
    for (from, to) in [
        ("readinessProbe", "startupProbe"),
        ("httpGet", "exec"),
        ("periodSeconds", "initialDelaySeconds"),
        ("path:", "mode:"),
    ] {
        assert_eq!(variable(&pod(&SAMPLE.replace(from, to)), "ZEROSCALE_ANNOUNCE_ADDR"), Value::Null, "{to}");
    }
}

#[test]
fn liveness_and_startup_probes_keep_the_pods_original_grace_period() {
    let probes = "          livenessProbe: {exec: {command: [x]}}
          startupProbe: {exec: {command: [x]}, terminationGracePeriodSeconds: 7}
      initContainers: [{name: helper, restartPolicy: Always, startupProbe: {exec: {command: [x]}}}]";
    for (given, of_pod, of_probe) in [("null", 140, 30), ("30", 140, 30), ("5", 25, 5), ("0", 20, 1), ("120", 230, 120)]
    {
        let added = format!("{probes}\n      terminationGracePeriodSeconds: {given}\n      volumes:");
        let text = SAMPLE.replace("      volumes:", &added);
        let injected = pod(&text);
        let grace = |path: &str| injected.pointer(&format!("{path}/terminationGracePeriodSeconds"))?.as_i64();
        assert_eq!(grace(""), Some(of_pod));
        assert_eq!(
            [grace("/containers/1/livenessProbe"), grace("/initContainers/0/startupProbe")],
            [Some(of_probe); 2]
        );
        assert_eq!(grace("/containers/1/startupProbe"), Some(7));
        assert_eq!([grace("/containers/1/readinessProbe"), grace("/containers/0/startupProbe")], [None; 2]);
        assert_eq!(pod(&inject(text.as_bytes()).unwrap()), injected);
    }
    let added_later = inject(SAMPLE.as_bytes()).unwrap().replace("readinessProbe", "livenessProbe");
    assert_eq!(pod(&added_later)["containers"][1]["livenessProbe"]["terminationGracePeriodSeconds"], 30);
}

#[test]
fn the_sidecar_moves_off_ports_that_the_app_declares_or_mentions() {
    let text = SAMPLE.replace("containerPort: 3000", "containerPort: 8012").replace("1e3", "--admin=:8022,:18022");
    let injected = pod(&text);
    let ports =
        ["QUEUE_SERVING_PORT", "ZEROSCALE_ADMIN_PORT", "ZEROSCALE_METRICS_PORT"].map(|it| variable(&injected, it));
    assert_eq!(ports, ["18012", "28022", "8023"]);
    assert_eq!(injected["containers"][0]["startupProbe"]["httpGet"]["port"], 18012);
    assert_eq!(injected["containers"][1]["lifecycle"]["preStop"]["httpGet"]["port"], 28022);
    assert_eq!(pod(&inject(text.as_bytes()).unwrap()), injected);
}

#[test]
fn the_sidecar_has_a_user_of_its_own_only_in_a_pod_that_runs_as_root() {
    for (of_pod, expected) in [("null", json!(null)), ("1000680000", json!(null)), ("0", json!(65_532))] {
        let context = format!("      securityContext: {{runAsUser: {of_pod}}}\n      volumes:");
        assert_eq!(
            pod(&SAMPLE.replace("      volumes:", &context))["containers"][0]["securityContext"]["runAsUser"],
            expected
        );
    }
}

#[test]
fn the_sidecar_connects_to_the_pods_address_unless_loopback_is_chosen() {
    let address = |text: &str| variable(&pod(text), "ZEROSCALE_APP_ADDR");
    assert_eq!(address(SAMPLE), "$(SERVING_POD_IP)");
    assert_eq!(address(&SAMPLE.replace("containerConcurrency: 4", "appAddress: loopback")), Value::Null);
}

#[test]
fn errors_name_the_field() {
    for (from, to, expected) in [
        ("containerConcurrency: 4", "containerConcurrency: four", "spec.containerConcurrency"),
        ("containerConcurrency: 4", "containerConcurrency: -4", "spec.containerConcurrency"),
        ("total: 90s", "total: soon", "spec.timeouts.total"),
        ("containerConcurrency: 4", "sidecarResources: {limits: {cpu: many}}", "spec.sidecarResources.limits.cpu"),
        ("      volumes:", "      initContainers: [{name: istio-proxy}]\n      volumes:", "mesh proxy istio-proxy"),
        ("containerPort: 3000", "containerPort: x", "spec.template.spec.containers[0].ports[0].containerPort"),
        ("targetPort: http", "targetPort: grpc", "no port is named grpc"),
        ("      volumes:", "      hostNetwork: true\n      volumes:", "spec.hostNetwork"),
        ("kind: Deployment", "kind: Job", "spec.scaleTargetRef: Deployment web is not in the input"),
        ("kind: ScaledService", "kind: Other", "no ScaledService"),
        ("kind: Service", "sort: Service", "document 2"),
    ] {
        let error = inject(SAMPLE.replace(from, to).as_bytes()).unwrap_err();
        assert!(error.contains(expected), "{to}: {error}");
    }
}

#[test]
fn a_probe_field_from_a_newer_kubernetes_is_left_to_the_kubelet_unless_it_is_a_default() {
    for (protocol, announces) in [(None, true), (Some("HTTP1"), true), (Some("HTTP2"), false)] {
        let mut objects = variant(&json!({}), &json!({}));
        let probe = json!({"httpGet": {"port": 3000, "protocol": protocol}});
        objects[0]["spec"]["template"]["spec"]["containers"][0]["readinessProbe"] = probe;
        let address = variable(&injected(objects)[0]["spec"]["template"]["spec"], "ZEROSCALE_ANNOUNCE_ADDR");
        assert_eq!(address.is_string(), announces, "{protocol:?}");
    }
}
