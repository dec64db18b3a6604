//! `zeroscale status`: queries every running instance over its admin socket.
//!
//! Exits with 1 if no instance is running, the name is unknown or an instance does not respond.
//! `--json` prints an array in every case.

mod cluster;
mod layout;
mod table;
mod units;

use crate::admin::folder;
use crate::cli::StatusFlags;
use crate::client::{self, Port, Reply};
use crate::run;
use autoscaler::diagnostics::status::RevisionStatus;
use http::StatusCode;
use status::Instance;
use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(2);

pub(crate) fn main(flags: &StatusFlags) -> ExitCode {
    if flags.cluster.kube {
        return of_autoscalers(flags, flags.cluster.ports(), "zeroscale status --kube NAME");
    }
    let sockets = match flags.admin.as_deref().map(Port::parse) {
        None => folder::sockets(),
        Some(Port::Socket(socket)) => Ok(vec![socket]),
        Some(port) => {
            let details = format!("zeroscale status --admin {port} NAME");
            return of_autoscalers(flags, async { Ok(vec![port]) }, &details);
        }
    };
    let asked = sockets.and_then(|sockets| {
        let ports = sockets.into_iter().map(Port::Socket).collect();
        run::on_runtime(async { Ok(client::get_all(ports, "/status", TIMEOUT).await) })
    });
    let (running, mut errors) = match asked {
        Ok(replies) => partition(replies),
        Err(error) => (Vec::new(), vec![format!("{error:#}")]),
    };
    let anything = !running.is_empty();
    if let Some(name) = &flags.name {
        let mistakes = running.iter().filter_map(|instance| instance.unserved.get(name));
        errors.extend(mistakes.map(|mistake| format!("{name} is not served: {mistake}")));
    }
    let shown = match &flags.name {
        Some(name) => named(running, name),
        None => running,
    };
    if shown.is_empty() && errors.is_empty() {
        errors.push(match &flags.name {
            Some(name) if anything => format!("no running instance has a service or revision `{name}`"),
            _ => "no instance is running".to_owned(),
        });
    }
    print(flags.json, &shown, if flags.shows_details() { layout::text } else { table::instances });
    errors.iter().for_each(|error| report!("{error}"));
    if errors.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// `details` is the command that shows more than the table.
fn of_autoscalers(
    flags: &StatusFlags,
    ports: impl Future<Output = anyhow::Result<Vec<Port>>>,
    details: &str,
) -> ExitCode {
    let status =
        run::on_runtime(async { cluster::Cluster::ask(&flags.cluster, ports.await?, flags.name.as_slice()).await });
    let status = status.inspect_err(|error| report!("{error:#}")).ok();
    if flags.shows_details() {
        print(flags.json, status.as_slice(), layout::clusters);
    } else {
        print(flags.json, status.as_slice(), |all| table::clusters(all, details));
    }
    if status.is_some() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// The instances that respond, each with its socket.
pub(crate) async fn running(sockets: Vec<PathBuf>) -> Vec<(PathBuf, Instance)> {
    let ports = sockets.iter().cloned().map(Port::Socket).collect();
    let replies = client::get_all(ports, "/status", TIMEOUT).await;
    let reachable = sockets.into_iter().zip(replies).filter_map(|(socket, reply)| match reply {
        Reply::Response(StatusCode::OK, body) => Some((socket, serde_json::from_slice(&body).ok()?)),
        Reply::Response(..) | Reply::Gone | Reply::Error(_) => None,
    });
    reachable.collect()
}

/// Whether an instance has a service or revision of that name.
pub(crate) fn has(instance: &Instance, name: &str) -> bool {
    !named(vec![instance.clone()], name).is_empty()
}

/// Splits replies into instances and errors, ignoring stale sockets.
fn partition(replies: Vec<Reply>) -> (Vec<Instance>, Vec<String>) {
    let mut running = Vec::new();
    let mut errors = Vec::new();
    for reply in replies {
        match reply {
            Reply::Response(StatusCode::OK, body) => match serde_json::from_slice(&body) {
                Ok(instance) => running.push(instance),
                Err(error) => errors.push(format!("invalid response from the admin socket: {error}")),
            },
            Reply::Response(code, _) => errors.push(format!("the admin socket returned {code}")),
            Reply::Gone => {}
            Reply::Error(error) => errors.push(error),
        }
    }
    (running, errors)
}

/// Keeps the revisions that match `name`: a service or a revision, with or without `namespace/`.
fn named(running: Vec<Instance>, name: &str) -> Vec<Instance> {
    let keep = |instance: Instance| {
        let mut instance = instance;
        instance.revisions.retain(|revision| is_named(&revision.status, name));
        instance.overview.left_alone.clear();
        instance.unserved.clear();
        let shown = &instance.revisions;
        instance.overview.services.retain(|name, _| shown.iter().any(|revision| revision.status.service == *name));
        instance
    };
    running.into_iter().map(keep).filter(|instance| !instance.revisions.is_empty()).collect()
}

pub(crate) fn is_named(status: &RevisionStatus, name: &str) -> bool {
    let (namespace, revision) = status.revision.split_once('/').unwrap_or(("", &status.revision));
    let name = name.strip_prefix(namespace).and_then(|rest| rest.strip_prefix('/')).unwrap_or(name);
    status.service == name || revision == name
}

fn print<T: serde::Serialize>(json: bool, shown: &[T], layout: impl Fn(&[T]) -> String) {
    let text = match json {
        true => serde_json::to_string_pretty(shown).map(|text| text + "\n").unwrap_or_default(),
        false => layout(shown),
    };
    // Ignore a closed pipe, as in `status | head`.
    let _ = std::io::stdout().write_all(text.as_bytes());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_a_service_or_a_revision() {
        let running = || vec![layout::sample(), layout::sample()];
        for name in ["shop", "default/shop", "default/shop-00001", "shop-00001"] {
            assert_eq!(named(running(), name).len(), 2, "{name}");
        }
        for name in ["", "shop-", "default", "00001"] {
            assert!(named(running(), name).is_empty(), "{name}");
        }
    }

    #[test]
    fn instances_that_are_gone_are_no_fault() {
        let good = serde_json::to_vec(&layout::sample()).unwrap().into();
        let replies = [Reply::Gone, Reply::Response(StatusCode::OK, good), Reply::Error("hangs".to_owned())];
        let (running, errors) = partition(replies.into());
        assert_eq!((running.len(), errors), (1, vec!["hangs".to_owned()]));
    }
}
