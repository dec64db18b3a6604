//! What can be said of ScaledServices without a cluster.

use super::adoption::added_members;
use super::files::Files;
use super::{ADVICE, Report};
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
                added_members(&spec)
                    .or_else(|| how_to_add_pods(&spec, files.fixed_replicas(name, &spec.scale_target_ref)?)),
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

/// `replicas` are those of the workload's manifest.
fn how_to_add_pods(spec: &Spec, replicas: i64) -> Option<&'static str> {
    if spec.scaling.sets_scale() || spec.is_scaled_by_keda() {
        return None;
    }
    if spec.scale_target_ref.is_stateful() && replicas > 1 {
        return Some("its members run all or none; to let load add pods, set scaling.maxScale");
    }
    spec.has_one_pod(replicas)
        .then_some("with these replicas it gets one pod; to let load add pods, set `scaling: {maxScale: 5}`")
}

fn validate(service: &ScaledService) -> Result<(), String> {
    if service.metadata.name.is_none() {
        return Err("metadata.name: is required".to_owned());
    }
    let settings = Settings::new(&service.spec);
    Invalid::joined(&settings.invalid).map_or(Ok(()), |invalid| Err(invalid.to_string()))
}
