//! What can be said of ScaledServices without a cluster.

use super::Report;
use super::files::Files;
use kube_api::resource::spec::ScaledService;
use kube_api::resource::{Invalid, Settings};
use serde_json::{Value, json};

/// Validates the fields of each ScaledService among the objects.
pub fn check(objects: &[Value]) -> Report {
    let mut services = Vec::from_iter(objects.iter().filter(|object| object["kind"] == "ScaledService").cloned());
    // `Files` would skip an object without metadata.
    for service in services.iter_mut().filter(|service| !service["metadata"].is_object()) {
        service["metadata"] = json!({});
    }
    let mut report = Report { text: String::new(), is_any_refused: false };
    for (name, service) in Files::new(services, "default").scaled_services() {
        let verdict = match service.and_then(|service| validate(&service)) {
            Ok(()) => "its fields are valid; --kube also checks its workload, its Service and its triggers".to_owned(),
            Err(error) => {
                report.is_any_refused = true;
                format!("refused: {error}")
            }
        };
        report.text += &input::printable(&format!("ScaledService {name}: {verdict}"));
        report.text.push('\n');
    }
    report
}

fn validate(service: &ScaledService) -> Result<(), String> {
    if service.metadata.name.is_none() {
        return Err("metadata.name: is required".to_owned());
    }
    let settings = Settings::new(&service.spec);
    Invalid::joined(&settings.invalid).map_or(Ok(()), |invalid| Err(invalid.to_string()))
}
