//! `zeroscale inject`: what the webhook does, without a cluster.

use anyhow::Context;
use clap::Args;
use input::dialect::Expansion;
use kube_api::inject::{Injector, manifests};
use std::io::{Read, Write};
use std::path::{Path, PathBuf};

pub(crate) const FILE_MIB_MAX: u64 = 16;

#[derive(Debug, Args)]
pub(crate) struct InjectFlags {
    /// YAML or JSON with ScaledServices, their workloads and their Services; - is standard input
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    /// The sidecar's image
    #[arg(long, default_value_t = Injector::default().image)]
    image: String,
    /// Namespace that Zeroscale is installed in
    #[arg(long, value_name = "NAMESPACE", default_value_t = Injector::default().namespace)]
    system_namespace: String,
    /// The cluster's DNS domain
    #[arg(long, value_name = "DOMAIN", default_value_t = Injector::default().cluster_domain)]
    cluster_domain: String,
    /// Address ranges of the cluster's pods and nodes
    #[arg(long, value_name = "CIDRS", value_delimiter = ',', value_parser = range)]
    #[arg(default_values_t = Injector::default().trusted_ranges)]
    trusted_ranges: Vec<String>,
    /// Let only the kubelet report readiness
    #[arg(long)]
    no_announce: bool,
}

fn range(text: &str) -> Result<String, String> {
    text.parse::<http_proxy::message::trust::Ranges>().map(|_| text.trim().to_owned())
}

pub(crate) fn inject(flags: InjectFlags) -> anyhow::Result<()> {
    let InjectFlags { files, image, system_namespace: namespace, cluster_domain, trusted_ranges, no_announce } = flags;
    let injector =
        Injector { image, namespace, cluster_domain, trusted_ranges, announce: !no_announce, ..Injector::default() };
    let yaml = manifests::inject(read_all(&files)?, &injector).map_err(anyhow::Error::msg)?;
    Ok(std::io::stdout().write_all(yaml.as_bytes())?)
}

/// Reads the objects of all files.
pub(crate) fn read_all(files: &[PathBuf]) -> anyhow::Result<Vec<serde_json::Value>> {
    let mut objects = Vec::new();
    let mut expansion = Expansion::default();
    for file in files {
        objects.extend(read(file, &mut expansion).with_context(|| file.display().to_string())?);
    }
    Ok(objects)
}

pub(crate) fn read(file: &Path, expansion: &mut Expansion) -> anyhow::Result<Vec<serde_json::Value>> {
    let bytes = read_bytes(file)?;
    manifests::parse_next(&bytes, expansion).map_err(|error| {
        let is_template = bytes.windows(2).any(|pair| pair == b"{{" || pair == b"{%");
        anyhow::Error::msg(if is_template {
            format!("it seems to be a template; render it first, as with helm template ({error})")
        } else {
            error
        })
    })
}

fn read_bytes(file: &Path) -> anyhow::Result<Vec<u8>> {
    let source: Box<dyn Read> =
        if file == "-" { Box::new(std::io::stdin()) } else { Box::new(std::fs::File::open(file)?) };
    input::read_bytes(source, FILE_MIB_MAX).map_err(anyhow::Error::msg)
}
