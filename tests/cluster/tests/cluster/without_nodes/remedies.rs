//! Each remedy that a refusal or a warning prints is followed as it is written, and must then be accepted.

use super::*;

/// A chart's objects, and its ScaledService.
#[derive(Clone)]
struct Case {
    app: App,
    others: Vec<Value>,
}

/// What an owner does about a message.
type Follow = fn(Case, &str) -> Case;

impl Case {
    /// The app has one replica, and the shortest ScaledService.
    fn new() -> Case {
        let app = App::new("web").workload(json!({"replicas": 1}));
        Case { app: app.scaled(json!({"containerConcurrency": null, "scaling": null})), others: Vec::new() }
    }

    fn app(self, change: impl FnOnce(App) -> App) -> Case {
        Case { app: change(self.app), ..self }
    }

    /// `ports` are `NAME:NUMBER`, with spaces between them.
    fn ports(self, ports: &str) -> Case {
        self.app(|app| app.service(json!({"ports": service_ports(ports)})))
    }

    fn with(mut self, other: Value) -> Case {
        self.others.push(other);
        self
    }

    fn with_service(self, spec: Value) -> Case {
        self.with(object("v1", "Service", "other", merged(json!({"selector": {"app": "web"}}), spec)))
    }

    fn with_rule(self, rule: Value) -> Case {
        let name = format!("rule{}", self.others.len());
        let spec = json!({"podSelector": {"matchLabels": {"app": "web"}}, "ingress": [rule]});
        self.with(object("networking.k8s.io/v1", "NetworkPolicy", &name, spec))
    }

    fn manifests(&self) -> String {
        let objects = self.others.iter().chain([&self.app.workload, &self.app.service, &self.app.scaled]);
        objects.map(|object| format!("{object}\n")).collect()
    }

    /// The lines of `check` about the ScaledService.
    fn check(&self, ns: &Namespace) -> Vec<String> {
        let report = ns.check(&self.manifests()).unwrap_or_else(|refusal| refusal);
        report.lines().skip(1).take_while(|line| !line.is_empty()).map(|line| line.trim().to_owned()).collect()
    }
}

fn service_ports(ports: &str) -> Value {
    let port = |text: &str| {
        let (name, number) = text.split_once(':').unwrap();
        json!({"name": name, "port": number.parse::<u16>().unwrap()})
    };
    ports.split(' ').map(port).collect()
}

/// The parts of a message that stand between backticks.
fn quoted(message: &str) -> Vec<&str> {
    message.split('`').skip(1).step_by(2).collect()
}

/// Reads YAML as kubectl does.
fn from_yaml(yaml: &str) -> Value {
    let command = format!("kubectl patch --local -f - --type merge -o json -p 'spec: {yaml}'");
    let empty = object("zeroscale.dev/v1alpha1", "ScaledService", "web", json!({}));
    parse(&try_sh(&command, empty.to_string().as_bytes()).unwrap())["spec"].take()
}

fn paste(case: Case, lines: &[&str]) -> Case {
    case.app(|app| app.scaled(from_yaml(&format!("{{{}}}", lines.join(", ")))))
}

const PASTE_ALL: Follow = |case, message| paste(case, &quoted(message));
const PASTE_FIRST: Follow = |case, message| paste(case, &quoted(message)[..1]);
const PASTE_LAST: Follow = |case, message| paste(case, &[quoted(message).pop().unwrap()]);
const ADD_RULE: Follow =
    |case, message| case.with_rule(parse(&message[message.find('{').unwrap()..=message.rfind('}').unwrap()]));
const DECLARE_PROTOCOL: Follow = |mut case, message| {
    let port = &mut case.app.service["spec"]["ports"][0];
    *port = merged(port.take(), from_yaml(&format!("{{{}}}", quoted(message)[0])));
    case
};

/// Each case has a line that contains its text. Once that is followed, no such line and no refusal may be left.
fn assert_remedied(ns: &Namespace, cases: Vec<(&str, Case, Follow)>) {
    in_parallel(0..cases.len(), |index| {
        let (text, case, follow) = &cases[index];
        let before = case.check(ns);
        let message = before.iter().find(|line| line.contains(text)).unwrap_or_else(|| panic!("{text}: {before:#?}"));
        let followed = follow(case.clone(), message);
        let after = followed.check(ns);
        assert!(!after.iter().any(|line| line.contains(text) || line.starts_with("refused")), "{message}: {after:#?}");
        let scaled = followed.app.scaled.to_string();
        try_sh(&format!("kubectl -n {} create --dry-run=server -f -", ns.0), scaled.as_bytes()).expect(message);
    });
}

#[test]
fn remedies_for_ports_are_accepted() {
    install();
    let ns = namespace("ports");
    let new = Case::new;
    let probed = |port: u16, scheme: &str| json!({"readinessProbe": {"httpGet": {"port": port, "scheme": scheme}}});
    let backend = json!({"defaultBackend": {"service": {"name": "secure", "port": {"number": 80}}}});
    let mut ingress = object("networking.k8s.io/v1", "Ingress", "secure", backend);
    ingress["metadata"]["annotations"] = json!({"nginx.ingress.kubernetes.io/backend-protocol": "HTTPS"});
    ns.apply(&ingress.to_string());
    let refusal = ns.check(&App::new("secure").yaml()).unwrap_err();
    assert_contains(
        &refusal,
        "gets TLS by the annotation nginx.ingress.kubernetes.io/backend-protocol of Ingress secure",
    );

    let listed = "additionalPorts: [{port: a}]";
    let on_host = json!({"ports": [{"containerPort": 8080, "hostPort": 81}]});
    let mut annotated = new();
    annotated.app.service["metadata"]["annotations"] = json!({"konghq.com/protocol": "https"});
    let entry_without_port = new().with_service(json!({"ports": service_ports("https:443 web:80")}));
    let entry_without_port =
        entry_without_port.app(|app| app.scaled(json!({"additionalPorts": [{"service": "other"}]})));
    let cases: Vec<(_, _, Follow)> = vec![
        ("several ports", new().ports("https:443 http:80"), PASTE_ALL),
        ("several ports", new().ports("grpc:9095 http-metrics:3100 p2p:7946"), PASTE_ALL),
        ("several ports", new().ports("http:80 api:81").app(|app| app.container(probed(80, "HTTPS"))), PASTE_ALL),
        ("several ports", new().ports("redis:6379 https:443"), |case, message| {
            assert_contains(message, "leave out spec.service, and scale it by triggers");
            let hours = json!({"timezone": "UTC", "start": "0 8 * * *", "end": "0 18 * * *", "desiredReplicas": "1"});
            case.app(|app| app.worker().scaled(json!({"triggers": [{"type": "cron", "metadata": hours}]})))
        }),
        ("several ports", entry_without_port, |case, message| {
            paste(case, &[&format!("additionalPorts: [{}]", quoted(message)[0])])
        }),
        ("is named tcp;", new().ports("tcp:9000").app(|app| app.container(probed(80, "HTTP"))), |case, message| {
            let named = paste(case, &[&format!("service: {{{}}}", quoted(message)[0])]);
            DECLARE_PROTOCOL(named, "`appProtocol: http`")
        }),
        ("warning    InvalidPort", new().ports("tcp-service:8080"), DECLARE_PROTOCOL),
        ("refused    InvalidPort", new().ports("https:80"), DECLARE_PROTOCOL),
        ("refused    InvalidPort", new().ports("main:8443"), DECLARE_PROTOCOL),
        ("gets an HTTPS probe", new().app(|app| app.container(probed(8080, "HTTPS"))), |mut case, message| {
            let get = &mut case.app.workload["spec"]["template"]["spec"]["containers"][0]["readinessProbe"]["httpGet"];
            *get = merged(get.take(), from_yaml(&format!("{{{}}}", quoted(message)[0])));
            case
        }),
        ("remove that annotation", annotated, |_, _| Case::new()),
        ("OtherPort", paste(new().ports("http:80 grpc:81 main:82"), &["service: {port: 80}"]), PASTE_FIRST),
        ("OtherPort", paste(new().ports("http:80 a:81 b:82"), &["service: {port: 80}", listed]), PASTE_FIRST),
        ("OtherPort", paste(new().ports("http:80 grpc:81"), &["service: {port: 80}"]), PASTE_LAST),
        ("OtherPort", paste(new().ports("http:80 https:443 ssh:22"), &["service: {port: 80}"]), PASTE_ALL),
        ("the host port 81", new().app(|app| app.container(on_host)), PASTE_ALL),
    ];
    assert_remedied(&ns, cases);
}

#[test]
fn another_service_is_advised_for_additional_ports_only_if_it_is_accepted_there() {
    install();
    let ns = namespace("others");
    let other =
        |ports: &str, spec: Value| Case::new().with_service(merged(json!({"ports": service_ports(ports)}), spec));
    let only_main_port = json!({"ports": [{"port": 8080}, {"port": 8012}]});
    let cases = [
        (other("a:80", json!({})), true),
        (other("http:80 grpc:81 metrics:9090", json!({})), true),
        (other("https:443 http:80", json!({})), false),
        (other("redis:6379", json!({})), false),
        (other("a:81", json!({})).with_rule(only_main_port), false),
        (
            other("a:80", json!({"selector": {"rollouts-pod-template-hash": "1"}})).app(|app| {
                app.workload(json!({"template": {"metadata": {"labels": {"rollouts-pod-template-hash": "1"}}}}))
            }),
            false,
        ),
    ];
    for (case, is_listable) in &cases {
        let lines = case.check(&ns);
        assert_eq!(lines.iter().any(|line| line.contains("additionalPorts")), *is_listable, "{lines:#?}");
    }
    assert_remedied(&ns, cases.into_iter().map(|(case, _)| ("OtherService", case, PASTE_FIRST)).collect());
    for uncounted in [other("a:80", json!({"clusterIP": "None"})), other("http-metrics:9090 health:9091", json!({}))] {
        assert_contains(&uncounted.check(&ns).join("\n"), "follow the load from 0 to 1");
    }
}

#[test]
fn what_would_cut_off_callers_or_admit_others_is_refused_until_its_remedy_is_followed() {
    install();
    let ns = namespace("callers");
    let service = |spec: Value| Case::new().app(|app| app.service(spec));
    let calling = |rule: Value| {
        let spec =
            json!({"podSelector": {"matchLabels": {"app": "front"}}, "policyTypes": ["Egress"], "egress": [rule]});
        object("networking.k8s.io/v1", "NetworkPolicy", "front", spec)
    };
    let with_caller = || Case::new().with(calling(json!({"to": [{"podSelector": {"matchLabels": {"app": "web"}}}]})));
    let mut from_elsewhere =
        calling(json!({"to": [{"namespaceSelector": {}, "podSelector": {"matchLabels": {"app": "web"}}}]}));
    from_elsewhere["metadata"]["namespace"] = "default".into();
    let add_egress_rule: Follow = |mut case, message| {
        let rule = parse(&message[message.find('{').unwrap()..=message.rfind('}').unwrap()]);
        case.others[0]["spec"]["egress"].as_array_mut().unwrap().push(rule);
        case
    };
    let cases: Vec<(_, _, Follow)> = vec![
        ("refused    LocalTrafficPolicy", service(json!({"internalTrafficPolicy": "Local"})), PASTE_ALL),
        (
            "refused    LocalTrafficPolicy",
            service(json!({"type": "NodePort", "externalTrafficPolicy": "Local"})),
            PASTE_ALL,
        ),
        ("refused    NotReadyAddresses", service(json!({"publishNotReadyAddresses": true})), PASTE_ALL),
        ("refused    PolicyBlocksCallers", with_caller(), PASTE_ALL),
        ("refused    PolicyBlocksCallers", with_caller(), add_egress_rule),
        ("refused    PolicyBlocksCallers", Case::new().with(from_elsewhere), add_egress_rule),
    ];
    assert_remedied(&ns, cases);
}

#[test]
fn remedies_for_policies_data_and_probes_are_accepted() {
    install();
    let ns = namespace("data");
    let new = Case::new;
    let with_volume = |volume: Value| {
        let pod = json!({"volumes": [merged(json!({"name": "data"}), volume)]});
        new().app(|app| app.with_ledger(0).workload(json!({"template": {"spec": pod}})))
    };
    let claim = json!({"persistentVolumeClaim": {"claimName": "data"}});
    let with_claim = || paste(with_volume(claim.clone()), &["scaling: {maxScale: 3}"]);
    let ordered = |app: App| app.stateful().workload(json!({"replicas": 3})).container(json!({"readinessProbe": {}}));
    let deleting =
        json!({"volumeClaimTemplates": [{}], "persistentVolumeClaimRetentionPolicy": {"whenScaled": "Delete"}});
    let budget = json!({"selector": {"matchLabels": {"app": "web"}}, "minAvailable": 1});
    let of_keda =
        json!({"maxReplicas": 3, "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}});
    let slow = json!({"readinessProbe": {"tcpSocket": {"port": 8080}, "initialDelaySeconds": 500}});
    let headless = new().with_service(json!({"ports": service_ports("http:80")}));
    let cases: Vec<(_, _, Follow)> = vec![
        ("to allow a sidecar", new().with_rule(json!({"ports": [{"port": 8080}]})), ADD_RULE),
        ("PolicyBlocksActivators", new().with_rule(json!({"from": [{"podSelector": {}}]})), ADD_RULE),
        ("times out before that", new().app(|app| app.container(slow)), PASTE_ALL),
        ("SharedClaim", with_claim(), PASTE_ALL),
        ("set scaling.maxScale to 1", with_claim(), |case, _| paste(case, &["scaling: {maxScale: 1}"])),
        ("TargetRunsOnce", paste(with_claim(), &["scaling: {minScale: 2}"]), PASTE_ALL),
        ("EphemeralData", with_volume(json!({"ephemeral": {}})), PASTE_ALL),
        ("EphemeralData", with_volume(json!({"emptyDir": {}})), PASTE_ALL),
        ("HostPath", with_volume(json!({"hostPath": {"path": "/srv"}})), PASTE_ALL),
        ("HeldRollout", new().app(|app| app.workload(json!({"paused": true}))), PASTE_ALL),
        ("OrderedMembers", new().app(ordered), PASTE_ALL),
        ("whenScaled to Retain", new().app(|app| app.stateful().workload(deleting)), |case, _| {
            case.app(|app| app.workload(json!({"persistentVolumeClaimRetentionPolicy": {"whenScaled": "Retain"}})))
        }),
        (
            "give it maxUnavailable",
            new().with(object("policy/v1", "PodDisruptionBudget", "web", budget)),
            |mut case, _| {
                case.others[0] =
                    merged(case.others[0].take(), json!({"spec": {"minAvailable": null, "maxUnavailable": 1}}));
                case
            },
        ),
        (
            "set spec.scaledBy: keda",
            new().with(object("autoscaling/v2", "HorizontalPodAutoscaler", "keda-hpa-web", of_keda)),
            |case, _| paste(case, &["scaledBy: keda"]),
        ),
        ("name one that has a cluster IP", headless.app(|app| app.service(json!({"clusterIP": "None"}))), |case, _| {
            paste(case, &["service: {name: other}"])
        }),
    ];
    assert_remedied(&ns, cases);
    let delayed = new().app(|app| app.container(json!({"startupProbe": {"initialDelaySeconds": 30}})));
    assert_contains(&delayed.check(&ns).join("\n"), "change     each wake-up waits at least 30s");
}
