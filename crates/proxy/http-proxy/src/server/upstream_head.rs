//! The one check of an upstream's response head, for both proxies.

use super::refusal::Refusal;
use super::tunnel::check_upgrade;
use crate::client::Received;
use crate::message::headers;
use crate::message::response::Reply;
use http::StatusCode;

impl Reply<Received> {
    /// Checks an upstream's response, and removes what is not for the client. `offered` returns the protocols to which
    /// the client has asked to upgrade. A sidecar's own headers, such as its reason code, stay unless `is_from_app`.
    ///
    /// # Errors
    /// The refusal to send in its place.
    #[inline]
    pub fn accept<'o>(&mut self, offered: impl FnOnce() -> Option<&'o [u8]>, is_from_app: bool) -> Result<(), Refusal> {
        let is_switching = self.head.status() == StatusCode::SWITCHING_PROTOCOLS;
        if is_switching {
            check_upgrade(offered(), &self.head)?;
        }
        self.head.reads_on = self.body.is_sending() && self.head.status().is_success();
        headers::to_client(&mut self.head, is_from_app, is_switching);
        Ok(())
    }
}
