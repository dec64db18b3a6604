//! Reads a Knative Service.

use super::annotations::{self, NEEDS, Own};
use super::ignored;
use super::mistakes::{self, Places};
use super::name::label;
use super::needs;
use super::service::{Context, Draft, Service};
use super::template;
use super::traffic;
use super::yaml::{self, Field};
use crate::settings::NAME_MAX;
use std::path::Path;

pub(super) const API_VERSION: &str = "serving.knative.dev/v1";

/// Its name and its needs, without any check.
pub(super) fn needs<'a>(document: &Field<'a>) -> Option<(&'a str, Vec<needs::Entry>)> {
    if document.get("apiVersion").text() != Some(API_VERSION) || document.get("kind").text() != Some("Service") {
        return None;
    }
    let [service, template] =
        [document, &document.get("spec").get("template")].map(|object| object.get("metadata").get("annotations"));
    let entries = needs::read(&Own::Annotations { service, template }.get(NEEDS));
    Some((document.get("metadata").get("name").text().unwrap_or_default(), entries))
}

/// `folder` is the file's.
pub(super) fn read(document: &Field<'_>, folder: &Path, context: &mut Context<'_>) -> Option<(String, Service)> {
    let document = document.clone().only("apiVersion kind metadata spec status");
    let metadata = metadata(&document);
    let spec = document.get("spec").only("template traffic");
    let field = spec.get("template").required().only("metadata spec");
    let own = Own::of_knative(metadata.get("annotations"), self::metadata(&field).get("annotations"));
    context.notes.extend([&metadata, &field.get("metadata")].into_iter().flat_map(ignored::of_metadata));
    let is_dependency = metadata.get("name").text().is_some_and(|name| context.dependencies.contains(name));
    let template =
        template::read(&field, &own, folder, context.defaults.concurrency(), is_dependency, &mut context.notes);
    let containers = field.get("spec").get("containers");
    let container = containers.items().into_iter().next().unwrap_or_else(|| field.get("container"));
    let local = own.get(annotations::LOCAL_COMMAND);
    let places = Places {
        command: if local.exists() { local } else { container.get("command") },
        directory: container.get("workingDir"),
        environment: container.get("env"),
    };
    context.mistakes.extend(mistakes::find(&template, &places, false));
    if template.worker && yaml::is_set(&spec.get("traffic")) {
        spec.get("traffic").error("a worker serves no requests");
    }
    let draft = Draft {
        name: label(&metadata.get("name").required(), NAME_MAX),
        needs: needs::read(&own.get(NEEDS)),
        memory_request: container.get("resources").get("requests").get("memory"),
        written: document.clone(),
        own,
        template,
    };
    let (name, mut service) = draft.finish(folder, context)?;
    // A pod's name is six characters longer.
    let revision = label(&field.get("metadata").get("name"), 57);
    if revision.as_ref().is_some_and(|(revision, _)| !revision.starts_with(&format!("{name}-"))) {
        field.get("metadata").get("name").error(format_args!("must start with `{name}-`"));
    }
    service.templates[0].0 = revision;
    let saved_as = document.get("status").get("latestCreatedRevisionName").text();
    service.traffic = traffic::read(&spec.get("traffic"), saved_as);
    Some((name, service))
}

fn metadata<'a>(object: &Field<'a>) -> Field<'a> {
    object.get("metadata").only(
        "name annotations labels namespace creationTimestamp deletionGracePeriodSeconds deletionTimestamp finalizers
        generateName generation managedFields ownerReferences resourceVersion selfLink uid",
    )
}
