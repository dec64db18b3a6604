//! Refuses the callers that the platform has barred from a revision.

use super::context::Session;
use crate::revision::Revision;
use http_proxy::message::reason_code::ReasonCode;
use model::service::Barred;

#[inline]
pub(super) fn reason(session: &Session, revision: &Revision) -> Option<ReasonCode> {
    match &*revision.barred()? {
        Barred::Everybody => Some(ReasonCode::RouteClosed),
        Barred::Peers { peers, ports } => {
            let port = session.activator.shared.listener.service_port()?;
            let is_barred = ports.contains(&port) && peers.contains(&session.downstream.ip().to_canonical());
            is_barred.then_some(ReasonCode::AddressDenied)
        }
    }
}
