//! What can be said of ScaledServices without a cluster.

use super::adoption::added_members;
use super::files::Files;
use super::{ADVICE, Report};
use kube_api::name::Name;
use kube_api::resource::spec::{ScaledService, Spec};
use kube_api::resource::{Invalid, Settings};
use serde_json::{Value, json};

/// Validates the fields of each ScaledService among the objects, and says where load adds no pods.
pub fn check(objects: &[Value]) -> Report {
    let mut objects = objects.to_vec();
    // `Files` would skip an object without metadata.
    for service in objects.iter_mut().filter(|it| it["kind"] == "ScaledService" && !it["metadata"].is_object()) {
        service["metadata"] = json!({});
    }
    let files = Files::new(objects, "default");
    let mut report = Report { text: String::new(), is_any_refused: false };
    for (name, service) in files.scaled_services() {
        let (verdict, advice) = match service.and_then(|service| validate(&service).map(|()| service.spec)) {
            Ok(spec) => (
                "its fields are valid; --kube also checks its workload, its Service and its triggers".to_owned(),
                advice(&files, name, &spec),
            ),
            Err(error) => {
                report.is_any_refused = true;
                (format!("refused: {error}"), None)
            }
        };
        report.text += &input::printable(&format!("ScaledService {name}: {verdict}"));
        report.text.push('\n');
        report.text.extend(advice.map(|advice| format!("  {ADVICE}: {advice}\n")));
    }
    report
}

fn advice(files: &Files, name: &Name, spec: &Spec) -> Option<String> {
    let target = &spec.scale_target_ref;
    added_members(spec).map(str::to_owned).or_else(|| spec.how_to_add_pods(target, files.fixed_replicas(name, target)?))
}

fn validate(service: &ScaledService) -> Result<(), String> {
    if service.metadata.name.is_none() {
        return Err("metadata.name: is required".to_owned());
    }
    let settings = Settings::new(&service.spec);
    Invalid::joined(&settings.invalid).map_or(Ok(()), |invalid| Err(invalid.to_string()))
}
