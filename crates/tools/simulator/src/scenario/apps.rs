//! Takes a scenario's settings from a service of `up`. The program passes the reader of `up` in, so that a file means
//! the same to both commands.

use super::document::{Document, Origin};
use crate::error::InputError;
use crate::text::quote;
use model::settings::Platform;
use std::collections::BTreeMap;
use std::path::Path;

/// Reads the services of a file or a folder. A mistake in one service does not affect the others.
pub type Reader = fn(&Path) -> Result<BTreeMap<String, Result<App, String>>, String>;

/// A service as `up` has read it.
#[derive(Debug)]
pub struct App {
    /// Where it is written, as the start of a message.
    pub place: String,
    /// The keys of a scenario, with their values.
    pub settings: Vec<(&'static str, String)>,
    /// Its keys that would change its pods or its waits, and that the model lacks.
    pub left_out: Vec<&'static str>,
}

/// The settings, and notes on what is left out. `wanted` chooses among several services.
pub(crate) fn read(path: &Path, reader: Reader, wanted: Option<&str>) -> Result<(Document, Vec<String>), InputError> {
    let file = path.display().to_string();
    let apps = reader(path)?;
    let (name, app) =
        apps.iter().find(|(name, _)| apps.len() == 1 || Some(name.as_str()) == wanted).ok_or_else(|| {
            match Vec::from_iter(apps.keys().map(|name| quote(name))).join(", ") {
                names if names.is_empty() => format!("{file}: there is no app"),
                names => format!("{file}: choose a service with --service: {names}"),
            }
        })?;
    let App { place, settings, left_out } = app.as_ref().map_err(String::clone)?;
    let mut document = Document::new(&file);
    document.is_chosen_by_service = Some(name.as_str()) == wanted;
    document.platform = Some(Platform::Local);
    let origin = Origin::File(place.clone());
    document.set("name", name, &origin)?;
    settings.iter().try_for_each(|(key, text)| document.set(key, text, &origin))?;
    Ok((document, left_out.iter().map(|key| format!("{place}: `{key}` is not simulated.")).collect()))
}
