//! What the settings of the table of vendors do to a service's routes.

use super::*;
use kube_api::vendors::row::{Row, Setting};
use kube_api::vendors::table::TABLE;

impl Model {
    fn needing(self, setting: Setting) -> Model {
        self.behind(TABLE.iter().find(|row| row.settings == [setting]).unwrap())
    }

    fn behind(self, row: &'static Row) -> Model {
        let finding = Finding { row, subject: "Ingress web".to_owned(), is_acknowledged: false };
        self.with(|model| model.findings.push(finding))
    }

    /// The ready and the other addresses of the Endpoints object, each with its port.
    fn listed(&self) -> [Vec<String>; 2] {
        ["addresses", "notReadyAddresses"].map(|list| {
            let mut all = Vec::new();
            for subset in self.endpoints.as_ref().unwrap()["subsets"].as_array().unwrap() {
                for address in subset[list].as_array().into_iter().flatten() {
                    all.push(format!("{}:{}", address["ip"].as_str().unwrap(), subset["ports"][0]["port"]));
                }
            }
            all
        })
    }
}

#[test]
fn a_load_balancer_with_pod_targets_pins_the_path_and_is_a_warning_until_acknowledged() {
    let model = Model::at(2, Direct).behind(TABLE.iter().find(|row| row.vendor == "aws").unwrap()).run(3);
    assert_eq!(model.object["status"]["path"], "activator");
    assert!(model.condition("Ready").1.ends_with("; Ingress web keeps the activators in the path"));
    assert_eq!(model.condition("Compatible").0, "PodTargets");
    assert_eq!(model.listed()[0], ["10.0.0.0:80", "10.0.0.1:80"], "the activators' ports may still be closed");
    let model = model.with(|model| model.findings[0].is_acknowledged = true).order(3, Direct).run(5);
    assert_eq!(model.listed()[0], ["10.0.1.1:20000"]);
    assert_eq!((model.condition("Compatible").0, &model.object["status"]["path"]), ("NoWarnings", &json!("activator")));
    assert!(!json!(model.slices).to_string().contains("10.0.0.2"), "the load balancer would send to the new pod");
}

#[test]
fn a_reader_of_endpoints_is_led_to_the_activators_on_both_paths_and_never_finds_the_object_missing() {
    let read = |model: Model| model.needing(Setting::EndpointsLeadToActivators);
    check([("adoption", read(Model::new()), "0: +finalizer, 1: binding, 2: slice 10.0.1.1, 2: -selector, 3: -theirs")]);
    for (pods, path) in [(0, Activator), (1, Activator), (1, Direct)] {
        let model = read(Model::at(pods, path)).run(2);
        assert_eq!(model.listed(), [&["10.0.1.1:20000"][..], &["10.0.0.0:80"][..pods as usize]]);
        assert_eq!(model.condition("Compatible").0, "NoWarnings");
        assert!(model.condition("Ready").1.ends_with("the Endpoints object leads to the activators, for Ingress web"));
        assert_eq!(model.with(|model| model.calls = 0).run(9).calls, 0, "writes at rest");
    }
}

#[test]
fn the_spec_decides_where_the_endpoints_object_leads() {
    let to_pods = Model::at(1, Direct).needing(Setting::EndpointsLeadToActivators).spec(json!({"endpoints": "pods"}));
    assert_eq!(to_pods.run(2).listed()[0], ["10.0.0.0:80"]);
    let to_activators = Model::at(1, Direct).spec(json!({"endpoints": "activators"})).run(2);
    assert_eq!(to_activators.listed()[0], ["10.0.1.1:20000"]);
    let ports =
        json!([{"name": "", "port": 80, "protocol": "TCP"}, {"name": "metrics", "port": 81, "protocol": "TCP"}]);
    let with_metrics = to_activators.clone().with(|model| model.service["spec"]["ports"] = ports).run(2);
    assert_eq!(with_metrics.listed(), [&["10.0.1.1:20000", "10.0.0.0:81"][..], &["10.0.0.0:80"]]);
    assert_eq!(to_activators.with(|model| model.activators.clear()).run(2).listed()[0], ["10.0.0.0:80"]);
}

#[test]
fn the_last_pod_stays_while_the_endpoints_object_cannot_be_led_to_the_activators() {
    let model = Model::at(1, Activator).needing(Setting::EndpointsLeadToActivators).order(0, Activator);
    // The first call of each pass is that write.
    let denied = (0..9).fold(model, |model, _| model.with(|it| it.failing = (it.calls + 1..it.calls + 2, 403)).run(1));
    assert_eq!((denied.replicas, denied.condition("Ready").0), (1, "WriteDenied"));
}

#[test]
fn pods_behind_the_activators_are_listed_as_neither_ready_nor_serving() {
    let model = Model::at(1, Activator);
    let slice = model.slices.values().find(|slice| slice["ports"][0]["port"] == 8012).unwrap();
    assert_eq!(slice["endpoints"][0]["conditions"], json!({"ready": false, "serving": false, "terminating": false}));
}

#[test]
fn for_ambient_callers_the_slices_name_no_pods_unless_a_load_balancer_needs_them() {
    let names_pods = |model: Model| json!(model.run(2).slices).to_string().contains(r#""kind":"Pod""#);
    let ambient = Model::at(2, Direct).needing(Setting::SlicesNameNoPods);
    assert!(!names_pods(ambient.clone()));
    assert!(names_pods(ambient.clone().needing(Setting::PinnedPath)));
    check([(
        "a path switch",
        ambient.run(2).with(|model| model.log.clear()).order(2, Activator),
        "0: -ours, 0: slice 10.0.1.1, 0: slice (10.0.0.0) (10.0.0.1)",
    )]);
}
