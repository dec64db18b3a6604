//! `zeroscale check`: of the files of `up`, or against a cluster.

use crate::up::{self, UpFlags};
use std::process::ExitCode;

pub(crate) const NOTES: &str = "\
Files with Ingresses and no Knative Service are judged as the ingress would serve them. For those, - is standard input:

  kubectl get ingress -A -o yaml | zeroscale check -

With --kube, it says what the cluster's controller would do with the ScaledServices of the files, or without files with \
each workload of a namespace. It changes nothing.

Exit codes: 0 if the files are valid, 1 if not or if an Ingress or a ScaledService is refused, 64 for invalid usage.";

#[derive(Debug, clap::Args)]
#[command(mut_arg("files", |files| files.required_unless_present("kube")))]
pub(crate) struct CheckFlags {
    #[command(flatten)]
    up: UpFlags,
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

pub(crate) fn main(flags: &CheckFlags) -> ExitCode {
    if !flags.kube {
        return up::check(&flags.up);
    }
    crate::run::on_runtime(in_cluster(flags)).unwrap_or_else(|error| {
        report!("{}", input::printable(&format!("{error:#}")));
        ExitCode::FAILURE
    })
}

#[cfg(feature = "kube")]
async fn in_cluster(flags: &CheckFlags) -> anyhow::Result<ExitCode> {
    use anyhow::Context;
    use kube_state::dry_run::{self, Question};
    use std::io::Write;

    let mut objects = None::<Vec<_>>;
    for file in &flags.up.files {
        objects.get_or_insert_default().extend(crate::inject::read(file).with_context(|| file.display().to_string())?);
    }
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
