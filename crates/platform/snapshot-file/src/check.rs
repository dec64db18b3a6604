//! Judges a snapshot file without following it.

use crate::ingress::Ingress;
use crate::read;
pub use crate::read::MIB_MAX;
use std::path::Path;

#[derive(Default)]
pub struct Report {
    pub errors: Vec<String>,
    pub warnings: Vec<String>,
}

/// Reads the file as the activator does, apart from the certificates and htpasswd files that it names.
pub fn check(path: &Path) -> Report {
    let content = match read::content(path) {
        Ok(content) => content,
        Err(error) => return Report { errors: vec![error.to_string()], ..Report::default() },
    };
    let mut ingress = Ingress::default();
    ingress.update(content.ingress, &content.routes, content.rules);
    Report { errors: Vec::from_iter(ingress.problems), warnings: content.warnings }
}
