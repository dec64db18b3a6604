//! Finds the addresses that two services claim. The one that has the address keeps it. Between two that are new to
//! it, either may be the wrong one, and would get the other's requests.

use super::manifest::{Manifest, local_host, subject_of};
use super::service::{Service, Source};
use super::yaml::{Blame, Errors};
use routes::Host;
use std::collections::BTreeMap;

/// Of all `ZEROSCALE_URL_NAME` variables, which the reaper takes in one message with a pod's command.
const URL_BYTES_MAX: usize = 120 << 10;
/// What one of them takes beside the name.
const URL_BYTES: usize = 52;

/// `earlier` is the manifest in force.
pub(super) fn find(manifest: &Manifest, earlier: &Manifest) -> Option<Blame> {
    let errors = Errors::default();
    let blame = |claimants: [&String; 2], had_it: &dyn Fn(&str, &Service) -> bool, problem: String| {
        let is_new = |name: &&String| earlier.services.get(*name).is_none_or(|old| !had_it(name, old));
        let has_new = claimants.iter().any(is_new);
        for name in claimants.iter().filter(|name| is_new(name) || !has_new) {
            errors.add_about(name, &problem);
        }
    };
    let mut ports = BTreeMap::new();
    let mut owners = BTreeMap::new();
    for (name, service) in manifest.servers() {
        if let Some((port, place)) = &service.port {
            let had_it = |_: &str, old: &Service| old.port.as_ref().is_some_and(|(old, _)| old == port);
            let problem = format!("{place}: another service or listener has port {port}");
            let has_it = earlier.services.get(name).is_some_and(|old| had_it(name, old));
            match manifest.listeners.get(port).map(|listener| &listener.source) {
                Some(Source::File(file)) if has_it => errors.add_about(&subject_of(file), problem),
                Some(_) => errors.add_about(name, problem),
                None if let Some(other) = ports.insert(*port, name) => blame([name, other], &had_it, problem),
                None => {}
            }
        }
        for host in hosts(name, service) {
            let Some(other) = owners.insert(host.clone(), name).filter(|other| *other != name) else { continue };
            let text = match &host {
                Host::Exact(text) | Host::Subdomains(text) | Host::OneLabel(text) => text,
                _ => "*",
            };
            let problem = format!("{}: {other} has the host {text} too, as {name} does", service.place);
            blame([name, other], &|name, old| hosts(name, old).any(|old| old == host), problem);
        }
    }
    check_number(manifest, earlier, &errors);
    errors.blame()
}

fn hosts<'a>(name: &'a str, service: &'a Service) -> impl Iterator<Item = Host> {
    let tags = service.traffic.iter().filter_map(|target| target.tag.as_deref());
    let local = tags.map(Some).chain([None]).map(move |tag| local_host(name, tag));
    local.chain(service.hosts.iter().cloned())
}

fn check_number(manifest: &Manifest, earlier: &Manifest, errors: &Errors) {
    let mut servers = Vec::from_iter(manifest.servers());
    servers.sort_by_key(|(name, _)| !earlier.services.contains_key(*name));
    let mut url_bytes = 0;
    let mut problem = None;
    for (count, (name, service)) in servers.into_iter().enumerate() {
        url_bytes += name.len() + URL_BYTES;
        if url_bytes > URL_BYTES_MAX {
            let place = &service.place;
            let first =
                || format!("{place}: too many services; the URLs of more than {count} with such names exceed 120 KiB");
            errors.add_about(name, problem.get_or_insert_with(first));
        }
    }
}
