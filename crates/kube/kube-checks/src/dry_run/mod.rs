//! `zeroscale check --kube`: what the controller would do, from its own caches and checks.
//!
//! The caches are filled once through a client that can only read. The user's files are then put over them, as
//! if they had been applied.

mod adoption;
mod checklist;
mod defaults;
mod files;
mod installation;
pub mod offline;
mod reader;

use super::context::Context;
use files::Files;
use installation::Installation;
use kube::runtime::events::Reporter;
use kube_api::client::Clients;
use kube_api::names;
use kube_watch::cluster::Cluster;
use kube_watch::signals::{Sink, Sources};
use model::revision::RevisionId;
use policy::signal::{Reading, SignalSpec};
use reader::Reader;
use serde_json::Value;
use std::fmt::Write;
use std::sync::Arc;
use std::time::Duration;

/// How long listing the cluster's objects may take.
const LIST_TIMEOUT: Duration = Duration::from_secs(120);

/// What to check.
pub struct Question<'a> {
    /// The objects of the user's files. Without files, each workload of the namespace is checked.
    pub objects: Option<Vec<Value>>,
    /// By default, that of the kubeconfig's context.
    pub namespace: Option<&'a str>,
    pub system_namespace: Option<&'a str>,
}

pub struct Report {
    pub text: String,
    pub is_any_refused: bool,
}

/// The findings about one ScaledService, workload or cluster.
struct Section {
    heading: String,
    /// Each has a label, such as `warning`.
    lines: Vec<(&'static str, String)>,
}

const REFUSED: &str = "refused";
const WARNING: &str = "warning";
const ADVICE: &str = "advice";

/// Asks the cluster of the user's kubeconfig.
pub async fn check(question: Question<'_>) -> Result<Report, String> {
    let reader = Reader::connect(question.namespace).await?;
    let system_namespace = question.system_namespace.unwrap_or(names::DEFAULT_NAMESPACE);
    let installation = Installation::read(&reader, system_namespace).await?;
    let context = load(&reader, &installation).await?;
    let mut sections = match question.objects {
        Some(objects) => adoption::of_files(&context, &Files::new(objects, &reader.namespace)).await?,
        None => adoption::of_namespace(&context, &reader.namespace).await?,
    };
    let mut lines = checklist::check(&reader, &installation).await?;
    lines.extend(reader.denied().into_iter().map(|what| ("unchecked", format!("you may not read {what}"))));
    sections.push(Section { heading: "The cluster".to_owned(), lines });
    Ok(report(&sections))
}

async fn load(reader: &Reader, installation: &Installation) -> Result<Arc<Context>, String> {
    let client = reader.client.clone();
    let clients = Clients { watch_client: client.clone(), client, namespace: installation.namespace.clone() };
    let cluster = Arc::new(Cluster::new(clients));
    let signals = Arc::new(Sources::new(cluster.clone(), Arc::new(Unread)));
    let context =
        Arc::new(Context::new(cluster.clone(), installation.config(), signals, Reporter::from(names::AUTOSCALER)));
    let listed = async {
        tokio::join!(context.synced(), context.caches.budgets.synced());
    };
    tokio::select! {
        () = listed => return Ok(context),
        () = cluster.watch() => {}
        () = context.clone().watch() => {}
        () = tokio::time::sleep(LIST_TIMEOUT) => {}
    }
    Err(format!("the API server has not listed the cluster's objects within {LIST_TIMEOUT:?}"))
}

/// No trigger is read in a dry run.
struct Unread;

impl Sink for Unread {
    fn set_signals(&self, _: &RevisionId, _: Option<Arc<SignalSpec>>) {}

    fn observe(&self, _: &RevisionId, _: &Reading) {}
}

fn report(sections: &[Section]) -> Report {
    let mut text = String::new();
    for Section { heading, lines } in sections {
        let _ = writeln!(text, "{}{}", if text.is_empty() { "" } else { "\n" }, input::printable(heading));
        for (label, line) in lines {
            let _ = writeln!(text, "  {label:9}  {}", input::printable(line));
        }
    }
    let is_any_refused = sections.iter().flat_map(|section| &section.lines).any(|(label, _)| *label == REFUSED);
    Report { text, is_any_refused }
}
