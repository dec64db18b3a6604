//! A Service's guards. An edit that is refused changes nothing else, but access that it takes away is gone.

use super::yaml::{self, Field};
use routes::internal::{Guards, GuardsSpec, UserSource, Users};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// By service.
pub(super) type Checks = BTreeMap<String, Arc<Guards>>;

/// Reads the annotation. Guards that are invalid are reported, and come back closed.
pub(super) fn read(field: &Field<'_>, folder: &Path) -> Option<Arc<Guards>> {
    if !field.exists() {
        return None;
    }
    let spec: Option<GuardsSpec> = field.embedded(|field| field.clone().required().typed(|_, _| None));
    let Some(mut guards) = spec.and_then(|spec| spec.resolve().map_err(|error| field.error(error)).ok()) else {
        return Some(Guards::closed());
    };
    if let Some(auth) = &mut guards.basic_auth {
        let UserSource::File(path) = &mut auth.source else {
            field.error("basicAuth.secret: there are Secrets only on Kubernetes; set file");
            return Some(Guards::closed());
        };
        *path = folder.join(&*path);
        auth.users = users(path).map_err(|error| field.error(format_args!("basicAuth.file: {error}"))).ok();
    }
    Some(Arc::new(guards))
}

pub(super) fn password_file(guards: &Guards) -> Option<&PathBuf> {
    match &guards.basic_auth.as_ref()?.source {
        UserSource::File(path) => Some(path),
        _ => None,
    }
}

/// What the running services get after a refused edit: its access checks where it has any, and
/// otherwise their own, with the users that their files have now.
pub(super) fn after_refusal(running: Checks, refused: Checks) -> Checks {
    let reread = |guards: Arc<Guards>| guards.with_users(|_| users(password_file(&guards)?).ok());
    let mut checks: Checks = running.into_iter().map(|(service, guards)| (service, reread(guards))).collect();
    checks.extend(refused.into_iter().filter(|(_, guards)| guards.controls_access()));
    checks
}

fn users(path: &Path) -> Result<Arc<Users>, String> {
    let users = yaml::bytes(path).and_then(|bytes| Users::parse(&input::file::unicode(&bytes)?));
    users.map(Arc::new).map_err(|error| format!("{}: {error}", path.display()))
}
