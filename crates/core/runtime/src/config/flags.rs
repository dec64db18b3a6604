//! The flags that the programs share, and the proxies' reader of flags. Each flag sets an environment variable.
//!
//! The flags are parsed by hand, because every pod would otherwise carry a parser library that it never uses.

use super::env::{self, Env};
use super::unused;
use crate::net::listen::parse_address;
use crate::telemetry::Format;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

pub struct Flag {
    pub name: &'static str,
    pub variable: &'static str,
    /// Checks a value, and returns it in the form that the variable takes.
    pub parse: fn(&str) -> Result<String, String>,
}

pub const LISTEN: Flag = Flag { name: "--listen", variable: "ZEROSCALE_LISTEN", parse: address };
pub const BIND: Flag = Flag { name: "--bind", variable: "ZEROSCALE_BIND", parse: ip };
pub const SNAPSHOTS: Flag = Flag { name: "--snapshots", variable: "ZEROSCALE_SNAPSHOT_FILE", parse: any_text };
pub const AUTOSCALER: Flag = Flag { name: "--autoscaler", variable: "ZEROSCALE_AUTOSCALER", parse: autoscaler };
pub const METRICS_LISTEN: Flag =
    Flag { name: "--metrics-listen", variable: "ZEROSCALE_METRICS_LISTEN", parse: address };
pub const LOG_LEVEL: Flag = Flag { name: "--log-level", variable: "ZEROSCALE_LOG_LEVEL", parse: log_level };
pub const LOG_FORMAT: Flag = Flag { name: "--log-format", variable: "ZEROSCALE_LOG_FORMAT", parse: log_format };
/// The only flag that needs no value.
pub const ACCESS_LOG: Flag = Flag { name: "--access-log", variable: "ZEROSCALE_ACCESS_LOG", parse: boolean };

impl Flag {
    /// Reads the variable. An invalid value is a fault, under the name that the user wrote.
    pub fn read(&self, env: &mut Env) -> Option<String> {
        let text = env.raw(self.variable).filter(|text| !text.is_empty())?;
        let written = if env.is_from_flag(self.variable) { self.name } else { self.variable };
        (self.parse)(text).map_err(|error| env.fault(format!("{written}: {error}"))).ok()
    }

    pub fn read_switch(&self, env: &mut Env) -> bool {
        self.read(env).is_some_and(|value| value == "true")
    }

    /// Reads an address to listen on. A bare port is on loopback.
    pub fn read_address(&self, env: &mut Env) -> Option<SocketAddr> {
        parse_address(&self.read(env)?, Ipv4Addr::LOCALHOST.into()).ok()
    }

    /// Passes a value on to `variable`, a program's own name for the same setting. If both are set, the flag wins, and
    /// otherwise that name.
    pub fn pass_on(&self, env: &mut Env, variable: &str, value: String) {
        let is_contradicted = env.raw(variable).is_some_and(|own| !own.is_empty() && own != value);
        if is_contradicted && !env.is_from_flag(self.variable) {
            env.has_no_effect(&[self.variable], &format!("where {variable} says otherwise"));
        } else {
            env.set(variable, value);
        }
    }
}

/// How the IP address in [`LISTEN`] ranks against [`BIND`]. A flag ranks above a variable.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum ListenIp {
    /// [`LISTEN`] is a bare port.
    Absent,
    BelowBind,
    NeitherIsFlag,
    BothAreFlags,
    AboveBind,
}

/// Reads [`LISTEN`]. A bare port is on loopback.
pub fn read_listen(env: &mut Env) -> Option<(SocketAddr, ListenIp)> {
    let address = LISTEN.read_address(env)?;
    if !env.text(LISTEN.variable).contains(':') {
        return Some((address, ListenIp::Absent));
    }
    let rank = match (env.is_from_flag(LISTEN.variable), env.is_from_flag(BIND.variable)) {
        (false, true) => ListenIp::BelowBind,
        (false, false) => ListenIp::NeitherIsFlag,
        (true, true) => ListenIp::BothAreFlags,
        (true, false) => ListenIp::AboveBind,
    };
    Some((address, rank))
}

/// Passes [`LISTEN`] on to the variable of a proxy's main port, and to [`BIND`].
pub fn pass_on_listen(env: &mut Env, port_variable: &str) {
    let Some((address, rank)) = read_listen(env) else { return };
    LISTEN.pass_on(env, port_variable, address.port().to_string());
    if rank == ListenIp::Absent {
        return;
    }
    let ip = address.ip().to_string();
    let is_contradicted = env.raw(BIND.variable).is_some_and(|own| !own.is_empty() && own != ip);
    match rank {
        ListenIp::BelowBind | ListenIp::NeitherIsFlag if is_contradicted => {
            env.warn("the IP address in ZEROSCALE_LISTEN has no effect where --bind or ZEROSCALE_BIND names another");
        }
        ListenIp::BothAreFlags if is_contradicted => {
            env.fault("--bind: all ports share one IP address, and --listen names another");
        }
        _ => env.set(BIND.variable, ip),
    }
}

/// Sets the variables of the flags in `arguments`. Returns a message for each unknown flag, which may be meant for the
/// program of Knative's that this one replaces. `help` has the names to suggest.
pub fn apply(flags: &[Flag], arguments: Vec<String>, env: &mut Env, help: &str) -> Vec<String> {
    let mut unknown = Vec::new();
    let mut arguments = arguments.into_iter().peekable();
    while let Some(argument) = arguments.next() {
        let (name, value) = match argument.split_once('=') {
            Some((name, value)) => (name, Some(value.to_owned())),
            None => (argument.as_str(), arguments.next_if(|next| !next.starts_with("--"))),
        };
        let Some(flag) = flags.iter().find(|flag| flag.name == name) else {
            let advice = unused::advice(name, unused::names_in(help));
            unknown.push(format!("{}: unknown flag; {advice}", name.escape_default()));
            continue;
        };
        let parsed = match value.as_deref() {
            None if flag.name == ACCESS_LOG.name => Ok(true.to_string()),
            None | Some("") => Err("a value is required".to_owned()),
            Some(value) => (flag.parse)(value),
        };
        match parsed {
            Ok(value) => env.set_by_flag(flag.name, flag.variable, value),
            Err(error) => env.fault(format!("{name}: {error}")),
        }
    }
    unknown
}

/// Returns the process's arguments, without the program's name.
pub fn arguments() -> Vec<String> {
    std::env::args_os().skip(1).map(|argument| argument.to_string_lossy().into_owned()).collect()
}

pub fn any_text(text: &str) -> Result<String, String> {
    Ok(text.to_owned())
}

pub fn ip(text: &str) -> Result<String, String> {
    let ip = if text == "localhost" { Ok(Ipv4Addr::LOCALHOST.into()) } else { text.parse::<IpAddr>() };
    ip.map(|ip| ip.to_string()).map_err(|_| format!("`{text}` is not an IP address"))
}

fn address(text: &str) -> Result<String, String> {
    parse_address(text, Ipv4Addr::LOCALHOST.into()).map(|_| text.to_owned())
}

/// Completes an address to `SCHEME://HOST:PORT`. The defaults are gRPC and this machine.
fn autoscaler(text: &str) -> Result<String, String> {
    let (scheme, address) = text.trim_end_matches('/').split_once("://").unwrap_or(("grpc", text));
    let (host, port) = address.rsplit_once(':').unwrap_or(("", address));
    if !["grpc", "ws"].contains(&scheme) || !matches!(port.parse::<u16>(), Ok(1..)) {
        return Err(format!("`{text}` is not an address such as localhost:8081 or grpc://autoscaler:8081"));
    }
    let host = if host.is_empty() { "127.0.0.1" } else { host };
    Ok(format!("{scheme}://{host}:{port}"))
}

fn log_level(text: &str) -> Result<String, String> {
    match text.parse::<tracing::Level>() {
        Ok(level) => Ok(level.as_str().to_ascii_lowercase()),
        Err(_) => Err(format!("`{text}` is not one of error, warn, info, debug, trace")),
    }
}

fn log_format(text: &str) -> Result<String, String> {
    text.parse::<Format>().map(|_| text.to_ascii_lowercase())
}

fn boolean(text: &str) -> Result<String, String> {
    env::parse_bool(text).map(|value| value.to_string()).ok_or_else(|| format!("`{text}` is neither true nor false"))
}
