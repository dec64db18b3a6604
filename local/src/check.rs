//! `zeroscale check`: of the files of `up`, of snapshot files, or of Kubernetes objects.

use crate::up::{self, UpFlags};
use std::io::Write;
use std::path::Path;
use std::process::ExitCode;

pub(crate) const NOTES: &str = "\
Files for `up` are judged with the same flags, and a snapshot file as the activator reads it. Among Kubernetes objects \
without a Knative Service, it judges Ingresses, Gateways, their routes and ScaledServices, and names the others.

A FILE may be a folder. For Kubernetes objects, - is standard input:

  kubectl get ingress -A -o yaml | zeroscale check -

With --kube, it says what the cluster's controller would do with the ScaledServices of the files, or without files with \
each workload of a namespace. It changes nothing.

Exit codes: 0 if the files are valid, 1 if not or if an object is refused, 64 for invalid usage.";

#[derive(Debug, clap::Args)]
#[command(mut_arg("files", |files| files.required_unless_present("kube")))]
pub(crate) struct CheckFlags {
    #[command(flatten)]
    up: UpFlags,
    /// The chart value ingress.httpsRedirect, by which Ingresses are judged
    #[arg(long, env = "ZEROSCALE_INGRESS_HTTPS_REDIRECT", value_parser = clap::builder::BoolishValueParser::new())]
    #[arg(value_name = "BOOL", action = clap::ArgAction::Set, num_args = 0..=1, require_equals = true)]
    #[arg(default_value_t = true, default_missing_value = "true")]
    https_redirect: bool,
    /// Check ScaledServices against the cluster of the current kubeconfig context
    #[arg(long, conflicts_with = "projects")]
    kube: bool,
    /// With --kube: the namespace of the workloads, and of objects that name none [default: the context's]
    #[arg(short, long, requires = "kube")]
    namespace: Option<String>,
    /// With --kube: Zeroscale's namespace [default: zeroscale-system]
    #[arg(long, value_name = "NAMESPACE", requires = "kube")]
    system_namespace: Option<String>,
}

pub(crate) fn main(flags: CheckFlags) -> ExitCode {
    if !flags.kube {
        return offline(flags);
    }
    crate::run::on_runtime(in_cluster(&flags)).unwrap_or_else(|error| {
        report!("{}", input::printable(&format!("{error:#}")));
        ExitCode::FAILURE
    })
}

fn offline(mut flags: CheckFlags) -> ExitCode {
    let mut are_snapshots_valid = true;
    for file in flags.up.files.extract_if(.., |file| is_snapshot_file(file)) {
        are_snapshots_valid &= check_snapshot_file(&file);
    }
    let code = check_others(&flags);
    if are_snapshots_valid { code } else { ExitCode::FAILURE }
}

fn check_others(flags: &CheckFlags) -> ExitCode {
    if !flags.up.has_projects() {
        if flags.up.files.is_empty() {
            return ExitCode::SUCCESS;
        }
        #[cfg(feature = "kube")]
        if let Some(code) = crate::check_objects::check(&flags.up.files, flags.https_redirect) {
            return code;
        }
    }
    up::check(&flags.up)
}

/// Judges by the keys that only a snapshot file has, so that an invalid one is recognized too.
fn is_snapshot_file(file: &Path) -> bool {
    // Opening a FIFO would block.
    if !file.is_file() {
        return false;
    }
    let Ok(text) = input::read_text(file, snapshot_file::check::MIB_MAX) else {
        return false;
    };
    if !text.contains("revisions") && !text.contains("routes") {
        return false;
    }
    match input::dialect::Dialect::Standard.typed::<serde_json::Value>(&text) {
        Ok(root) if root.get("apps").or(root.get("kind")).is_some() => false,
        Ok(root) => root.get("revisions").or(root["ingress"].get("routes")).is_some(),
        Err(_) => text.lines().any(|line| line.starts_with("revisions:")),
    }
}

/// Prints the verdict, and returns whether the file is valid.
fn check_snapshot_file(file: &Path) -> bool {
    let found = snapshot_file::check::check(file);
    for problem in found.errors.iter().chain(&found.warnings) {
        report!("{}: {}", file.display(), input::printable(problem));
    }
    if found.errors.is_empty() {
        let verdict = "a valid snapshot file; the certificates and htpasswd files that it may name were not checked";
        let _ = writeln!(std::io::stdout(), "{}: {verdict}", file.display());
    }
    found.errors.is_empty()
}

#[cfg(feature = "kube")]
async fn in_cluster(flags: &CheckFlags) -> anyhow::Result<ExitCode> {
    use kube_checks::dry_run::{self, Question};

    let files = &flags.up.files;
    let objects = if files.is_empty() { None } else { Some(crate::inject::read_all(files)?) };
    let namespace = flags.namespace.as_deref();
    let question = Question { objects, namespace, system_namespace: flags.system_namespace.as_deref() };
    let report = dry_run::check(question).await.map_err(anyhow::Error::msg)?;
    // A closed pipe does not change the verdict.
    let _ = std::io::stdout().write_all(report.text.as_bytes());
    Ok(if report.is_any_refused { ExitCode::FAILURE } else { ExitCode::SUCCESS })
}

#[cfg(not(feature = "kube"))]
async fn in_cluster(_: &CheckFlags) -> anyhow::Result<ExitCode> {
    anyhow::bail!(crate::cluster::NO_KUBE)
}
