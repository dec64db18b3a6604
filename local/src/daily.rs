//! `zeroscale wake`, `sleep`, `restart` and `logs`: clients of the local instances' admin sockets.

use crate::admin::folder;
use crate::client::{self, Port, Reply};
use crate::cluster;
use crate::instance::actions::{AWAKE_FOR, Action};
use crate::instance::logs::{Entry, Page};
use anyhow::{anyhow, bail, ensure};
use http::{Method, StatusCode};
use input::printable;
use std::io::{self, Write};
use std::time::Duration;

pub(crate) const TIMEOUT: Duration = Duration::from_secs(5);
/// How often `logs --follow` asks for new lines.
const FOLLOW_EVERY: Duration = Duration::from_millis(100);
/// How often an action that has not ended is asked what it waits for.
const ASK_EVERY: Duration = Duration::from_secs(1);

#[derive(Debug, clap::Args)]
pub(crate) struct ActionFlags {
    /// Service or revision name
    #[arg(value_name = "NAME", value_parser = name)]
    name: String,
    /// Use this admin socket [default: the local instance that has the service]
    #[arg(long, value_name = "PATH")]
    admin: Option<String>,
}

#[derive(Debug, clap::Args)]
pub(crate) struct WakeFlags {
    /// Service or revision name
    #[arg(value_name = "NAME", value_parser = name_or_path)]
    name: String,
    /// Use this admin socket [default: the local instance that has the service]
    #[arg(long, value_name = "PATH", conflicts_with = "kube")]
    admin: Option<String>,
    /// Wake a ScaledService in the cluster of the current kubeconfig context
    #[arg(long)]
    kube: bool,
    /// Its namespace [default: that of the context]
    #[arg(short, long, requires = "kube")]
    namespace: Option<String>,
    /// Keep it and its dependencies awake for this long; 0s ends that [default: 15m for a worker and with --kube, else the idle time]
    #[arg(long = "for", value_name = "DURATION", value_parser = crate::cli::duration)]
    duration: Option<Duration>,
}

#[derive(Debug, clap::Args)]
pub(crate) struct SleepFlags {
    #[command(flatten)]
    service: ActionFlags,
    /// Close its connections and abort its requests, held ones too, instead of waiting for them
    #[arg(short, long)]
    force: bool,
    /// Keep it stopped and hold its requests for this long, or until `wake`; 0s ends that
    #[arg(long = "for", value_name = "DURATION", value_parser = crate::cli::duration)]
    duration: Option<Duration>,
}

#[derive(Debug, clap::Args)]
pub(crate) struct LogsFlags {
    /// Show only this service
    #[arg(value_name = "NAME", value_parser = name)]
    name: Option<String>,
    /// Keep printing new lines until the instance exits
    #[arg(short, long)]
    follow: bool,
    /// Start with this many of each instance's most recent lines
    #[arg(short = 'n', long, value_name = "N", default_value_t = 1000)]
    tail: u64,
    /// Use this admin socket [default: all local instances]
    #[arg(long, value_name = "PATH")]
    admin: Option<String>,
}

/// Accepts a name as `status` shows it, or a service's host name.
pub(crate) fn name(text: &str) -> Result<String, String> {
    let name = text.trim_start_matches("default/").trim_end_matches(".localhost").to_ascii_lowercase();
    let valid = !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-');
    if valid { Ok(name) } else { Err("a name consists of letters, digits and `-`".into()) }
}

/// Also accepts a ScaledService's name, which may have dots, with or without `NAMESPACE/`.
fn name_or_path(text: &str) -> Result<String, String> {
    for part in text.splitn(2, '/').flat_map(|part| part.split('.')) {
        name(part)?;
    }
    Ok(text.to_owned())
}

/// The admin socket that the user has named, or all local ones.
pub(crate) fn ports(admin: Option<&str>) -> anyhow::Result<Vec<Port>> {
    Ok(match admin {
        Some(admin) => vec![Port::parse(admin)],
        None => folder::sockets()?.into_iter().map(Port::Socket).collect(),
    })
}

/// `ports` are those of the instances that have the service.
pub(crate) fn only_one(ports: Vec<Port>, name: &str) -> anyhow::Result<Port> {
    let list = Vec::from_iter(ports.iter().map(Port::to_string)).join(", ");
    let [port] =
        ports.try_into().map_err(|_| anyhow!("several instances have {name}; choose one with --admin: {list}"))?;
    Ok(port)
}

/// A response's text, for a terminal.
pub(crate) fn lines(body: &[u8]) -> String {
    Vec::from_iter(String::from_utf8_lossy(body).trim_end().lines().map(printable)).join("\n")
}

/// The instances that respond to `path` with 200, and their bodies. There is at least one.
async fn find(admin: Option<&str>, path: &str, name: Option<&str>) -> anyhow::Result<Vec<(Port, bytes::Bytes)>> {
    let ports = ports(admin)?;
    let mut found = Vec::new();
    let mut running = false;
    for (reply, port) in client::get_all(ports.clone(), path, TIMEOUT).await.into_iter().zip(ports) {
        running |= !matches!(reply, Reply::Gone);
        match reply {
            Reply::Response(StatusCode::OK, body) => found.push((port, body)),
            Reply::Error(error) => report!("{error}"),
            Reply::Response(..) | Reply::Gone => {}
        }
    }
    match name {
        _ if !found.is_empty() => Ok(found),
        Some(name) if running => bail!("no service is named {name}; `zeroscale status` lists them"),
        _ => bail!("no instance of `zeroscale up` or `zeroscale run` is running"),
    }
}

impl WakeFlags {
    /// Only a cluster has names with a dot or a namespace.
    pub(crate) fn usage_error(&self) -> Option<String> {
        if self.kube { None } else { name(&self.name).err() }
    }
}

pub(crate) async fn wake(flags: &WakeFlags) -> anyhow::Result<()> {
    if !flags.kube {
        let name = name(&flags.name).map_err(|error| anyhow!(error))?;
        let query = flags.duration.map(|time| format!("?for_ms={}", time.as_millis())).unwrap_or_default();
        return act(Action::Wake, &ActionFlags { name, admin: flags.admin.clone() }, &query).await;
    }
    let (namespace, name) = match flags.name.split_once('/') {
        Some((namespace, name)) => (Some(namespace), name),
        None => (flags.namespace.as_deref(), flags.name.as_str()),
    };
    let duration = flags.duration.unwrap_or(AWAKE_FOR);
    let woken = cluster::wake(namespace, name, duration).await;
    let until = woken.map_err(|cause| anyhow!("cannot wake {name}: {}", printable(&cause)))?;
    let outcome = if duration.is_zero() { "may sleep again".to_owned() } else { format!("is awake until {until}") };
    let _ = writeln!(io::stdout(), "{name} {outcome}");
    Ok(())
}

pub(crate) async fn sleep(SleepFlags { service, force, duration }: &SleepFlags) -> anyhow::Result<()> {
    let time = duration.map(|time| format!("for_ms={}", time.as_millis()));
    let options = Vec::from_iter(force.then(|| "force".to_owned()).into_iter().chain(time));
    let query = if options.is_empty() { String::new() } else { format!("?{}", options.join("&")) };
    act(if *force { Action::ForceSleep } else { Action::Sleep }, service, &query).await
}

pub(crate) async fn restart(flags: &ActionFlags) -> anyhow::Result<()> {
    act(Action::Restart, flags, "").await
}

async fn act(action: Action, ActionFlags { name, admin }: &ActionFlags, query: &str) -> anyhow::Result<()> {
    let found = find(admin.as_deref(), &format!("/services/{name}"), Some(name)).await?;
    let port = &only_one(found.into_iter().map(|(port, _)| port).collect(), name)?;
    let path = format!("/services/{name}/{}{query}", action.name());
    let response = tokio::select! {
        response = client::request(port, Method::POST, &path) => response?,
        never = tell_what_it_waits_for(action, port, name), if action != Action::ForceSleep => never,
    };
    let (status, body) = response.ok_or_else(|| anyhow!("the instance has exited"))?;
    let text = lines(&body);
    ensure!(status == StatusCode::OK, "cannot {} {name}: {text}", action.name());
    // The action is done, whether or not anybody reads this.
    let _ = writeln!(io::stdout(), "{text}");
    Ok(())
}

/// Reports once what keeps a command from ending.
pub(crate) async fn tell_what_it_waits_for(action: Action, port: &Port, name: &str) -> ! {
    let path = format!("/services/{name}/drain");
    let text = loop {
        tokio::time::sleep(ASK_EVERY).await;
        if let Reply::Response(StatusCode::OK, body) = client::get(port, &path, TIMEOUT).await {
            break lines(&body);
        }
    };
    let advice = if action == Action::Sleep { "; --force does not wait" } else { "" };
    report!("{text}{advice}");
    std::future::pending().await
}

pub(crate) async fn logs(flags: &LogsFlags) -> anyhow::Result<()> {
    let path = flags.name.as_ref().map_or("/logs".to_owned(), |name| format!("/logs/{name}"));
    let first = format!("{path}?tail={}", flags.tail);
    let mut pages = Vec::new();
    for (port, body) in find(flags.admin.as_deref(), &first, flags.name.as_deref()).await? {
        pages.push((port, Page { incomplete: false, ..serde_json::from_slice(&body)? }));
    }
    while !pages.is_empty() {
        match print(&pages) {
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => break,
            printed => printed?,
        }
        if !flags.follow {
            break;
        }
        tokio::time::sleep(FOLLOW_EVERY).await;
        for (port, Page { last, .. }) in std::mem::take(&mut pages) {
            match client::get(&port, &format!("{path}?after={last}"), TIMEOUT).await {
                Reply::Response(StatusCode::OK, body) => pages.push((port, serde_json::from_slice(&body)?)),
                Reply::Response(..) | Reply::Gone => {}
                // An instance that is exiting is gone next time.
                Reply::Error(_) => pages.push((port, Page { lines: Vec::new(), last, incomplete: false })),
            }
        }
    }
    Ok(())
}

fn print(pages: &[(Port, Page)]) -> io::Result<()> {
    if pages.iter().any(|(_, page)| page.incomplete) {
        report!("some lines were dropped before they could be shown");
    }
    let mut lines: Vec<&Entry> = pages.iter().flat_map(|(_, page)| &page.lines).collect();
    lines.sort_by_key(|line| line.unix_millis);
    let mut out = io::BufWriter::new(io::stdout().lock());
    let zone = jiff::tz::TimeZone::system();
    for line in lines {
        let time =
            jiff::Timestamp::from_millisecond(line.unix_millis).unwrap_or_default().to_zoned_datetime(zone.clone());
        writeln!(out, "{} {} | {}", time.strftime("%b %d %H:%M:%S"), printable(&line.pod), printable(&line.text))?;
    }
    out.flush()
}
