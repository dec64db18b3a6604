//! The table of the reason codes in `x-zeroscale-reason`, logs and metrics.

use crate::message::headers::REASON;
use http::{HeaderMap, HeaderValue, StatusCode};
use std::fmt;
use std::time::Duration;

/// What a reason code marks, which decides the metric that counts it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ReasonKind {
    /// A request that failed at a proxy.
    Refusal,
    /// A configured response that is sent instead of the app's.
    Local,
    /// A request that the dashboard rejected. No metric counts it.
    Dashboard,
    /// An event that has neither a response nor a metric.
    LogOnly,
}

struct Row {
    name: &'static str,
    kind: ReasonKind,
    status: StatusCode,
    grpc_status: Option<&'static str>,
    retry_after: Option<Duration>,
    text: &'static str,
    page: &'static str,
}

// Values of `grpc-status`, as in gRPC's specification.
const DEADLINE_EXCEEDED: Option<&str> = Some("4");
const UNIMPLEMENTED: Option<&str> = Some("12");
const INTERNAL: Option<&str> = Some("13");
const UNAVAILABLE: Option<&str> = Some("14");
/// A gRPC client gets the HTTP response, and maps its status itself.
const KEEPS_HTTP_STATUS: Option<&str> = None;

/// `Retry-After` for overload, where a retry may succeed.
const RETRY: Option<Duration> = Some(Duration::from_secs(1));
const NO_RETRY: Option<Duration> = None;

macro_rules! reason_codes {
    ($(
        $(#[$doc:meta])*
        $variant:ident = $name:literal, $kind:ident, $status:ident, $grpc:ident, $retry:ident, $text:literal;
    )*) => {
        /// Why Zeroscale responded itself, or ended a request.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
        #[non_exhaustive]
        pub enum ReasonCode { $($(#[$doc])* $variant,)* }

        impl ReasonCode {
            /// Every code, at the index of its discriminant.
            pub const ALL: &[ReasonCode] = &[$(ReasonCode::$variant),*];
        }

        static ROWS: [Row; ReasonCode::ALL.len()] = [$(Row {
            name: $name,
            kind: ReasonKind::$kind,
            status: StatusCode::$status,
            grpc_status: $grpc,
            retry_after: $retry,
            text: $text,
            page: concat!("docs/reasons/", $name, ".md"),
        }),*];
    };
}

// The columns: name, kind, HTTP status, gRPC status, `Retry-After`, and a refusal's default text.
reason_codes! {
    /// No route leads to a revision for this request.
    NoRoute = "no_route", Refusal, NOT_FOUND, UNIMPLEMENTED, NO_RETRY,
        "no service matches this host";
    /// The queue is at its limit.
    QueueFull = "queue_full", Refusal, SERVICE_UNAVAILABLE, UNAVAILABLE, RETRY,
        "pending request queue full";
    /// The bodies of held requests fill their budget.
    HeldBytesFull = "held_bytes_full", Refusal, SERVICE_UNAVAILABLE, UNAVAILABLE, RETRY,
        "no memory left for waiting requests";
    /// No slot came free within the wait limit.
    WaitTimeout = "wait_timeout", Refusal, SERVICE_UNAVAILABLE, UNAVAILABLE, RETRY,
        "no instance had a free slot within the wait limit";
    /// The app did not start its response in time.
    FirstByteTimeout = "first_byte_timeout", Refusal, GATEWAY_TIMEOUT, DEADLINE_EXCEEDED, NO_RETRY,
        "request timeout";
    /// The response made no progress for too long.
    IdleTimeout = "idle_timeout", Refusal, GATEWAY_TIMEOUT, DEADLINE_EXCEEDED, NO_RETRY,
        "request timeout";
    /// The request exceeded its total timeout.
    TotalTimeout = "total_timeout", Refusal, GATEWAY_TIMEOUT, DEADLINE_EXCEEDED, NO_RETRY,
        "request timeout";
    /// The revision's pods cannot be started.
    StartFailed = "start_failed", Refusal, SERVICE_UNAVAILABLE, UNAVAILABLE, RETRY,
        "the service cannot be started";
    /// The revision's pods do not become ready in time.
    StartTimeout = "start_timeout", Refusal, SERVICE_UNAVAILABLE, UNAVAILABLE, RETRY,
        "the service did not become ready in time";
    /// The pod or the app could not be reached; nothing was sent.
    ConnectFailed = "connect_failed", Refusal, BAD_GATEWAY, UNAVAILABLE, NO_RETRY,
        "the app cannot be reached";
    /// The app closed the connection after the request was sent and before it responded.
    ResetBeforeAnswer = "reset_before_answer", Refusal, BAD_GATEWAY, UNAVAILABLE, NO_RETRY,
        "the app closed the connection before responding";
    /// The app's response is not valid HTTP.
    BadAnswer = "bad_answer", Refusal, BAD_GATEWAY, INTERNAL, NO_RETRY,
        "the app's response is not valid HTTP";
    /// This pod or process is shutting down.
    Draining = "draining", Refusal, SERVICE_UNAVAILABLE, UNAVAILABLE, RETRY,
        "shutting down";
    /// The request is not valid HTTP, or not one that can be forwarded.
    Malformed = "malformed", Refusal, BAD_REQUEST, INTERNAL, NO_RETRY,
        "the request cannot be forwarded";
    /// The process has nearly used up its file descriptors.
    FdLimit = "fd_limit", Refusal, SERVICE_UNAVAILABLE, UNAVAILABLE, RETRY,
        "too many open connections";
    /// The host is at its pod limit (`--max-pods`).
    NoRoom = "no_room", Refusal, SERVICE_UNAVAILABLE, UNAVAILABLE, RETRY,
        "the limit on instances is reached";
    /// An upgraded connection exceeded its timeout.
    UpgradeTimeout = "upgrade_timeout", Refusal, GATEWAY_TIMEOUT, DEADLINE_EXCEEDED, NO_RETRY,
        "the upgraded connection timed out";
    /// The revision was removed while the request waited.
    RevisionRemoved = "revision_removed", Refusal, SERVICE_UNAVAILABLE, UNAVAILABLE, NO_RETRY,
        "the service was removed";
    /// The client exceeded its rate limit for waking services.
    WakeLimited = "wake_limited", Refusal, TOO_MANY_REQUESTS, UNAVAILABLE, RETRY,
        "too many services woken by this caller";
    /// The client disconnected. It appears only in the log.
    ClientGone = "client_gone", Refusal, BAD_REQUEST, UNAVAILABLE, NO_RETRY,
        "the client left";
    /// The request body stopped arriving.
    BodyTimeout = "body_timeout", Refusal, REQUEST_TIMEOUT, KEEPS_HTTP_STATUS, NO_RETRY,
        "the request body did not arrive in time";
    /// The service is held at zero.
    Paused = "paused", Refusal, SERVICE_UNAVAILABLE, KEEPS_HTTP_STATUS, NO_RETRY,
        "the service is paused";
    /// The request keeps coming back to the ingress.
    LoopDetected = "loop_detected", Refusal, LOOP_DETECTED, KEEPS_HTTP_STATUS, NO_RETRY,
        "the route leads back to this ingress";
    /// The route has an access check that cannot be carried out.
    RouteClosed = "route_closed", Refusal, SERVICE_UNAVAILABLE, KEEPS_HTTP_STATUS, NO_RETRY,
        "the route's configuration cannot be carried out";
    /// The route does not allow the client's address.
    AddressDenied = "address_denied", Refusal, FORBIDDEN, KEEPS_HTTP_STATUS, NO_RETRY,
        "the client's address is not allowed";
    /// The client exceeded the route's rate limit.
    RateLimited = "rate_limited", Refusal, TOO_MANY_REQUESTS, KEEPS_HTTP_STATUS, NO_RETRY,
        "too many requests from this client";
    /// The client exceeded the route's limit on requests in progress.
    TooManyConnections = "too_many_connections", Refusal, TOO_MANY_REQUESTS, KEEPS_HTTP_STATUS, RETRY,
        "too many requests of this client are in progress";
    /// The request body exceeds the route's limit.
    BodyTooLarge = "body_too_large", Refusal, PAYLOAD_TOO_LARGE, KEEPS_HTTP_STATUS, NO_RETRY,
        "the request body is too large";
    /// The client must authenticate.
    Unauthorized = "unauthorized", Refusal, UNAUTHORIZED, KEEPS_HTTP_STATUS, NO_RETRY,
        "a user name and password are needed";
    /// The auth server denied the request.
    AuthDenied = "auth_denied", Refusal, FORBIDDEN, KEEPS_HTTP_STATUS, NO_RETRY,
        "the auth server denied the request";
    /// The client could not be authenticated.
    AuthUnavailable = "auth_unavailable", Refusal, SERVICE_UNAVAILABLE, KEEPS_HTTP_STATUS, RETRY,
        "the auth server failed";
    /// There is no memory for another request of this service.
    MemoryFull = "memory_full", Refusal, SERVICE_UNAVAILABLE, KEEPS_HTTP_STATUS, RETRY,
        "no memory is left for this service's requests";
    /// The client stopped reading its response.
    SendTimeout = "send_timeout", LogOnly, REQUEST_TIMEOUT, KEEPS_HTTP_STATUS, NO_RETRY, "";
    /// A route redirects.
    Redirect = "redirect", Local, FOUND, KEEPS_HTTP_STATUS, NO_RETRY, "";
    /// The service has a static response for the path.
    StaticAnswer = "static_answer", Local, OK, KEEPS_HTTP_STATUS, NO_RETRY, "";
    /// A browser waits for the service to start.
    WaitingPage = "waiting_page", Local, SERVICE_UNAVAILABLE, KEEPS_HTTP_STATUS, NO_RETRY, "";
    /// A route responds to a CORS preflight.
    CorsPreflight = "cors_preflight", Local, NO_CONTENT, KEEPS_HTTP_STATUS, NO_RETRY, "";
    /// Prometheus has found an activator among a Service's endpoints.
    DiscoveredScrape = "discovered_scrape", Local, OK, KEEPS_HTTP_STATUS, NO_RETRY, "";
    /// `Host` is not a loopback name.
    ForbiddenHost = "forbidden_host", Dashboard, FORBIDDEN, KEEPS_HTTP_STATUS, NO_RETRY, "";
    /// The token is missing or wrong.
    BadToken = "bad_token", Dashboard, FORBIDDEN, KEEPS_HTTP_STATUS, NO_RETRY, "";
    /// The limit on viewers is reached.
    ViewersFull = "viewers_full", Dashboard, SERVICE_UNAVAILABLE, KEEPS_HTTP_STATUS, NO_RETRY, "";
    /// The request may not use this port, which is for the services on this machine.
    InternalPort = "internal_port", Refusal, FORBIDDEN, KEEPS_HTTP_STATUS, NO_RETRY,
        "this port is internal, and takes no requests from web pages";
}

impl ReasonCode {
    #[inline]
    fn row(self) -> &'static Row {
        &ROWS[self as usize]
    }

    /// The code with this name.
    pub fn from_name(name: &[u8]) -> Option<ReasonCode> {
        ReasonCode::ALL.iter().copied().find(|code| code.name().as_bytes() == name)
    }

    /// The name in headers, logs and metrics.
    #[inline]
    pub fn name(self) -> &'static str {
        self.row().name
    }

    /// What the code marks.
    pub fn kind(self) -> ReasonKind {
        self.row().kind
    }

    /// The HTTP status, unless a route or strict mode chooses another.
    pub fn status(self) -> StatusCode {
        self.row().status
    }

    /// The value of `grpc-status`; `None` if a gRPC client gets the HTTP response.
    pub fn grpc_status(self) -> Option<&'static str> {
        self.row().grpc_status
    }

    /// The default of `Retry-After`.
    pub fn retry_after(self) -> Option<Duration> {
        self.row().retry_after
    }

    /// A refusal's default sentence for the client. The other kinds have none.
    pub fn text(self) -> &'static str {
        self.row().text
    }

    /// The manual's page, relative to the repository's root.
    pub fn page(self) -> &'static str {
        self.row().page
    }

    /// Sets `x-zeroscale-reason` to this code.
    pub fn set_header(self, fields: &mut HeaderMap) {
        fields.insert(REASON, HeaderValue::from_static(self.name()));
    }
}

impl fmt::Display for ReasonCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;
    use std::path::Path;

    #[test]
    fn the_table_and_the_manual_have_the_same_codes() {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reasons");
        let mut pages: Vec<_> = fs::read_dir(&folder)
            .unwrap()
            .map(|entry| entry.unwrap().file_name().into_string().unwrap())
            .filter(|name| name != "README.md")
            .map(|name| format!("docs/reasons/{name}"))
            .collect();
        pages.sort();
        let mut expected: Vec<_> = ReasonCode::ALL.iter().map(|code| code.page()).collect();
        expected.sort_unstable();
        assert_eq!(pages, expected);

        let index = fs::read_to_string(folder.join("README.md")).unwrap();
        for code in ReasonCode::ALL {
            assert!(index.contains(&format!("[`{code}`]({code}.md)")), "the index lacks {code}");
        }
    }

    #[test]
    fn exactly_the_refusals_have_a_text() {
        for code in ReasonCode::ALL {
            assert_eq!(code.kind() == ReasonKind::Refusal, !code.text().is_empty(), "{code}");
        }
    }
}
