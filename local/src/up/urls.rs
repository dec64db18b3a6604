//! The variable `ZEROSCALE_URL_NAME`, in which every app finds each service. Its prefix keeps it apart from an app's
//! own settings, such as `APP_URL` or `DATABASE_URL`, which a dotenv file would not replace.

use super::manifest::Manifest;
use super::mistakes::Mistake;

pub(super) const PREFIX: &str = "ZEROSCALE_URL_";

pub(super) fn variable(service: &str) -> String {
    format!("{PREFIX}{}", in_capitals(service))
}

fn in_capitals(service: &str) -> String {
    service.to_ascii_uppercase().replace('-', "_")
}

/// Finds the references to `NAME_URL` in commands and values, where `NAME` is a service and nothing sets that variable.
pub(super) fn without_prefix(manifest: &Manifest) -> Vec<Mistake> {
    let servers = std::collections::BTreeSet::from_iter(manifest.servers().map(|(name, _)| in_capitals(name)));
    let mut mistakes = Vec::new();
    for service in manifest.services.values() {
        let Some((_, template)) = service.templates.last() else { continue };
        let is_set = |name: &str| std::env::var_os(name).is_some() || template.env.iter().any(|(own, _)| own == name);
        let texts = template.command.iter().chain(template.env.iter().map(|(_, value)| value));
        for reference in texts.flat_map(|text| text.split('$').skip(1)) {
            let is_outside_name = |letter: char| !letter.is_ascii_alphanumeric() && letter != '_';
            let name = reference.trim_start_matches(['(', '{']).split(is_outside_name).next().unwrap_or_default();
            if let Some(server) = name.strip_suffix("_URL").filter(|server| servers.contains(*server) && !is_set(name))
            {
                let text = format!(
                    "{}: nothing sets {name}; write {PREFIX}{server} for that service's address",
                    service.place
                );
                mistakes.push(Mistake { text, is_error: true, is_about_program: false });
            }
        }
    }
    mistakes
}
