//! Parts of the error messages about an app: its command, exit status and ports.

use crate::config::{App, Check, Form};
use crate::reaper::Exit;
use input::message::is_unprintable;
use std::collections::BTreeSet;
use std::ffi::OsString;
use std::net::SocketAddr;
use std::time::Duration;

/// The longest command line in a message, in bytes.
const COMMAND_LIMIT: usize = 120;

/// The hint for a command that has exited with 0 and left processes behind.
pub(super) const BACKGROUND: &str =
    "; it has gone into the background, where it was killed, so give it the option that keeps it in the foreground";

/// The program and its arguments, joined by spaces and truncated. They must be as the user wrote them, because a
/// variable that has been expanded may be a secret.
pub(super) fn command_line(command: &[OsString]) -> String {
    let Some((program, args)) = command.split_first() else { return String::new() };
    let mut line = program.to_string_lossy().into_owned();
    for arg in args {
        if line.len() > COMMAND_LIMIT {
            break;
        }
        line.push(' ');
        line.push_str(&arg.to_string_lossy());
    }
    if line.len() > COMMAND_LIMIT {
        line.truncate(line.floor_char_boundary(COMMAND_LIMIT));
        line.push('…');
    }
    line.replace(|character| character == '\t' || is_unprintable(character), " ")
}

/// How a process ended: "exited with code 1".
pub(super) fn exit(exit: Exit) -> String {
    match exit {
        Exit::Code(code) => format!("exited with code {code}"),
        Exit::Signal(signal) => match signal_name(signal) {
            Some(name) => format!("was killed by signal {signal} ({name})"),
            None => format!("was killed by signal {signal}"),
        },
        Exit::Lost => "was killed because its reaper process was lost".to_owned(),
    }
}

/// What to say of an app that had to be killed, this long `after` its stop signal.
pub(super) fn kill(app: &App, command: &str, after: Duration) -> String {
    let signal = if app.is_in_container() { "its stop signal".to_owned() } else { app.spec.stop_signal.to_string() };
    let [timeout, other_signal] = ["stop-timeout", "stop-signal"].map(|setting| app.form.name(setting));
    let limit = if app.may_stop_slowly { Duration::from_secs(after.as_secs()) } else { app.spec.stop_timeout };
    format!(
        "`{command}` was killed, because it still ran {limit:?} after {signal}; raise {timeout}, or set {other_signal}"
    )
}

fn signal_name(signal: i32) -> Option<&'static str> {
    Some(match signal {
        1 => "HUP",
        2 => "INT",
        3 => "QUIT",
        4 => "ILL",
        6 => "ABRT",
        7 => "BUS",
        8 => "FPE",
        9 => "KILL",
        11 => "SEGV",
        13 => "PIPE",
        15 => "TERM",
        24 => "XCPU",
        31 => "SYS",
        _ => return None,
    })
}

/// What an app fails to do while a probe fails: "pass GET /ready on port 8000".
pub(super) fn check(check: &Check, port: u16) -> String {
    match check {
        Check::Tcp => format!("open port {port}"),
        Check::Http { path, .. } => format!("pass GET {path} on port {port}"),
        Check::Grpc(_) => format!("pass the gRPC health check on port {port}"),
        Check::Exec(command) => format!("open port {port} and {}", exec_probe(command)),
    }
}

/// Like [`check`], for a command alone.
pub(super) fn exec_probe(command: &[OsString]) -> String {
    format!("pass the probe `{}`", command_line(command))
}

/// What to do about an app that may only be slow.
pub(super) fn timeout_hint(app: &App) -> String {
    format!("; if it is only slow, raise {}", app.form.name("start-timeout"))
}

/// What to do about a pod that fails beside another of its service.
pub(super) fn second_copy(app: &App) -> String {
    format!("; if it cannot run beside its other pod, set {} to 1", app.form.name("max-scale"))
}

/// What to do about an app that opened `listeners` instead of `port` on loopback.
pub(super) fn port_hint(app: &App, port: u16, listeners: &BTreeSet<SocketAddr>) -> String {
    let start_timeout = app.form.name("start-timeout");
    if app.container.is_some() {
        let advice = "make it listen on 0.0.0.0, or name its port in the label zeroscale.dev/container-port";
        return format!("; raise {start_timeout}, {advice}");
    }
    if app.is_in_container() {
        return format!("; raise {start_timeout}, or publish the container's port, as in -p 127.0.0.1:{{port}}:8000");
    }
    let advice = port_advice(app, port, listeners);
    match listeners.is_empty() {
        true => format!("; raise {start_timeout}, {advice}"),
        false => format!("; it listens on {}: {advice}", addresses(listeners)),
    }
}

/// Like [`port_hint`], for an app that may still open `port`. Empty if it has no listener.
pub(super) fn other_port_hint(app: &App, port: u16, listeners: &BTreeSet<SocketAddr>) -> String {
    if listeners.is_empty() {
        return String::new();
    }
    format!("; it listens on {}; if it serves there, {}", addresses(listeners), port_advice(app, port, listeners))
}

fn port_advice(app: &App, port: u16, listeners: &BTreeSet<SocketAddr>) -> &'static str {
    match app.form {
        _ if listeners.iter().any(|address| address.port() == port || Some(address.port()) == app.container_port) => {
            "make it listen on 127.0.0.1 or ::1"
        }
        Form::Knative => "make it use $PORT, or declare its port as containerPort",
        Form::Keys | Form::Labels => "make it use $PORT, or set app-port",
        Form::Flags => "make it use $PORT or {port}, or set --app-port",
    }
}

pub(super) fn addresses(listeners: &BTreeSet<SocketAddr>) -> String {
    const SHOWN_MAX: usize = 8;
    Vec::from_iter(listeners.iter().take(SHOWN_MAX).map(SocketAddr::to_string)).join(", ")
}

/// What to do about an app that has taken a request before it could serve it.
pub(super) fn readiness_hint(app: &App) -> String {
    let setting = if app.form == Form::Knative {
        "readinessProbe.httpGet.path".to_owned()
    } else {
        app.form.name("readiness-path")
    };
    format!(
        "the app responded 503 to the request that woke it; if it opens its port while it is still loading, set \
         {setting} to a path that fails until then, such as /health"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_commands_are_cut_between_characters() {
        let line = command_line(&["sh".into(), "ü".repeat(200).into(), "never seen".into()]);
        assert!(line.starts_with("sh ü") && line.ends_with('…') && line.len() < 130, "{line}");
        assert_eq!(command_line(&["a".into(), "b\nc".into()]), "a b c");
    }

    #[test]
    fn exits_are_described_by_code_or_signal() {
        assert_eq!(exit(Exit::Code(3)), "exited with code 3");
        assert_eq!(exit(Exit::Signal(9)), "was killed by signal 9 (KILL)");
        assert_eq!(exit(Exit::Signal(64)), "was killed by signal 64");
    }
}
