//! `zeroscale ui`: serves the dashboard until a signal arrives.
//!
//! [`sources`] finds the admin endpoints, and [`poll`] passes each one's status to the dashboard.

pub(crate) mod poll;
mod sources;

use crate::client::Port;
use crate::cluster::KubeFlags;
use crate::{instance, run};
use anyhow::Context;
use dashboard::Dashboard;
use runtime::net::listen;
use runtime::signals::{Ending, Signals};
use runtime::telemetry::log_writer;
pub(crate) use sources::Sources;
use std::io::Write;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, ExitCode, Stdio};
use tempfile::NamedTempFile;

/// A free port on loopback.
pub(crate) const ANY_PORT: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 0);

#[derive(Debug, clap::Args)]
pub(crate) struct UiFlags {
    #[command(flatten)]
    cluster: KubeFlags,
    /// Open the page in a browser
    #[arg(long)]
    open: bool,
    /// Loopback address to listen on: PORT or IP:PORT [default: a free port]
    #[arg(long, value_name = "ADDR", value_parser = loopback)]
    listen: Option<SocketAddr>,
    /// Show this admin socket, autoscaler admin port or activator metrics port (HOST:PORT); repeatable
    /// [default: all local instances]
    #[arg(long, value_name = "ADDR", conflicts_with = "kube")]
    admin: Vec<String>,
}

fn loopback(text: &str) -> Result<SocketAddr, String> {
    let address = listen::parse_address(text, ANY_PORT.ip())?;
    let remote = || format!("{} is not a loopback address; to view it from elsewhere, use `ssh -L`", address.ip());
    Some(address).filter(|address| address.ip().is_loopback()).ok_or_else(remote)
}

pub(crate) fn main(flags: &UiFlags) -> ExitCode {
    let sources = match flags.admin.as_slice() {
        _ if flags.cluster.kube => Sources::Cluster(flags.cluster.clone()),
        [] => Sources::Local,
        given => Sources::Given(given.iter().map(|text| Port::parse(text)).collect()),
    };
    let ending = run::on_runtime(async {
        let mut signals = Signals::new()?;
        tokio::select! {
            Err(error) = serve(flags.listen.unwrap_or(ANY_PORT), sources, flags.open) => Err(error),
            ending = signals.next() => Ok(ending),
        }
    });
    match ending {
        Ok(Ending::Terminated) => ExitCode::SUCCESS,
        Ok(Ending::Interrupted) => ExitCode::from(instance::EXIT_INTERRUPTED),
        Err(error) => {
            report!("{error:#}");
            ExitCode::FAILURE
        }
    }
}

/// Prints the dashboard's address and serves it.
///
/// # Errors
/// When the address is taken, or the sources cannot be looked up at the start.
pub(crate) async fn serve(address: SocketAddr, sources: Sources, open: bool) -> anyhow::Result<!> {
    let listener = listen::listen(address).with_context(|| format!("cannot listen on {address} (--listen)"))?;
    let found = sources.find().await?;
    let dashboard = Dashboard::new(sources.namespace())?;
    let url = dashboard.url(listener.local_addr()?);
    log_writer::stdout().push(format!("zeroscale: dashboard at {url}\n").as_bytes());
    let page = open.then(|| redirecting_page(&url)).transpose().context("--open: cannot write a private file")?;
    if let Some(path) = page.as_ref().map(|page| page.path().to_owned()) {
        // Without a thread, the user still has the address.
        let _ = std::thread::Builder::new().spawn(move || open_browser(&path));
    }
    tokio::select! {
        never = sources.follow(found, &dashboard) => Ok(never),
        () = dashboard.serve(listener) => anyhow::bail!("the dashboard stopped unexpectedly"),
    }
}

/// A file of mode 600 that leads a browser to `url`. Every user of the machine can read a program's arguments, so the
/// token must not be among them.
fn redirecting_page(url: &str) -> std::io::Result<NamedTempFile> {
    let mut page = NamedTempFile::with_suffix("-zeroscale.html")?;
    writeln!(
        page,
        r#"<!doctype html><meta http-equiv="refresh" content="0; url={url}"><a href="{url}">Zeroscale</a>"#
    )?;
    Ok(page)
}

/// Blocks for as long as the opener runs, which may be the life of the browser.
fn open_browser(page: &Path) {
    let mut command = Command::new("xdg-open");
    // In its own process group, a browser survives our Ctrl-C.
    command.arg(page).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).process_group(0);
    match command.status() {
        Ok(status) if status.success() => {}
        Ok(status) => report!("--open: xdg-open failed ({status}); open the address yourself"),
        Err(error) => report!("--open: cannot run xdg-open: {error}; open the address yourself"),
    }
}
