//! `zeroscale check` for the files and projects of `up`.

use super::defaults::Defaults;
use super::ledger::Ledger;
use super::manifest::{Edit, Manifest};
use super::{UpFlags, fail, revision, service, template, traffic};
use crate::compose::{Described, Projects};
use crate::instance;
use crate::instance::flags::InstanceFlags;
use input::printable;
use std::collections::BTreeSet;
use std::io::Write;
use std::net::IpAddr;
use std::process::ExitCode;

/// Validates as `up` would with the same flags, without opening ports or starting anything.
pub(crate) fn check(flags: &UpFlags) -> ExitCode {
    if let Err(errors) = flags.settings() {
        errors.iter().for_each(|error| report!("{error}"));
        return ExitCode::from(crate::EXIT_USAGE);
    }
    let defaults = flags.defaults();
    let mut containers = Described::default();
    if !flags.compose.projects.is_empty() {
        match instance::on_runtime(async { Projects::describe(&flags.compose).await.map_err(anyhow::Error::msg) }) {
            Ok(described) => containers = described,
            Err(error) => return fail(&[error.to_string()]),
        }
    }
    let checked = Edit::of(&flags.files, &containers, &defaults).valid().and_then(|manifest| {
        flags.check_not_empty(&manifest)?;
        manifest.notes.iter().for_each(|note| report!("{}", printable(note)));
        manifest.mistakes.iter().for_each(|mistake| report!("{}", printable(&mistake.text)));
        if manifest.mistakes.iter().any(|mistake| mistake.is_error) {
            return Err(Vec::new());
        }
        for (name, service) in manifest.servers() {
            warn_of_redirect(name, service, &manifest, &defaults);
            warn_of_unlisted_proxy(name, service, &flags.instance);
        }
        let named = Ledger::load(flags.state().as_deref()).with(&manifest, &BTreeSet::new());
        let named = named.and_then(|named| traffic::check_copies(&manifest, named, &defaults));
        Ok((named.map_err(|blame| blame.errors)?, manifest.left_alone))
    });
    let ((ledger, traffic), left_alone) = match checked {
        Ok(checked) => checked,
        Err(errors) => return fail(&errors),
    };
    let mut text = String::new();
    for (service, shares) in &traffic {
        for share in shares {
            let Some(template) = ledger.template(service, &share.revision) else { continue };
            warn_of_short_wait(service, template, &defaults);
            let tag = share.tag.as_ref().map(|tag| format!(", tag {tag}")).unwrap_or_default();
            let role = if template.worker { "worker".to_owned() } else { format!("{}% to", share.percent) };
            text += &format!("{service}: {role} {}{tag}: {}\n", share.revision, printable(&template.summary()));
        }
    }
    for (service, left) in &left_alone {
        text += &printable(&format!("{service}: left alone: {}", left.summary));
        text.push('\n');
    }
    // A closed pipe does not make the files invalid.
    let _ = std::io::stdout().write_all(text.as_bytes());
    ExitCode::SUCCESS
}

fn warn_of_short_wait(service: &str, template: &template::Template, defaults: &Defaults) {
    let spec = revision::resolve(service, "", template, false, defaults).spec;
    let start_timeout = spec.bounds.progress_deadline;
    if let Some(wait_limit) = spec.wait_limit.filter(|limit| *limit < start_timeout && !template.worker) {
        let [start, wait] = [start_timeout, wait_limit].map(model::duration::text);
        report!(
            "{service}: start-timeout ({start}) exceeds wait-limit ({wait}), so the requests of a slow start fail; raise wait-limit"
        );
    }
}

/// Names a redirect to HTTPS that the service's guards have not asked for.
fn warn_of_redirect(name: &str, service: &service::Service, manifest: &Manifest, defaults: &Defaults) {
    let serves_plain_http = !manifest.listeners.contains_key(&defaults.listen.port())
        || manifest.listeners.values().any(|listener| listener.certificates.is_none());
    if serves_plain_http
        && service.guards.as_ref().is_none_or(|guards| guards.https_redirect.is_none())
        && let Some(host) = service.hosts.iter().find(|host| manifest.has_certificate(host))
    {
        let advice = format!("to serve both, set `https-redirect: false` in {}", service.form.name("guards"));
        report!("{name}: {host} has a certificate, so plain HTTP is redirected to HTTPS; {advice}");
    }
}

/// Other machines reach a service that is published on loopback only through a local proxy.
fn warn_of_unlisted_proxy(name: &str, service: &service::Service, flags: &InstanceFlags) {
    let has_list = service.guards.as_ref().is_some_and(|guards| guards.allow.is_some() || guards.deny.is_some());
    let by_host = (!service.hosts.is_empty()).then(|| flags.listen.ip());
    let published = Vec::from_iter(by_host.into_iter().chain(service.port.as_ref().map(|_| service.port_ip)));
    let is_on_loopback = !published.is_empty() && published.iter().all(IpAddr::is_loopback);
    if has_list && is_on_loopback && flags.trusted_proxies.is_none() {
        let advice = "list a proxy in --trusted-proxies, and make it set X-Forwarded-For";
        report!("{name}: allow and deny refuse an unlisted local proxy, and other local users; {advice}");
    }
}
