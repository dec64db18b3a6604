//! A proxy in front of a gunicorn of its own, whose workers sleep, so that its capacity is fixed.

use super::{Peer, Running, local, ours_binary};
use crate::process::{self, Process, find};
use anyhow::{Context, bail};
use std::path::Path;
use std::process::Command;

const WORKERS: u32 = 4;
/// Requests per second.
pub(crate) const CAPACITY: f64 = WORKERS as f64 / REQUEST_SECONDS;
const REQUEST_SECONDS: f64 = 0.2;

/// Writes the app that all peers share. Call it before [`start`], because workers read the file while they start.
pub(crate) fn write_app(folder: &Path) -> std::io::Result<()> {
    let source = format!(
        "import time\ndef app(environ, start):\n    time.sleep({REQUEST_SECONDS})\n    \
         start('200 OK', [('Content-Length', '2')])\n    return [b'ok']\n"
    );
    std::fs::write(folder.join("sleeper.py"), source)
}

/// Starts `peer` at `port`, and its app at the next port.
pub(crate) fn start(peer: Peer, port: u16, folder: &Path) -> anyhow::Result<Running> {
    let address = local(port);
    let app = local(port + 1);
    [address, app].into_iter().try_for_each(process::is_free)?;
    let gunicorn = find("gunicorn").context("`gunicorn` is not installed")?;
    let arguments = |bind: &str| format!("--workers {WORKERS} --bind {bind} sleeper:app");
    let mut processes = Vec::new();
    let mut command = if peer == Peer::Local {
        let mut command = Command::new(ours_binary("zeroscale").context("it is missing")?);
        let flags = format!("--container-concurrency {WORKERS} --min-scale 1 --max-scale 1 --listen {address}");
        command
            .arg("run")
            .args(flags.split(' '))
            .arg("--")
            .arg(gunicorn)
            .args(arguments("127.0.0.1:{port}").split(' '));
        command
    } else {
        let mut command = Command::new(gunicorn);
        command.args(arguments(&app.to_string()).split(' ')).current_dir(folder);
        let mut process = Process::start(&format!("gunicorn-{port}"), &mut command, None, folder)?;
        process.listens(app)?;
        processes.push(process);
        proxy(peer, port, folder)?
    };
    let mut process = Process::start(&format!("{}-{port}", peer.word()), command.current_dir(folder), None, folder)?;
    process.listens(address)?;
    processes.push(process);
    Ok(Running { peer, address, processes })
}

/// The tuned settings know the app's capacity and the clients' timeout: each peer queues requests for a second at most.
fn proxy(peer: Peer, port: u16, folder: &Path) -> anyhow::Result<Command> {
    let address = local(port);
    let app = local(port + 1);
    let file = folder.join(format!("overload-{port}.conf"));
    let mut command = Command::new(find(peer.word()).context("it is missing")?);
    let text = match peer {
        Peer::Nginx | Peer::NginxTuned => {
            command.arg("-p").arg(folder).args(["-e", "stderr", "-c"]).arg(&file);
            // The open-source nginx has no queue behind `max_conns`, and loses more with that than with a rate.
            let rate = CAPACITY - 1.0;
            let limit =
                format!("limit_req_zone $server_port zone=all:1m rate={rate}r/s; limit_req zone=all burst={rate};");
            let limit = if peer == Peer::NginxTuned { &limit } else { "" };
            let paths =
                ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(|name| format!("{name}_temp_path {name};"));
            format!(
                "user root; daemon off; error_log stderr crit; pid nginx-{port}.pid; events {{ worker_connections 16384; }}
                http {{ access_log off; {} {limit} server {{ listen {address}; location / {{ proxy_pass http://{app}; }} }} }}",
                paths.join(" ")
            )
        }
        Peer::Haproxy | Peer::HaproxyTuned => {
            command.args(["-db", "-f"]).arg(&file);
            let (limit, queue) = match peer {
                Peer::HaproxyTuned => (format!("maxconn {WORKERS}"), "  timeout queue 1s\n  option abortonclose\n"),
                _ => (String::new(), ""),
            };
            format!(
                "global\n  maxconn 8000\n  no strict-limits\ndefaults\n  mode http\n  timeout connect 5s\n  \
                 timeout client 50s\n  timeout server 50s\n{queue}listen app\n  bind {address}\n  server app {app} {limit}\n"
            )
        }
        _ => bail!("it has no settings for an overload"),
    };
    std::fs::write(&file, text)?;
    Ok(command)
}
