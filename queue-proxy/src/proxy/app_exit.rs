//! Gives up connecting to an app that has exited.
//!
//! A container's address stops responding when the container ends, so a connection attempt would run until its
//! timeout. Meanwhile the container engine may give the address to another container.

use super::version::{self, SendResult};
use crate::sidecar::Sidecar;
use http_proxy::body::Body;
use http_proxy::client::Pool;
use http_proxy::client::delivery::Delivery;
use http_proxy::message::request::RequestHead;
use std::pin::pin;
use tokio_util::either::Either;
use tokio_util::sync::CancellationToken;

/// Sends the request to the app, unless the app exits before the request has a connection.
#[inline(always)]
pub(super) fn send(
    sidecar: &Sidecar,
    pool: &Pool,
    head: &mut RequestHead,
    body: Body,
    delivery: &mut Delivery,
) -> impl Future<Output = SendResult> {
    match &sidecar.config.app_exited {
        None => Either::Left(version::send(sidecar, pool, head, body, delivery)),
        Some(exited) => Either::Right(Box::pin(send_until_exit(exited, sidecar, pool, head, body, delivery))),
    }
}

async fn send_until_exit(
    exited: &CancellationToken,
    sidecar: &Sidecar,
    pool: &Pool,
    head: &mut RequestHead,
    body: Body,
    delivery: &mut Delivery,
) -> SendResult {
    // The pool fills this cell when the request gets a connection.
    let connection = delivery.connected.get_or_insert_default().clone();
    let earlier_attempts = delivery.attempts;
    let mut sending = pin!(version::send(sidecar, pool, head, body, delivery));
    match exited.run_until_cancelled(&mut sending).await {
        Some(result) => result,
        // The app may have read the request before it exited, and its response may still be on the way.
        None if connection.get().is_some() => sending.await,
        None => Err(version::not_sent("the app has exited".into(), earlier_attempts)),
    }
}
