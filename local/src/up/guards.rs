//! Reads a service's guards. Those that cannot be carried out are an error, and close the service.

use super::annotations::Own;
use super::named_files::NamedFiles;
use super::yaml::{Errors, Field};
use routes::guards::spec::GuardsSpec;
use routes::guards::{Guards, UserSource};
use std::path::Path;
use std::sync::Arc;

/// The guards of all places together. Relative paths start at `folder`.
pub(super) fn read(own: &Own<'_>, folder: &Path, files: &mut NamedFiles<'_>) -> Option<Arc<Guards>> {
    let mut all: Option<Guards> = None;
    for field in own.guard_fields().iter().filter(|field| field.exists()) {
        let guards = read_field(field, folder, files).unwrap_or(Guards { closed: true, ..Guards::default() });
        if let Some(check) = all.as_ref().and_then(|all| all.conflict(&guards)) {
            field.error(format_args!("{check}: the template's guards have another; keep only one of the two"));
        }
        all = Some(all.map_or_else(|| guards.clone(), |all| all.and(&guards)));
    }
    all.map(Arc::new)
}

fn read_field(field: &Field<'_>, folder: &Path, files: &mut NamedFiles<'_>) -> Option<Guards> {
    let spec: GuardsSpec = field.embedded(|field| field.clone().required().typed(|_, _| None))?;
    let mut guards = spec.resolve().map_err(|error| field.error(error)).ok()?;
    if let Some(auth) = &mut guards.basic_auth {
        let UserSource::File(path) = &mut auth.source else {
            return field.invalid("basicAuth.secret: there are Secrets only on Kubernetes; set file");
        };
        *path = folder.join(&*path);
        auth.users = files.users(path).map_err(|error| field.error(format_args!("basicAuth.file: {error}"))).ok();
    }
    Some(guards)
}

/// The guards of a service with several documents. `place` is that of the later one.
pub(super) fn of_documents(
    later: Option<Arc<Guards>>,
    earlier: Option<Arc<Guards>>,
    place: &str,
    errors: &Errors,
) -> Option<Arc<Guards>> {
    if let Some(check) = later.as_ref().zip(earlier.as_ref()).and_then(|(later, earlier)| later.conflict(earlier)) {
        errors.add(format_args!("{place}: the guards of its earlier document have another {check}; keep only one"));
    }
    both(later, earlier)
}

/// See [`Guards::and`].
pub(super) fn both(one: Option<Arc<Guards>>, other: Option<Arc<Guards>>) -> Option<Arc<Guards>> {
    match (one, other) {
        (Some(one), Some(other)) => Some(Arc::new(one.and(&other))),
        (one, other) => one.or(other),
    }
}

/// With the users that their password file has now.
pub(super) fn with_current_users(guards: &Arc<Guards>, files: &mut NamedFiles<'_>) -> Arc<Guards> {
    guards.with_users(|source| match source {
        UserSource::File(path) => files.users(path).ok(),
        _ => None,
    })
}
