//! The table of the reason codes in `x-zeroscale-reason`, logs and metrics.

use crate::message::headers::REASON;
use http::{HeaderMap, HeaderValue, StatusCode};
use std::fmt;
use std::time::Duration;

/// What a reason code marks, which decides the metric that counts it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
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
    /// No route leads to a backend for this request.
    ///
    /// With 404, no host or rule matches. Under `up`, the host must be one of a service's `hosts`, or `NAME.localhost`
    /// for a program of the user who runs Zeroscale.
    ///
    /// With 421, the host belongs to another Gateway listener or certificate than the name in the TLS handshake. With
    /// 500, a rule matches, but its backend does not exist or may not be used.
    ///
    /// Status: 404, 421 or 500
    ///
    /// Retry: only after 421, on a new connection
    ///
    /// Remedy: Check the request's `Host` header and path. On Kubernetes, read the route's status and Events. On the
    /// file platform, read the activator's log.
    NoRoute = "no_route", Refusal, NOT_FOUND, UNIMPLEMENTED, NO_RETRY,
        "no service matches this host";
    /// The request queue is full.
    ///
    /// Retry: yes
    ///
    /// Remedy: If the error recurs, raise `--max-scale` or `--container-concurrency`. To lengthen the queue, raise
    /// `--held-max`, `--held-all-max` or the sidecar's `ZEROSCALE_QUEUE_DEPTH`. If no pod becomes ready, look for a
    /// failed start in `zeroscale status`.
    QueueFull = "queue_full", Refusal, SERVICE_UNAVAILABLE, UNAVAILABLE, RETRY,
        "pending request queue full";
    /// There is no memory for another held request or large request head.
    ///
    /// A held request takes memory for its head and the first 16 KiB of its body.
    ///
    /// If the response names large request heads, their own budget is used up. A head is large above 8 KiB, or from
    /// 1 KiB while its client pauses in the middle of it.
    ///
    /// Retry: yes
    ///
    /// Remedy: Raise `--min-scale` or `--max-scale`, so that requests are held for a shorter time. Or raise
    /// `--held-mib-max` and `--held-mib-all-max`.
    HeldBytesFull = "held_bytes_full", Refusal, SERVICE_UNAVAILABLE, UNAVAILABLE, RETRY,
        "no memory left for waiting requests";
    /// No slot became free within the wait limit.
    ///
    /// `--wait-limit` counts from the request's arrival. The response body says whether no pod became ready or all pods
    /// were busy.
    ///
    /// Retry: yes
    ///
    /// Remedy: If the pods are busy, raise `--max-scale` or `--container-concurrency`. If the cold start is too long,
    /// keep a pod running with `--min-scale`. If no pod becomes ready, see docs/tasks/slow-start.md.
    WaitTimeout = "wait_timeout", Refusal, SERVICE_UNAVAILABLE, UNAVAILABLE, RETRY,
        "no instance had a free slot within the wait limit";
    /// The response did not begin in time.
    ///
    /// The timeout is `--response-start-timeout`. Time for which the activator holds the request counts only in strict
    /// mode or with `--charge-wait`.
    ///
    /// Retry: no
    ///
    /// Remedy: Speed up the app, or raise the timeout. See docs/reference/timeouts.md.
    FirstByteTimeout = "first_byte_timeout", Refusal, GATEWAY_TIMEOUT, DEADLINE_EXCEEDED, NO_RETRY,
        "request timeout";
    /// Nothing was sent to the client for too long.
    ///
    /// The timeout is `--progress-timeout`, `--idle-timeout`, or the `read` or `send` timeout of an ingress rule. If
    /// the response has already begun, the proxy aborts it. `--idle-timeout` also closes a WebSocket that is idle in
    /// both directions.
    ///
    /// Retry: no
    ///
    /// Remedy: Have the app send a periodic heartbeat, or raise the timeout. See docs/reference/timeouts.md.
    IdleTimeout = "idle_timeout", Refusal, GATEWAY_TIMEOUT, DEADLINE_EXCEEDED, NO_RETRY,
        "request timeout";
    /// The request exceeded its total timeout.
    ///
    /// The timeout is `--timeout`, or an ingress rule's request or backend timeout. It expires even while data flows,
    /// so the app may be working correctly. If the response has already begun, the proxy aborts it.
    ///
    /// Retry: no
    ///
    /// Remedy: For a long upload, download or stream, raise the timeout or remove it. A rule's request timeout includes
    /// the cold start, so keep it above that. See docs/reference/timeouts.md.
    TotalTimeout = "total_timeout", Refusal, GATEWAY_TIMEOUT, DEADLINE_EXCEEDED, NO_RETRY,
        "request timeout";
    /// The service's pods cannot start.
    ///
    /// On one machine, the command or its sidecar could not be run, or three starts in a row failed. On Kubernetes,
    /// every pod has a container that cannot start, or no pod could be created for 20 s.
    ///
    /// A dependency that cannot start has the same effect. Zeroscale keeps retrying, so it needs no restart.
    ///
    /// Retry: yes
    ///
    /// Remedy: Read the cause in `zeroscale status NAME`, and run the command yourself with `PORT` set. On Kubernetes,
    /// run `kubectl describe` on the ScaledService and on its pod.
    StartFailed = "start_failed", Refusal, SERVICE_UNAVAILABLE, UNAVAILABLE, RETRY,
        "the service cannot be started";
    /// No pod became ready in time.
    ///
    /// The app runs, but did not pass its readiness probe within `--start-timeout`. Requests are refused until a pod is
    /// ready. Zeroscale restarts a local process, but not a Kubernetes pod.
    ///
    /// Retry: yes
    ///
    /// Remedy: Check that the app listens on loopback, on the port in `PORT` or `{port}`. For a fixed port, set
    /// `--app-port`. Check that `--readiness-path` responds with a status from 200 to 399. If the app needs longer, see
    /// docs/tasks/slow-start.md.
    StartTimeout = "start_timeout", Refusal, SERVICE_UNAVAILABLE, UNAVAILABLE, RETRY,
        "the service did not become ready in time";
    /// The upstream was unreachable or refused the request.
    ///
    /// The connection was refused or took too long to open, or an HTTP/2 app or a sidecar refused the request. The
    /// proxy could not retry it, usually because too much of the body had been sent.
    ///
    /// For a plain upstream of the ingress, 503 means that it has no ready endpoint, and 502 that no endpoint accepts a
    /// connection.
    ///
    /// Status: 502 or 503
    ///
    /// Retry: yes
    ///
    /// Remedy: If the error recurs, check whether the app crashes or its listen backlog is full.
    ConnectFailed = "connect_failed", Refusal, BAD_GATEWAY, UNAVAILABLE, NO_RETRY,
        "the app cannot be reached";
    /// The app closed the connection before responding.
    ///
    /// The app may have received the request, so Zeroscale retries only an idempotent one. For such a request, the
    /// retry has failed too, or the body was too long to be buffered.
    ///
    /// Retry: if idempotent
    ///
    /// Remedy: Look in the log for an exit of the app. A scale-down is rarely the cause, because a pod gets SIGTERM
    /// only after its requests have ended.
    ResetBeforeAnswer = "reset_before_answer", Refusal, BAD_GATEWAY, UNAVAILABLE, NO_RETRY,
        "the app closed the connection before responding";
    /// The app's response is not valid HTTP.
    ///
    /// The response could not be parsed, used another HTTP version than the configured one, or had status 101 although
    /// the request asked for no upgrade. A response head is also refused if it exceeds 1 MiB, or 1,024 fields in
    /// HTTP/1.
    ///
    /// Retry: no
    ///
    /// Remedy: Send a request directly to the app, and inspect the response. The log line `pod ready` has the app's
    /// port. Also check `--app-protocol`.
    BadAnswer = "bad_answer", Refusal, BAD_GATEWAY, INTERNAL, NO_RETRY,
        "the app's response is not valid HTTP";
    /// The proxy is shutting down.
    ///
    /// Probes get this response during a shutdown, so that traffic moves to other replicas. A request gets it if it is
    /// still held when `--shutdown-timeout` or the activator's `ZEROSCALE_DRAIN_WAIT` expires.
    ///
    /// Retry: yes
    ///
    /// Remedy: Retry, preferably at another replica.
    Draining = "draining", Refusal, SERVICE_UNAVAILABLE, UNAVAILABLE, RETRY,
        "shutting down";
    /// The request is invalid or cannot be forwarded.
    ///
    /// The request is invalid or ambiguous HTTP, exceeds a size limit, has a truncated body, or has a probe header with
    /// an unknown value. The ingress also refuses an ambiguous path. The status is 502 if the body turns out to be
    /// invalid after the head was forwarded.
    ///
    /// Status: 400, 414, 417, 431, 501, 502 or 505
    ///
    /// Retry: no
    ///
    /// Remedy: Fix the client. See docs/reference/protocols.md for the size limits.
    Malformed = "malformed", Refusal, BAD_REQUEST, INTERNAL, NO_RETRY,
        "the request cannot be forwarded";
    /// The process is running out of file descriptors.
    ///
    /// From 90 % of the limit, a new connection gets this response and is closed. From 97 %, new connections stay in
    /// the listen backlog.
    ///
    /// Each connection and each port takes one descriptor. On one machine, a service takes one, a pod eight, and a
    /// request in progress four. An edit or a pod that would leave none for requests is refused.
    ///
    /// Retry: yes
    ///
    /// Remedy: Raise the hard limit (`ulimit -Hn`, or `LimitNOFILE=` in systemd), which Zeroscale uses in full. Look
    /// for clients that leak connections.
    FdLimit = "fd_limit", Refusal, SERVICE_UNAVAILABLE, UNAVAILABLE, RETRY,
        "too many open connections";
    /// The host has no capacity for another pod.
    ///
    /// The request was held until `--wait-limit` expired. All services together already had `--max-pods` pods, counting
    /// terminating ones, and none of those could be stopped to make way.
    ///
    /// Retry: yes
    ///
    /// Remedy: Raise `--max-pods`, or lower `max-scale` for the services that have too many pods in `zeroscale status`.
    NoRoom = "no_room", Refusal, SERVICE_UNAVAILABLE, UNAVAILABLE, RETRY,
        "the limit on instances is reached";
    /// An upgraded connection reached its maximum lifetime.
    ///
    /// The lifetime is `--upgrade-timeout`, which defaults to the value of `--timeout`. The proxy closes the
    /// connections to both the client and the app. A WebSocket client first gets a close frame with code 1001.
    ///
    /// Status: none; it is only logged
    ///
    /// Retry: yes, on a new connection
    ///
    /// Remedy: Have the client reconnect, or raise `--upgrade-timeout`.
    UpgradeTimeout = "upgrade_timeout", Refusal, GATEWAY_TIMEOUT, DEADLINE_EXCEEDED, NO_RETRY,
        "the upgraded connection timed out";
    /// The revision was deleted while the request was held.
    ///
    /// Requests that are already at a pod finish normally.
    ///
    /// Retry: yes
    ///
    /// Remedy: Retry the request. It reaches the revision that replaced the deleted one, or gets `no_route` if there is
    /// none.
    RevisionRemoved = "revision_removed", Refusal, SERVICE_UNAVAILABLE, UNAVAILABLE, NO_RETRY,
        "the service was removed";
    /// The client wakes too many services.
    ///
    /// The client has already woken `--wakes-per-caller` services in the last second. An IPv6 /64 counts as one client.
    /// The counts are estimates, and can be too high when thousands of clients wake services at once. Requests for
    /// running or starting services are not limited.
    ///
    /// Retry: yes
    ///
    /// Remedy: If many clients share the address of a load balancer, list the load balancer in `--trusted-proxies`.
    WakeLimited = "wake_limited", Refusal, TOO_MANY_REQUESTS, UNAVAILABLE, RETRY,
        "too many services woken by this caller";
    /// The client disconnected before its response began.
    ///
    /// If the request was held, the app never sees it. If it was already at a pod, the app may still work on it. See
    /// docs/concepts/overload.md.
    ///
    /// Status: none; it is only logged
    ///
    /// Retry: yes if the request was held, otherwise if idempotent
    ///
    /// Remedy: If this code is frequent, your clients probably time out during the cold start. Raise their timeout, or
    /// keep a pod running with `--min-scale`.
    ClientGone = "client_gone", Refusal, BAD_REQUEST, UNAVAILABLE, NO_RETRY,
        "the client left";
    /// The request body stopped arriving.
    ///
    /// The client sent nothing for 60 s (by default) while the proxy was waiting for more of the body. The app has seen
    /// an aborted request or none.
    ///
    /// Retry: yes
    ///
    /// Remedy: If your clients pause for longer on purpose, raise `--body-timeout`.
    BodyTimeout = "body_timeout", Refusal, REQUEST_TIMEOUT, KEEPS_HTTP_STATUS, NO_RETRY,
        "the request body did not arrive in time";
    /// The service is held at zero for maintenance.
    ///
    /// Its ScaledService is paused and has no pods, so the request wakes nothing. `Retry-After` is 30 s. Static
    /// responses and the waiting page are still served. On one machine, `zeroscale sleep --force` refuses requests in
    /// this way until the pods have stopped.
    ///
    /// Retry: yes
    ///
    /// Remedy: Remove `spec.paused` and `spec.pausedReplicas`, and KEDA's annotations `autoscaling.keda.sh/paused` and
    /// `autoscaling.keda.sh/paused-replicas`.
    Paused = "paused", Refusal, SERVICE_UNAVAILABLE, KEEPS_HTTP_STATUS, NO_RETRY,
        "the service is paused";
    /// The request keeps coming back to the ingress.
    ///
    /// A route's upstream leads back to a Zeroscale ingress, directly or through other proxies. The ingress refuses a
    /// request whose `CDN-Loop` header already names `zeroscale` ten times.
    ///
    /// Retry: no
    ///
    /// Remedy: Check the endpoints of the route's upstream. On Kubernetes, look for an ExternalName Service that points
    /// at `zeroscale-ingress`, at a Gateway, or at a public host name of either.
    LoopDetected = "loop_detected", Refusal, LOOP_DETECTED, KEEPS_HTTP_STATUS, NO_RETRY,
        "the route leads back to this ingress";
    /// The route has an access check that cannot be enforced.
    ///
    /// The route refuses all requests, so that none skips the check. Its guards are invalid, its password file or
    /// Secret cannot be read, or its Ingress has an unsupported annotation that may control access. Guards on a Service
    /// or a ScaledService, where they are not read, have the same effect.
    ///
    /// Retry: after the route is corrected
    ///
    /// Remedy: Correct the field that the log names, or on Kubernetes the Event `RouteClosed`. See
    /// docs/reference/guards.md#invalid-guards and docs/moving/ingress-nginx.md#what-fails-closed.
    RouteClosed = "route_closed", Refusal, SERVICE_UNAVAILABLE, KEEPS_HTTP_STATUS, NO_RETRY,
        "the route's configuration cannot be carried out";
    /// The client's address is not allowed.
    ///
    /// The route's `allow` or `deny` list refuses it. On one machine, the lists also refuse an unlisted local proxy and
    /// other users' programs, whose clients are unknown.
    ///
    /// An activator also refuses its own node where the workload's NetworkPolicy does not admit that. See
    /// docs/kubernetes/security.md#networkpolicies.
    ///
    /// Retry: no
    ///
    /// Remedy: Compare `client` in the access log with the lists. If it is the address of a load balancer or a node,
    /// see docs/reference/guards.md.
    AddressDenied = "address_denied", Refusal, FORBIDDEN, KEEPS_HTTP_STATUS, NO_RETRY,
        "the client's address is not allowed";
    /// The client exceeds the route's rate limit.
    ///
    /// `Retry-After` is the period of the route's `rateLimit`. The status is 503 if the limit comes from
    /// ingress-nginx's `limit-rps` or `limit-rpm`.
    ///
    /// Status: 429 or 503
    ///
    /// Retry: yes
    ///
    /// Remedy: Slow the client down, or raise the limit's rate or burst. If all clients are refused at once, Zeroscale
    /// probably sees a proxy's address instead of theirs. See docs/reference/guards.md.
    RateLimited = "rate_limited", Refusal, TOO_MANY_REQUESTS, KEEPS_HTTP_STATUS, NO_RETRY,
        "too many requests from this client";
    /// The client has too many requests in progress.
    ///
    /// The route's `maxConnections` counts requests, not TCP connections. Each HTTP/2 stream and each WebSocket counts
    /// until its response ends. The status is 503 if the limit comes from ingress-nginx's `limit-connections`.
    ///
    /// Status: 429 or 503
    ///
    /// Retry: yes
    ///
    /// Remedy: Have the client send fewer requests at once, or raise the limit. See docs/reference/guards.md.
    TooManyConnections = "too_many_connections", Refusal, TOO_MANY_REQUESTS, KEEPS_HTTP_STATUS, RETRY,
        "too many requests of this client are in progress";
    /// The request body exceeds the route's limit.
    ///
    /// A request that declares a length above `maxBodySize` is refused at once. A streamed body is cut off at the
    /// limit, so the app may have seen its start, but never a complete request.
    ///
    /// Retry: no
    ///
    /// Remedy: Send a smaller body, or raise `maxBodySize`. See docs/reference/guards.md.
    BodyTooLarge = "body_too_large", Refusal, PAYLOAD_TOO_LARGE, KEEPS_HTTP_STATUS, NO_RETRY,
        "the request body is too large";
    /// The client must authenticate.
    ///
    /// The credentials for basic auth are missing or wrong, or the auth server responded with 401. If external auth has
    /// a sign-in URL, the response is a redirect to that URL.
    ///
    /// Status: 401 or 302
    ///
    /// Retry: with credentials
    ///
    /// Remedy: Sign in. If correct credentials are refused, check the route's password file or its auth server. See
    /// docs/reference/guards.md.
    Unauthorized = "unauthorized", Refusal, UNAUTHORIZED, KEEPS_HTTP_STATUS, NO_RETRY,
        "a user name and password are needed";
    /// The auth server denied the request.
    ///
    /// It responded with 403, whose body is not passed to the client.
    ///
    /// Retry: no
    ///
    /// Remedy: Look in the auth server's log for the rule that denied the request.
    AuthDenied = "auth_denied", Refusal, FORBIDDEN, KEEPS_HTTP_STATUS, NO_RETRY,
        "the auth server denied the request";
    /// The client could not be authenticated.
    ///
    /// The auth server was unreachable or too slow, has an address that the activator may not connect to, or responded
    /// with a status other than 2xx, 401 or 403. An auth URL with `$host` also fails if no rule of the request's host
    /// serves it.
    ///
    /// The other cause is load: too many requests were waiting for the auth server or for a password check.
    ///
    /// Retry: yes
    ///
    /// Remedy: For external auth, read the warning in the activator's log. For basic auth, lower the cost of the
    /// password hashes, or add a rate limit.
    AuthUnavailable = "auth_unavailable", Refusal, SERVICE_UNAVAILABLE, KEEPS_HTTP_STATUS, RETRY,
        "the auth server failed";
    /// There is no memory for another request of this service.
    ///
    /// Connections and requests have used up the activator's memory limit, and this service has used up its share of
    /// the reserve.
    ///
    /// Retry: yes
    ///
    /// Remedy: If `zeroscale_activator_memory_bytes` stays near four fifths of `zeroscale_activator_memory_limit_bytes`
    /// under ordinary load, add activators or raise the limit. See docs/reference/activator.md#memory.
    MemoryFull = "memory_full", Refusal, SERVICE_UNAVAILABLE, KEEPS_HTTP_STATUS, RETRY,
        "no memory is left for this service's requests";
    /// The client stopped reading its response.
    ///
    /// The client read nothing for 60 s (by default) while data was waiting, so the proxy reset its connection or
    /// HTTP/2 stream. The access log has the code under the key `aborted`.
    ///
    /// Status: none; it is only logged
    ///
    /// Retry: if idempotent
    ///
    /// Remedy: If your clients pause downloads for longer and cannot resume them, raise `--send-timeout`.
    SendTimeout = "send_timeout", LogOnly, REQUEST_TIMEOUT, KEEPS_HTTP_STATUS, NO_RETRY, "";
    /// A route redirects this request.
    ///
    /// The rule has a redirect, the route redirects plain HTTP to HTTPS, or the path lacks the trailing slash that an
    /// Ingress's path has.
    ///
    /// Status: 301, 302, 303, 307 or 308
    ///
    /// Remedy: If the redirect is not intended, find the route's name in the access log. If a redirect to HTTPS repeats
    /// endlessly, add the load balancer that terminates TLS to the trusted proxies. See docs/reference/routes.md.
    Redirect = "redirect", Local, FOUND, KEEPS_HTTP_STATUS, NO_RETRY, "";
    /// The service or its route has a fixed response for this path.
    ///
    /// The app did not see the request, so the response says nothing about the app's health.
    ///
    /// Status: as configured; 200 by default
    ///
    /// Remedy: To let the app respond, remove the path from the service's `staticResponses` or the route's `responses`.
    /// Requests for the path then wake the service. See docs/tasks/stays-awake.md#static-responses.
    StaticAnswer = "static_answer", Local, OK, KEEPS_HTTP_STATUS, NO_RETRY, "";
    /// A browser asked for a page while the service was starting.
    ///
    /// The service has a waiting page, and no pod became ready within a second. The app did not see the request. The
    /// page reloads by itself.
    ///
    /// Retry: yes
    ///
    /// Remedy: If the page does not go away, run `zeroscale why NAME`. If a program gets the page, remove `text/html`
    /// from its `Accept` header, and its request is held instead. See docs/tasks/slow-start.md#the-waiting-page.
    WaitingPage = "waiting_page", Local, SERVICE_UNAVAILABLE, KEEPS_HTTP_STATUS, NO_RETRY, "";
    /// Zeroscale responded to a CORS preflight.
    ///
    /// The request woke no service. If its origin is not allowed, the response has no `Access-Control-*` headers, and
    /// the browser does not send the actual request.
    ///
    /// Remedy: If a browser blocks a request that should be allowed, compare its origin, method and headers with the
    /// route's `cors`. See docs/reference/guards.md.
    CorsPreflight = "cors_preflight", Local, NO_CONTENT, KEEPS_HTTP_STATUS, NO_RETRY, "";
    /// Prometheus has scraped an activator that it found among a Service's endpoints.
    ///
    /// The response has no metrics, because a forwarded scrape would keep the service awake and mix the counters of
    /// different pods. Such a scrape is a GET with `X-Prometheus-Scrape-Timeout-Seconds` and no forwarding header,
    /// whose `Host` is an IP address with the service's activator port.
    ///
    /// Remedy: No action is needed, because Prometheus finds the pods as separate targets. A scrape by the Service's
    /// name or through an ingress does wake the service.
    DiscoveredScrape = "discovered_scrape", Local, OK, KEEPS_HTTP_STATUS, NO_RETRY, "";
    /// The request to the dashboard names a host that is not local.
    ///
    /// The `Host` header must be `localhost` or a loopback address, with any port. That keeps web sites from reading
    /// the dashboard through DNS rebinding.
    ///
    /// Retry: no
    ///
    /// Remedy: Open the address that `zeroscale ui` printed. For another machine, see
    /// docs/machine/security.md#the-dashboard.
    ForbiddenHost = "forbidden_host", Dashboard, FORBIDDEN, KEEPS_HTTP_STATUS, NO_RETRY, "";
    /// The request to the dashboard lacks its token.
    ///
    /// Every URL of the dashboard needs the query parameter `token`. The token is new at each start, so a bookmark
    /// stops working after a restart.
    ///
    /// Retry: no
    ///
    /// Remedy: Open the whole address that `zeroscale ui` printed.
    BadToken = "bad_token", Dashboard, FORBIDDEN, KEEPS_HTTP_STATUS, NO_RETRY, "";
    /// Too many pages of the dashboard are open.
    ///
    /// At most 32 pages get updates at a time. A page that is closed, stalled or in a background tab stops counting
    /// after 5 s.
    ///
    /// Retry: yes; the page retries by itself
    ///
    /// Remedy: Close a page, or start a second `zeroscale ui`.
    ViewersFull = "viewers_full", Dashboard, SERVICE_UNAVAILABLE, KEEPS_HTTP_STATUS, NO_RETRY, "";
    /// The request may not use this port, which is for the services on this machine.
    ///
    /// No guard applies to internal ports, so they refuse what a web page can send. A service's `ZEROSCALE_URL_NAME`
    /// refuses a `Host` that has its port and a name other than `localhost`, `*.localhost`, a loopback address,
    /// `host.docker.internal` or `host.containers.internal`. If the service has guards, it also refuses a browser's
    /// request from another origin.
    ///
    /// A pod's lease port refuses the same, and every request with `Origin`.
    ///
    /// Retry: no
    ///
    /// Remedy: Let pages call the service at `NAME.localhost` or at one of its `hosts`. An app that passes a visitor's
    /// request on to a `ZEROSCALE_URL_NAME` must keep the visitor's `Host`, or keep `X-Forwarded-For`, or leave out
    /// `Origin` and `Sec-Fetch-Site`. See docs/machine/security.md.
    InternalPort = "internal_port", Refusal, FORBIDDEN, KEEPS_HTTP_STATUS, NO_RETRY,
        "this port is internal, and takes no requests from web pages";
    /// A gRPC or Connect stream has lost its connection to the app.
    ///
    /// The response had begun. Then the app exited or closed the connection, or its pod was stopped while the stream
    /// was open.
    ///
    /// Status: none; the call ends with `UNAVAILABLE`
    ///
    /// Retry: if idempotent
    ///
    /// Remedy: Let the client open the stream again. If no release or scale-in explains it, look in the log for an exit
    /// of the app. See docs/tasks/grpc.md.
    StreamInterrupted = "stream_interrupted", Refusal, BAD_GATEWAY, UNAVAILABLE, NO_RETRY,
        "the connection to the app ended during the response";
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
    pub(crate) fn grpc_status(self) -> Option<&'static str> {
        self.row().grpc_status
    }

    /// The default of `Retry-After`.
    pub(crate) fn retry_after(self) -> Option<Duration> {
        self.row().retry_after
    }

    /// A refusal's default sentence for the client. The other kinds have none.
    pub(crate) fn text(self) -> &'static str {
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

    #[test]
    fn exactly_the_refusals_have_a_text() {
        for code in ReasonCode::ALL {
            assert_eq!(code.kind() == ReasonKind::Refusal, !code.text().is_empty(), "{code}");
        }
    }
}
