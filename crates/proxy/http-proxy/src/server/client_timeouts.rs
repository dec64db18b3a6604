//! The timeouts for a client that stops sending or stops reading.

use model::compat::Compat;
use runtime::config::env::Env;
use std::time::Duration;

/// nginx's default for both.
const DEFAULT: Duration = Duration::from_secs(60);

/// `None` is the mode's default, and zero turns a timeout off.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ClientTimeouts {
    /// Between two reads of a request body.
    pub body: Option<Duration>,
    /// For a write that makes no progress.
    pub send: Option<Duration>,
}

impl ClientTimeouts {
    /// Neither timeout.
    pub const OFF: ClientTimeouts = ClientTimeouts { body: Some(Duration::ZERO), send: Some(Duration::ZERO) };

    /// Reads the variables, and leaves any errors in `env`.
    pub fn read(env: &mut Env) -> ClientTimeouts {
        ClientTimeouts { body: env.duration("ZEROSCALE_BODY_TIMEOUT"), send: env.duration("ZEROSCALE_SEND_TIMEOUT") }
    }

    /// Fills in the mode's defaults. Knative has neither timeout.
    pub fn in_mode(self, compat: Compat) -> ClientTimeouts {
        let default = (compat == Compat::Strict).then_some(Duration::ZERO);
        ClientTimeouts { body: self.body.or(default), send: self.send.or(default) }
    }

    /// Both in milliseconds, which keeps a connection small; 0 is off.
    pub(super) fn millis(self) -> [u32; 2] {
        let millis = |timeout: Duration| timeout.as_nanos().div_ceil(1_000_000).try_into().unwrap_or(u32::MAX);
        [self.body, self.send].map(|timeout| millis(timeout.unwrap_or(DEFAULT)))
    }
}
