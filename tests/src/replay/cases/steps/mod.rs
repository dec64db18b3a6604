//! Runs the steps of a case, and returns each result in the recorded format.

pub mod h2;
mod http1;
mod illegal_fields;
mod metrics;
mod process;

use super::case::{Op, Step};
use super::stage::Stage;
use serde_json::{Value, json};
use std::time::Duration;

/// Takes one step.
///
/// # Errors
/// When the step makes no sense, or what it needs is not there.
pub async fn take(stage: &mut Stage, step: &Step) -> anyhow::Result<Value> {
    let conn = step.op.conn().unwrap_or_default();
    let limit = Duration::from_millis(step.op.timeout_ms()) + step.patience.extra_wait;
    Ok(match &step.op {
        Op::Send { data, fill, port, tls, .. } => {
            http1::send(stage, conn, data, *fill, port.as_ref(), tls.as_ref()).await?
        }
        Op::Recv { head, .. } => http1::recv(http1::conn(stage, conn)?, step, *head, limit).await,
        Op::RecvHead { .. } => http1::conn(stage, conn)?.recv_head(limit).await,
        Op::RecvRaw { bytes, .. } => http1::recv_raw(http1::conn(stage, conn)?, step, *bytes, limit).await,
        Op::Close { .. } => http1::close(stage, conn).await?,
        Op::HalfClose { .. } => {
            http1::conn(stage, conn)?.half_close().await;
            json!({})
        }
        Op::Connect { port } => http1::connect(port.as_ref()).await?,
        Op::Sleep { ms } => {
            tokio::time::sleep(Duration::from_millis(*ms)).await;
            json!({})
        }
        Op::Signal { signal } => {
            process::signal(stage, signal)?;
            json!({})
        }
        Op::WaitExit { .. } => process::wait_exit(stage, limit).await,
        Op::WaitTick => metrics::wait_tick().await?,
        Op::Stat => metrics::stat(stage).await?,
        Op::Text { port, path, grep } => {
            metrics::text(port.as_ref(), path.as_deref().unwrap_or("/metrics"), grep.as_deref()).await?
        }
        Op::Stdout { grep } => process::lines(stage.sidecar.stdout(), grep.as_deref())?,
        Op::Stderr { grep } => process::lines(stage.sidecar.stderr(), grep.as_deref())?,
        Op::H2(h2) => h2::requests(stage, conn, h2, limit).await?,
        Op::Upstream => json!({ "requests": stage.log.requests(), "connections": stage.log.connections() }),
        Op::UpstreamCount => json!({ "count": stage.log.count() }),
        Op::StopApp => {
            stage.apps.iter().for_each(super::app::Running::stop);
            json!({})
        }
    })
}

/// Whether looking again may tell more: logs lag behind what they log, and a first report may be still to come.
pub fn lags(op: &Op, got: &Value) -> bool {
    match op {
        Op::Stdout { .. } | Op::Stderr { .. } | Op::Upstream | Op::UpstreamCount => true,
        Op::Stat => got["stat"]["process_uptime_present"] != true,
        _ => false,
    }
}
