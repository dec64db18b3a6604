//! Steps on HTTP/1 connections.

use super::super::case::{Port, Step, Tls};
use super::super::client::Conn;
use super::super::stage::Stage;
use super::super::{latin, tls};
use crate::support::TIMEOUT;
use anyhow::Context;
use serde_json::{Value, json};
use std::io;
use std::time::Duration;

/// Sends on a connection, which is opened at its first use.
pub(super) async fn send(
    stage: &mut Stage,
    name: &str,
    data: &str,
    fill: Option<usize>,
    port: Option<&Port>,
    secured: Option<&Tls>,
) -> anyhow::Result<Value> {
    let mut told = json!({});
    if !stage.conns.contains_key(name) {
        let trust = stage.mounted.as_ref().map(|mounted| &mounted.trust);
        match Conn::open(Port::number(port)?, secured, trust).await {
            Ok((conn, agreed)) => {
                stage.conns.insert(name.to_owned(), conn);
                told = agreed;
            }
            Err(error) if secured.is_some() => return Ok(json!({ "tls_error": tls::error_name(&error) })),
            Err(error) => return Ok(json!({ "send_error": error.to_string() })),
        }
    }
    let bytes = latin::bytes(data, fill)?;
    if let Err(error) = conn(stage, name)?.send(&bytes, TIMEOUT).await {
        told["send_error"] = json!(error.to_string());
    }
    Ok(told)
}

/// Reads a response, and what follows it if the row asks.
pub(super) async fn recv(conn: &mut Conn, step: &Step, to_head: bool, limit: Duration) -> Value {
    let mut told = conn.recv(to_head, false, limit).await;
    if step.expect["connection"].is_null() || told["status"].is_null() {
        return told;
    }
    let more_follows = step.expect["connection"] == "closed" || !step.expect["extra_bytes"].is_null();
    if more_follows && step.patience.awaits_recorded {
        conn.wait_for_input().await;
    }
    conn.watch(&mut told).await;
    told
}

/// Reads raw bytes. Where the row also waits out its timeout, that wait may begin with the first byte.
pub(super) async fn recv_raw(conn: &mut Conn, step: &Step, bytes: Option<usize>, limit: Duration) -> Value {
    if step.patience.awaits_recorded && step.expect["raw"].as_str().is_some_and(|raw| !raw.is_empty()) {
        conn.wait_for_input().await;
    }
    conn.recv_raw(bytes, limit).await
}

/// An open connection.
pub(super) fn conn<'a>(stage: &'a mut Stage, name: &str) -> anyhow::Result<&'a mut Conn> {
    stage.conns.get_mut(name).with_context(|| format!("connection {name} is not open"))
}

pub(super) async fn close(stage: &mut Stage, name: &str) -> anyhow::Result<Value> {
    let conn = stage.conns.remove(name).with_context(|| format!("connection {name} is not open"))?;
    conn.close().await;
    Ok(json!({}))
}

/// Opens and closes a connection.
pub(super) async fn connect(port: Option<&Port>) -> anyhow::Result<Value> {
    Ok(match Conn::open(Port::number(port)?, None, None).await {
        Ok((conn, _)) => {
            conn.close().await;
            json!({ "connected": true })
        }
        Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => {
            json!({ "connected": false, "error": "ConnectionRefusedError" })
        }
        Err(error) => json!({ "connected": false, "error": error.to_string() }),
    })
}
