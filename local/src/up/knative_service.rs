//! Reads a Knative Service in three steps.
//!
//! 1. [`document`], [`pod`] and [`probes`] read the YAML into types, and report what has the wrong shape.
//! 2. Their `validate` methods report what cannot run locally.
//! 3. The template and the notes of [`ignored`] are derived from the types.

mod document;
mod ignored;
mod pod;
mod probes;

use super::annotations::{LOCAL_COMMAND, NEEDS, Own};
use super::mistakes::{self, Places};
use super::name::{Name, label};
use super::service::{Context, Draft, Service};
use super::yaml::{self, Field, FromField};
use super::{needs, traffic};
use crate::settings::NAME_MAX;
use document::{ContainerPlaces, Document, Status, TypeMeta};
use pod::Pod;
use std::path::Path;

pub(super) const API_VERSION: &str = "serving.knative.dev/v1";
/// A pod's name is six characters longer.
const REVISION_NAME_MAX: usize = 57;

/// Its name and its needs, without any check.
pub(super) fn needs<'a>(document: &Field<'a>) -> Option<(&'a str, Vec<needs::Entry>)> {
    let TypeMeta { api_version, kind, .. } = TypeMeta::from_field(document.clone());
    if api_version != Some(API_VERSION) || kind != Some("Service") {
        return None;
    }
    let Document { metadata, spec, .. } = Document::from_field(document.clone());
    let own = Own::Annotations { service: metadata.annotations, template: spec.template.metadata.annotations };
    Some((metadata.name.text().unwrap_or_default(), needs::read(&own.get(NEEDS))))
}

/// `folder` is the file's.
pub(super) fn read(document: &Field<'_>, folder: &Path, context: &mut Context<'_>) -> Option<(String, Service)> {
    let document = Document::from_field(document.clone());
    let Document { metadata, spec, .. } = &document;
    let own = Own::of_knative(metadata.annotations.clone(), spec.template.metadata.annotations.clone());
    let is_dependency = metadata.name.text().is_some_and(|name| context.dependencies.contains(name));
    let pod = Pod::read(&spec.template.spec, &own, is_dependency);

    validate(&document, pod.as_ref());

    context.notes.extend(ignored::notes(&document, pod.as_ref()));
    let template = pod.map(|pod| pod.template(folder, context.defaults.concurrency())).unwrap_or_default();
    let container = spec.template.container_places();
    context.mistakes.extend(mistakes::find(&template, &places(&container, &own), false));
    let draft = Draft {
        name: label(&metadata.name.clone().required(), NAME_MAX),
        needs: needs::read(&own.get(NEEDS)),
        memory_request: container.resources.requests.memory,
        written: document.field.clone(),
        own,
        template,
    };
    let (name, mut service) = draft.finish(folder, context)?;

    service.templates[0].0 = revision_name(&spec.template.metadata.name, &name);
    let status = Status::from_field(document.status.clone());
    service.traffic = traffic::read(&spec.traffic, status.latest_created_revision);
    Some((name, service))
}

/// `pod` is `None` without a container.
fn validate(document: &Document<'_>, pod: Option<&Pod<'_>>) {
    let spec = &document.spec;
    spec.template.field.clone().required();
    spec.template.spec.field.clone().required();
    let Some(pod) = pod else {
        return spec.template.spec.containers.field.error("must list one container");
    };
    pod.validate();
    if pod.is_worker && yaml::is_set(&spec.traffic) {
        spec.traffic.error("a worker serves no requests");
    }
}

fn places<'a>(container: &ContainerPlaces<'a>, own: &Own<'a>) -> Places<'a> {
    let local = own.get(LOCAL_COMMAND);
    Places {
        command: if local.exists() { local } else { container.command.clone() },
        directory: container.working_dir.clone(),
        environment: container.env.clone(),
    }
}

fn revision_name(field: &Field<'_>, service: &str) -> Option<Name> {
    let (name, place) = label(field, REVISION_NAME_MAX)?;
    if !name.starts_with(&format!("{service}-")) {
        field.error(format_args!("must start with `{service}-`"));
    }
    Some((name, place))
}

#[cfg(test)]
mod tests;
