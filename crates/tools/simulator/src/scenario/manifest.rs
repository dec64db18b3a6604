//! Takes a scenario's settings from a Knative Service or a ScaledService.

use super::document::{Document, Origin};
use super::keys;
use crate::error::InputError;
use crate::text::quote;
use input::error::Errors;
use input::field::Field;
use input::yaml::Node;
use knative::annotations::keys::ALL as ANNOTATIONS;
use knative::annotations::{Annotations, metric, without_cluster};
use model::compat::Compat;
use model::settings::{GRACE, METRIC, Platform, TARGET};
use serde_json::Value;
use std::path::Path;

const OUR_PREFIX: &str = "zeroscale.dev/";
/// Fields of a ScaledService that would change its pods, and that the model lacks.
const NOT_MODELLED: [&str; 2] = ["triggers", "scaling.metrics"];
/// The same for a Service's annotations.
const ANNOTATIONS_NOT_MODELLED: [&str; 4] =
    ["zeroscale.dev/triggers", "zeroscale.dev/worker", "zeroscale.dev/quiet-after", "zeroscale.dev/busy-cpu"];

/// The settings, and notes on what is left out. `wanted` chooses among several services.
pub(crate) fn read(file: &Path, roots: &[Node], wanted: Option<&str>) -> Result<(Document, Vec<String>), InputError> {
    let errors = Errors::default();
    let objects = roots.iter().map(|root| Field::root(root, file, &errors)).flat_map(|root| {
        let items = root.get("items");
        if items.exists() { items.items() } else { vec![root] }
    });
    let services: Vec<Field<'_>> = objects.filter(is_service).collect();
    let names = || services.iter().map(|service| quote(name(service))).collect::<Vec<_>>().join(", ");
    let is_one = services.iter().all(|service| name(service) == name(&services[0]));
    // Of several documents with one name, the last is the latest revision.
    let service = services.iter().rfind(|service| is_one || Some(name(service)) == wanted).ok_or_else(|| {
        let problem = match services.len() {
            0 => "expected a scenario, a Knative Service or a ScaledService".to_owned(),
            _ => format!("choose a service with --service: {}", names()),
        };
        format!("{}: {problem}", file.display())
    })?;
    let mut reader = Reader { document: Document::new(&file.display().to_string()), notes: Vec::new() };
    reader.document.is_chosen_by_service = Some(name(service)) == wanted;
    reader.set("name", &service.get("metadata").get("name"))?;
    match service.get("kind").text() {
        Some("ScaledService") => reader.scaled_service(&service.get("spec")),
        _ => reader.service(service),
    }?;
    errors.or((reader.document, reader.notes)).map_err(|mut errors| errors.remove(0).into())
}

fn is_service(object: &Field<'_>) -> bool {
    let is_knative = object.get("apiVersion").text().is_some_and(|version| version.starts_with("serving.knative.dev/"));
    object.get("kind").text().is_some_and(|kind| kind == "ScaledService" || kind == "Service" && is_knative)
}

fn name<'a>(object: &Field<'a>) -> &'a str {
    object.get("metadata").get("name").text().unwrap_or_default()
}

fn at<'a>(root: &Field<'a>, path: &str) -> Field<'a> {
    path.split('.').fold(root.clone(), |field, key| field.get(key))
}

struct Reader {
    document: Document,
    notes: Vec<String>,
}

impl Reader {
    fn set(&mut self, key: &str, field: &Field<'_>) -> Result<(), InputError> {
        field.text().map_or(Ok(()), |text| self.document.set(key, text, &Origin::File(field.place())))
    }

    fn leave_out(&mut self, field: &Field<'_>) {
        let is_set = field.typed::<Value>(|_, _| None).is_some_and(|value| value != Value::Array(Vec::new()));
        self.notes.extend(is_set.then(|| format!("{}: is not simulated.", field.place())));
    }

    fn service(&mut self, service: &Field<'_>) -> Result<(), InputError> {
        let template = at(service, "spec.template");
        let outer = at(service, "metadata.annotations");
        let inner = at(&template, "metadata.annotations");
        // Ours may be on the Service too, and the template's win.
        let settings = keys::settings().map(|setting| (setting.name, setting.annotation));
        for (key, annotation) in settings.chain([("sleep-after", "zeroscale.dev/sleep-after")]) {
            if annotation.starts_with(OUR_PREFIX) {
                self.set(key, &outer.get(annotation))?;
                self.set(key, &inner.get(annotation))?;
            }
        }
        self.knative_annotations(&inner)?;
        let is_known = |key: &str| {
            let spelled = ANNOTATIONS.iter().find(|known| known.old == Some(key)).map_or(key, |known| known.name);
            key.ends_with("/class") || keys::settings().any(|setting| setting.annotation == spelled)
        };
        for (key, field) in outer.entries().chain(inner.entries()) {
            let is_scaling = key.starts_with("autoscaling.knative.dev/");
            if ANNOTATIONS_NOT_MODELLED.contains(&key) || is_scaling && !(is_known(key) && inner.get(key).exists()) {
                self.leave_out(&field);
            }
        }
        self.set("container-concurrency", &at(&template, "spec.containerConcurrency"))?;
        let containers = at(&template, "spec.containers").items();
        containers.first().map_or(Ok(()), |container| self.set("cpu-request", &at(container, "resources.requests.cpu")))
    }

    /// Reads a template's annotations as `up` does, and refuses those that it refuses.
    fn knative_annotations(&mut self, written: &Field<'_>) -> Result<(), InputError> {
        let of_knative = written.entries().filter(|(key, _)| key.contains(".knative.dev/"));
        let annotations: Annotations =
            of_knative.filter_map(|(key, field)| Some((key.to_owned(), field.text()?.trim().to_owned()))).collect();
        let refusal = without_cluster::refusals(&annotations, Compat::Better).into_iter().next();
        let refusal = refusal
            .or_else(|| without_cluster::needs_cluster(&annotations).map(|(key, problem)| (key.into(), problem)));
        if let Some((key, problem)) = refusal {
            written.get(&key).error(problem);
            return Ok(());
        }
        let metric = without_cluster::metric(&annotations);
        self.document.set(METRIC.name, &metric, &Origin::File(written.get(METRIC.annotation).place()))?;
        for &setting in keys::settings() {
            let Some((key, text)) = without_cluster::find(setting, &annotations) else { continue };
            let text = match without_cluster::number(setting, text) {
                // An HPA takes whole percentages.
                Some(percent) if *setting == TARGET && metric == metric::CPU => percent.ceil().to_string(),
                Some(number) => setting.text(&number.into()),
                None => text.to_owned(),
            };
            self.document.set(setting.name, &text, &Origin::File(written.get(key).place()))?;
        }
        Ok(())
    }

    fn scaled_service(&mut self, spec: &Field<'_>) -> Result<(), InputError> {
        // In a cluster the traffic needs time to move before the last pod goes.
        self.document.set(GRACE.name, GRACE.default_text(Platform::Kubernetes), &Origin::File(spec.place()))?;
        for setting in keys::settings().filter(|setting| !setting.resource.is_empty()) {
            self.set(setting.name, &at(spec, setting.resource))?;
        }
        NOT_MODELLED.iter().for_each(|path| self.leave_out(&at(spec, path)));
        let is_known = |key: &str| {
            let mut paths = keys::settings().map(|setting| setting.resource).chain(NOT_MODELLED);
            paths.any(|path| path.split('.').take(2).eq(["scaling", key]))
        };
        spec.get("scaling").entries().filter(|(key, _)| !is_known(key)).for_each(|(_, field)| self.leave_out(&field));
        Ok(())
    }
}
