//! The reason codes in `x-zeroscale-reason`, logs and metrics. Each has a page in `docs/reasons/`.

use http::StatusCode;
use std::fmt;

macro_rules! reasons {
    ($($(#[$doc:meta])* $name:ident = $code:literal, $status:ident;)*) => {
        /// A stable reason code.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
        pub enum Reason { $($(#[$doc])* $name,)* }

        impl Reason {
            pub const ALL: &'static [Reason] = &[$(Reason::$name),*];

            /// The code in headers, logs and metrics.
            pub fn code(self) -> &'static str {
                match self { $(Reason::$name => $code),* }
            }

            /// The status that goes with it in the default mode.
            pub fn status(self) -> StatusCode {
                match self { $(Reason::$name => StatusCode::$status),* }
            }
        }
    };
}

reasons! {
    /// No route leads to a revision for this request.
    NoRoute = "no_route", NOT_FOUND;
    /// The queue is at its limit.
    QueueFull = "queue_full", SERVICE_UNAVAILABLE;
    /// The bodies of held requests fill their budget.
    HeldBytesFull = "held_bytes_full", SERVICE_UNAVAILABLE;
    /// No slot came free within the wait limit.
    WaitTimeout = "wait_timeout", SERVICE_UNAVAILABLE;
    /// The app did not start its response in time.
    FirstByteTimeout = "first_byte_timeout", GATEWAY_TIMEOUT;
    /// The response made no progress for too long.
    IdleTimeout = "idle_timeout", GATEWAY_TIMEOUT;
    /// The request exceeded its total timeout.
    TotalTimeout = "total_timeout", GATEWAY_TIMEOUT;
    /// The revision's pods cannot be started.
    StartFailed = "start_failed", SERVICE_UNAVAILABLE;
    /// The revision's pods do not become ready in time.
    StartTimeout = "start_timeout", SERVICE_UNAVAILABLE;
    /// The pod or the app could not be reached; nothing was sent.
    ConnectFailed = "connect_failed", BAD_GATEWAY;
    /// The app closed the connection after the request was sent and before it responded.
    ResetBeforeAnswer = "reset_before_answer", BAD_GATEWAY;
    /// The app's response is not valid HTTP.
    BadAnswer = "bad_answer", BAD_GATEWAY;
    /// This pod or process is shutting down.
    Draining = "draining", SERVICE_UNAVAILABLE;
    /// The request is not valid HTTP, or not one that can be forwarded.
    Malformed = "malformed", BAD_REQUEST;
    /// The process has nearly used up its file descriptors.
    FdLimit = "fd_limit", SERVICE_UNAVAILABLE;
    /// The host is at its pod limit (`--max-pods`).
    NoRoom = "no_room", SERVICE_UNAVAILABLE;
    /// An upgraded connection exceeded its timeout.
    UpgradeTimeout = "upgrade_timeout", GATEWAY_TIMEOUT;
    /// The revision was removed while the request waited.
    RevisionRemoved = "revision_removed", SERVICE_UNAVAILABLE;
    /// The client exceeded its rate limit for waking services.
    WakeLimited = "wake_limited", TOO_MANY_REQUESTS;
    /// The client disconnected. It appears only in the log.
    ClientGone = "client_gone", BAD_REQUEST;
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
            LocalReason::Redirect => "redirect",
            LocalReason::StaticAnswer => "static_answer",
            LocalReason::WaitingPage => "waiting_page",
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
        match self {
            DashboardReason::ForbiddenHost => "forbidden_host",
            DashboardReason::BadToken => "bad_token",
            DashboardReason::ViewersFull => "viewers_full",
        }
    }

    /// The status that goes with it.
    pub fn status(self) -> StatusCode {
        match self {
            DashboardReason::ForbiddenHost | DashboardReason::BadToken => StatusCode::FORBIDDEN,
            DashboardReason::ViewersFull => StatusCode::SERVICE_UNAVAILABLE,
        }
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.code())
    }
}
