//! Phase 5: pass the app's response on. The slot is held until its last byte, or
//! until both ends of an upgraded connection have closed.

use super::context::RequestContext;
use super::receive::InboundRequest;
use super::reject::{Rejection, reject};
use crate::lease;
use crate::sidecar::Sidecar;
use http::{StatusCode, Version};
use http_body::Body as _;
use http_proxy::body::Body;
use http_proxy::body::meter::Both;
use http_proxy::body::rpc::RpcStream;
use http_proxy::body::transfer::Forwarded;
use http_proxy::client::Received;
use http_proxy::message::fields::Fields;
use http_proxy::message::name::Name;
use http_proxy::message::response::Reply;
use http_proxy::message::{grpc_status, headers};
use http_proxy::server::tunnel;
use http_proxy::server::tunnel::{TunnelOptions, open_tunnel};
use runtime::clock;
use tokio::time::Instant;

/// Turns the app's response into the client's, and opens a tunnel if the app has switched protocols.
#[inline]
pub(super) fn respond(mut ctx: RequestContext<'_>, request: InboundRequest, mut reply: Reply<Received>) -> Reply<Body> {
    let sidecar = ctx.sidecar;
    let now = Instant::now();
    let is_from_app = true;
    let accepted = reply.accept(|| request.upgrade.as_ref().map(|upgrade| &*upgrade.protocols), is_from_app);
    let Reply { mut head, body: mut received } = reply;
    let status = head.status().as_u16();
    if let Some(upload) = &request.upload {
        upload.response_began();
    }
    if head.has(Name::Lease) && sidecar.settings.read_lease_header {
        lease::take_from_response(sidecar, &mut head);
    }
    let grpc_status = grpc_status::code_in_head(&head);
    ctx.note_response(status, grpc_status.filter(|_| head.version == Version::HTTP_2), clock::at(now));
    let is_switching = head.status() == StatusCode::SWITCHING_PROTOCOLS;
    if let Err(refusal) = accepted {
        return reject(ctx, Rejection::Refused(refusal));
    }
    if is_switching && let Some((upgrade, app)) = request.upgrade.zip(received.take_upgraded()) {
        if let Some(waiting_client) = &mut ctx.waiting_client {
            waiting_client.served();
        }
        let options = tunnel_options(sidecar, &head);
        // The tunnel keeps the slot and the telemetry until both of its ends have closed.
        let guard = Box::new((ctx.slot, ctx.telemetry.tunnels()));
        open_tunnel((upgrade.client, app), options, &ctx.downstream.worker, &sidecar.tunnels, guard);
        return Reply { head, body: Body::empty() };
    }
    let is_empty = received.is_end_stream();
    let forbids_body = request.is_head || matches!(status, 101 | 204 | 304);
    if is_empty && !forbids_body && !head.has(Name::ContentLength) {
        head.append(Name::ContentLength, b"0");
    }
    head.is_withheld = sidecar.settings.buffer_response_start && headers::is_withheld_by_knative(&head);
    let rpc = if is_empty { None } else { RpcStream::of(&head) };
    let leave = match rpc {
        Some(_) => ctx.slot.track_rpc_stream(),
        None => ctx.slot.track_event_stream(|| headers::is_event_stream(&head)),
    };
    let rpc = if sidecar.settings.grpc_errors { rpc } else { None };
    let RequestContext { waiting_client, slot, mut deadlines, mut telemetry, .. } = ctx;
    deadlines.answered_at(now);
    telemetry.note_grpc_status(grpc_status);
    // From here on, the body enforces the deadlines and holds the slot. The queue learns from its end whether the
    // client has stayed.
    let meter = Both(waiting_client, telemetry.meter(status, |at| slot.release(at)));
    let forwarded = Forwarded { received, deadlines, is_from_app, reads_on: head.reads_on, rpc, leave };
    Reply { head, body: forwarded.into_body(now, meter) }
}

fn tunnel_options(sidecar: &Sidecar, response_headers: &Fields) -> TunnelOptions {
    TunnelOptions {
        // A tunnel sends a close frame only if it is marked as a WebSocket.
        is_websocket: headers::is_websocket(response_headers) && sidecar.settings.websocket_close_frame,
        limits: tunnel::Limits { life: sidecar.config.timeouts.upgrade, idle: sidecar.config.timeouts.idle },
        first_byte: None,
        stream: None,
        revision: Some(sidecar.config.revision.clone()),
    }
}
