//! The released enums of reason codes. They are frozen, and read their values from [`ReasonCode`].

use crate::message::reason_code::ReasonCode;
use http::StatusCode;
use std::fmt;

macro_rules! reasons {
    ($($(#[$doc:meta])* $name:ident,)*) => {
        /// A stable reason code.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
        pub enum Reason { $($(#[$doc])* $name,)* }

        impl Reason {
            pub const ALL: &'static [Reason] = &[$(Reason::$name),*];

            /// `fallback` stands in for a code that is newer than this enum.
            pub(crate) fn from_code(code: ReasonCode, fallback: Reason) -> Reason {
                match code {
                    $(ReasonCode::$name => Reason::$name,)*
                    _ => fallback,
                }
            }
        }

        impl From<Reason> for ReasonCode {
            fn from(reason: Reason) -> ReasonCode {
                match reason { $(Reason::$name => ReasonCode::$name),* }
            }
        }
    };
}

reasons! {
    /// No route leads to a revision for this request.
    NoRoute,
    /// The queue is at its limit.
    QueueFull,
    /// The bodies of held requests fill their budget.
    HeldBytesFull,
    /// No slot came free within the wait limit.
    WaitTimeout,
    /// The app did not start its response in time.
    FirstByteTimeout,
    /// The response made no progress for too long.
    IdleTimeout,
    /// The request exceeded its total timeout.
    TotalTimeout,
    /// The revision's pods cannot be started.
    StartFailed,
    /// The revision's pods do not become ready in time.
    StartTimeout,
    /// The pod or the app could not be reached; nothing was sent.
    ConnectFailed,
    /// The app closed the connection after the request was sent and before it responded.
    ResetBeforeAnswer,
    /// The app's response is not valid HTTP.
    BadAnswer,
    /// This pod or process is shutting down.
    Draining,
    /// The request is not valid HTTP, or not one that can be forwarded.
    Malformed,
    /// The process has nearly used up its file descriptors.
    FdLimit,
    /// The host is at its pod limit (`--max-pods`).
    NoRoom,
    /// An upgraded connection exceeded its timeout.
    UpgradeTimeout,
    /// The revision was removed while the request waited.
    RevisionRemoved,
    /// The client exceeded its rate limit for waking services.
    WakeLimited,
    /// The client disconnected. It appears only in the log.
    ClientGone,
}

impl Reason {
    /// The code in headers, logs and metrics.
    pub fn code(self) -> &'static str {
        ReasonCode::from(self).name()
    }

    /// The status that goes with it in the default mode.
    pub fn status(self) -> StatusCode {
        ReasonCode::from(self).status()
    }

    /// Converts the code of a timeout, for the released types that report one.
    pub(crate) fn from_timeout(code: ReasonCode) -> Reason {
        Reason::from_code(code, Reason::TotalTimeout)
    }
}

/// Why we responded ourselves although nothing failed. The code goes into the same header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum LocalReason {
    /// A route redirects.
    Redirect,
    /// The service has a static response for the path.
    StaticAnswer,
    /// A browser waits for the service to start.
    WaitingPage,
}

impl LocalReason {
    pub const ALL: &[LocalReason] = &[LocalReason::Redirect, LocalReason::StaticAnswer, LocalReason::WaitingPage];

    /// The code in headers, logs and metrics.
    pub fn code(self) -> &'static str {
        match self {
            LocalReason::Redirect => ReasonCode::Redirect.name(),
            LocalReason::StaticAnswer => ReasonCode::StaticAnswer.name(),
            LocalReason::WaitingPage => ReasonCode::WaitingPage.name(),
        }
    }
}

/// Why the dashboard rejected a request. The code goes into the same header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum DashboardReason {
    /// `Host` is not a loopback name.
    ForbiddenHost,
    /// The token is missing or wrong.
    BadToken,
    /// The limit on viewers is reached.
    ViewersFull,
}

impl DashboardReason {
    /// The code in the header.
    pub fn code(self) -> &'static str {
        self.current().name()
    }

    /// The status that goes with it.
    pub fn status(self) -> StatusCode {
        self.current().status()
    }

    fn current(self) -> ReasonCode {
        match self {
            DashboardReason::ForbiddenHost => ReasonCode::ForbiddenHost,
            DashboardReason::BadToken => ReasonCode::BadToken,
            DashboardReason::ViewersFull => ReasonCode::ViewersFull,
        }
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.code())
    }
}
