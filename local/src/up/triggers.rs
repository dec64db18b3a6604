//! Finds a service's triggers: in its annotation, or in a ScaledObject of the same files that names it.

use super::annotations::{Own, TRIGGERS};
use super::template::{self, Template};
use super::yaml::Field;
use crate::signals::credentials::LocalCredentials;
use crate::signals::file::File;
use crate::signals::needs_request;
use knative::annotations::keys;
use policy::hpa::Resource;
use std::cell::OnceCell;
use std::sync::Arc;

/// They belong to the service, so an edit of them starts no pod.
#[derive(PartialEq)]
pub(super) struct Triggers {
    pub(super) file: File,
    /// The memory request in thousandths of a byte, of which a memory target may be a percentage.
    pub(super) memory: Option<i64>,
    /// False if all of them read the pods' CPU or memory.
    can_wake: bool,
}

/// The documents of all files.
pub(super) struct Sources<'a> {
    documents: Vec<Field<'a>>,
    /// Read on first use, so that a Secret is not examined in files without triggers.
    credentials: OnceCell<LocalCredentials>,
}

impl<'a> Sources<'a> {
    pub(super) fn new(documents: impl Iterator<Item = &'a Field<'a>>) -> Sources<'a> {
        let is_wanted = |document: &&Field<'_>| {
            matches!(document.get("kind").text(), Some("ScaledObject" | "Secret" | "TriggerAuthentication"))
        };
        Sources { documents: documents.filter(is_wanted).cloned().collect(), credentials: OnceCell::new() }
    }

    /// Whether triggers have been read, which may refer to any Secret.
    pub(super) fn are_used(&self) -> bool {
        self.credentials.get().is_some()
    }

    /// `request` is the container's memory request.
    pub(super) fn of(
        &self,
        service: &str,
        own: &Own<'_>,
        request: &Field<'_>,
        template: &Template,
    ) -> Option<Triggers> {
        let annotation = own.get(TRIGGERS);
        let mut objects = self.documents.iter().filter(|document| target(document) == Some(service));
        let (file, place) = match objects.next() {
            Some(object) if annotation.exists() => {
                return object.invalid(format_args!("{service} has the annotation {TRIGGERS} too"));
            }
            Some(object) => (File::of_object(object), object.get("spec")),
            None => (annotation.embedded(|field| Some(read(field)))?, annotation),
        };
        objects.for_each(|second| second.error(format_args!("another ScaledObject names {service} too")));
        let credentials = self.credentials.get_or_init(|| {
            let mut credentials = LocalCredentials::default();
            self.documents.iter().for_each(|document| credentials.add(document));
            credentials
        });
        let mut credentials = credentials.clone();
        credentials.variables.extend(template.env.iter().cloned());
        let file = File { credentials: Arc::new(credentials), ..file };
        let spec = file.check().map_err(|problem| place.error(problem)).ok()?;
        let memory = needs_request(&spec, Resource::Memory).then(|| template::thousandths(&request.clone().required()));
        Some(Triggers { file, memory: memory.flatten(), can_wake: !spec.triggers.is_empty() })
    }
}

/// The name of what a ScaledObject scales.
pub(super) fn target<'a>(document: &Field<'a>) -> Option<&'a str> {
    let is_object = document.get("kind").text() == Some("ScaledObject");
    is_object.then(|| document.get("spec").get("scaleTargetRef").get("name").text())?
}

fn read(field: &Field<'_>) -> File {
    if field.is_list() { File::of_list(field) } else { File::of_spec(field.clone()) }
}

/// Adds the pod counts that the triggers imply to a template that does not set them. A worker that
/// nothing can wake keeps one pod. Returns whether that is at odds with the template.
pub(super) fn imply_bounds(template: &mut Template, triggers: Option<&Triggers>, is_dependency: bool) -> bool {
    let mut bounds = triggers.map(|triggers| triggers.file.bounds).unwrap_or_default();
    let must_stay = template.worker && !is_dependency && !triggers.is_some_and(|triggers| triggers.can_wake);
    bounds.min = bounds.min.or(must_stay.then_some(1));
    for (key, pods) in
        [(keys::MIN_SCALE, bounds.min), (keys::MAX_SCALE, bounds.max), (keys::ACTIVATION_SCALE, bounds.activation)]
    {
        if let Some(pods) = pods
            && key.find(&template.annotations).is_none()
        {
            template.annotations.insert(key.name.to_owned(), pods.to_string());
        }
    }
    must_stay && keys::MIN_SCALE.find(&template.annotations).is_some_and(|(_, pods)| pods.parse() == Ok(0))
}
