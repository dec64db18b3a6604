//! The guards that have to wait: the first check of a password, and the call to an external auth server.
//!
//! Both fail closed: a request is refused if its check cannot be made.

use super::context::{InboundRequest, Session};
use super::route::{self, Unverified};
use super::{admit_routed, client, guard, loops, memory, reject};
use crate::guards::limits::client_key;
use crate::guards::{Authority, LiveGuards};
use crate::routing::variables;
use http::header::{LOCATION, SET_COOKIE, WWW_AUTHENTICATE};
use http::{HeaderMap, HeaderName, HeaderValue, Request, Response, StatusCode, Uri};
use http_body_util::{BodyExt, Empty, Limited};
use http_proxy::body::Body;
use http_proxy::body::held::HeldMemory;
use http_proxy::body::request::RequestBody;
use http_proxy::message::fields::Field;
use http_proxy::message::headers;
use http_proxy::message::name::{Name, Names};
use http_proxy::message::reason_code::ReasonCode;
use http_proxy::message::request::RequestHead;
use http_proxy::message::response::Reply;
use http_proxy::message::spelling::is_same_name;
use http_proxy::server::refusal::Refusal;
use routes::guards::{AuthServer, ExternalAuth};
use std::future::poll_fn;
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// The result of a guard. `Err` is the response that stops the request.
type Check<T = ()> = Result<T, Box<Response<Body>>>;

/// The timeout of a call to an auth server. It is long enough for a server that scales from zero.
const TIMEOUT: Duration = Duration::from_secs(30);
/// The limits on reading an auth server's response body, which is read only so that the connection can be reused.
const BODY_BYTES_MAX: usize = 64 << 10;
const BODY_TIMEOUT: Duration = Duration::from_millis(100);
/// The headers that an auth server does not get, because they describe the client's body or connection.
const OMITTED_HEADERS: Names = Names::of(&[
    Name::Connection,
    Name::ContentLength,
    Name::ContentType,
    Name::Expect,
    Name::Te,
    Name::Trailer,
    Name::TransferEncoding,
    Name::Upgrade,
])
.and(headers::REVISION);

/// Authenticates the client. The request is refused if there is no memory for it to wait.
pub(super) async fn verify(session: &mut Session, unverified: &Unverified, request: &mut InboundRequest) -> Check {
    let Some(guards) = &unverified.rule.guards else { return Ok(()) };
    let Some(authority) = &guards.authority else { return Ok(()) };
    let bytes = memory::auth_bytes(request, guards.spec.external_auth.is_some());
    // No body is passed, because the body is not buffered until the client is authenticated.
    let mut held = HeldMemory::new(&authority.memory, bytes, None, request.interim.clone());
    tokio::select! {
        biased;
        _hold_error = poll_fn(|cx| held.poll_failed(cx)) => {}
        // The future is boxed when it is first polled, so that a refused request never takes the memory of a call.
        result = async { Box::pin(authenticate(session, unverified, guards, authority, &mut request.head)).await } => {
            return result;
        }
    }
    Err(unavailable(session, "too many requests are waiting to be authenticated"))
}

/// Checks the password and then asks the auth server, as far as the rule has these guards.
async fn authenticate(
    session: &mut Session,
    unverified: &Unverified,
    guards: &LiveGuards,
    authority: &Authority,
    head: &mut RequestHead,
) -> Check {
    if let Some(auth) = &guards.spec.basic_auth {
        let Some((credentials, users)) = guard::credentials(head).zip(auth.users.clone()) else {
            return Err(guard::challenge(session, guards, auth, head));
        };
        if !guards.verified.contains(&credentials) {
            let hasher = &session.activator.shared.hasher;
            let client = client_key(client::address(session, head));
            match hasher.verify(&unverified.rule.route.name, client, credentials, users, &guards.verified).await {
                Some(true) => {}
                Some(false) => return Err(guard::challenge(session, guards, auth, head)),
                None => return Err(unavailable(session, "too many passwords are waiting to be checked")),
            }
        }
    }
    let approval = match &guards.spec.external_auth {
        Some(auth) => Some((auth, ask_auth_server(session, unverified, authority, auth, head).await?)),
        None => None,
    };
    // The password is removed only now, so that the auth server has received it too.
    if guards.spec.basic_auth.is_some() {
        guard::remove_credentials(head);
    }
    if let Some((auth, response)) = approval {
        copy_response_headers(auth, &response, head);
    }
    Ok(())
}

/// Copies the configured headers from the auth server's response to the client's request.
fn copy_response_headers(auth: &ExternalAuth, response: &HeaderMap, head: &mut RequestHead) {
    // A header is removed even if the server did not send it, because otherwise a client could supply it.
    head.remove_if(|Field { spelled: sent, .. }| {
        auth.response_headers.iter().any(|name| is_same_name(name.as_ref(), sent))
    });
    for name in &auth.response_headers {
        for value in response.get_all(name) {
            head.append_header(name.as_str(), value.as_bytes());
        }
    }
}

/// Calls the auth server, and returns its response headers if it lets the request pass.
async fn ask_auth_server(
    session: &mut Session,
    unverified: &Unverified,
    authority: &Authority,
    auth: &ExternalAuth,
    head: &RequestHead,
) -> Check<HeaderMap> {
    let mut request = subrequest(session, auth, head);
    // The server's URL may lead back to this route.
    loops::add_pass(session, &mut request, loops::passes(head))?;
    let call = async {
        match &auth.server {
            AuthServer::SameHost => call_own_route(session, unverified, request).await,
            AuthServer::Remote(origin) => call_remote(session, authority, auth, origin, request).await,
        }
    };
    let result = timeout(TIMEOUT, call).await.unwrap_or_else(|_| Err("no response within 30 s".into()));
    let error = match result {
        Ok((status, server_headers)) if is_verdict(status) => {
            return apply_verdict(session, auth, head, status, server_headers);
        }
        Ok((status, _)) => format!("it responded with {status}"),
        Err(error) => error,
    };
    tracing::warn!(route = %unverified.rule.route.name, error, "the auth server failed");
    Err(unavailable(session, "the auth server failed"))
}

/// Returns whether an auth server's status allows or denies the request. Any other status is a failure of the server.
fn is_verdict(status: StatusCode) -> bool {
    status.is_success() || status == StatusCode::UNAUTHORIZED || status == StatusCode::FORBIDDEN
}

/// Returns the auth server's headers if it allows the request, or else the response for the client. The client gets
/// the server's cookies in both cases.
fn apply_verdict(
    session: &mut Session,
    auth: &ExternalAuth,
    head: &RequestHead,
    status: StatusCode,
    server_headers: HeaderMap,
) -> Check<HeaderMap> {
    session.guarded.get_or_insert_default().added_headers.extend(headers_named(&server_headers, SET_COOKIE));
    if status.is_success() {
        return Ok(server_headers);
    }
    if status == StatusCode::FORBIDDEN {
        return Err(Box::new(reject::by_policy(session, ReasonCode::AuthDenied)));
    }
    let mut response =
        reject::by_policy(session, Refusal::because(ReasonCode::Unauthorized, "the client must sign in"));
    if let Some(sign_in_url) = &auth.sign_in
        && let Ok(location) = HeaderValue::try_from(variables::expand(sign_in_url, head).into_bytes())
    {
        *response.status_mut() = StatusCode::FOUND;
        response.headers_mut().insert(LOCATION, location);
    } else {
        response.headers_mut().extend(headers_named(&server_headers, WWW_AUTHENTICATE));
    }
    Err(Box::new(response))
}

fn headers_named(server_headers: &HeaderMap, name: HeaderName) -> impl Iterator<Item = (HeaderName, HeaderValue)> {
    server_headers.get_all(&name).into_iter().map(move |value| (name.clone(), value.clone()))
}

/// Builds the request to the auth server. It has the client's headers, and the headers in which nginx and Traefik
/// describe the original request.
fn subrequest(session: &Session, auth: &ExternalAuth, head: &RequestHead) -> RequestHead {
    let mut request = head.clone();
    request.method = auth.method.clone();
    request.set_target(&variables::expand(&auth.target, head));
    request.remove(OMITTED_HEADERS);
    let scheme = if variables::is_https(head) { "https" } else { "http" };
    let url = format!("{scheme}://{}{}", head.host(), head.target());
    let client = client::address(session, head).to_string();
    let method = head.method.as_str();
    let target = head.target();
    let describing_headers = [
        ("x-original-url", url.as_str()),
        ("x-original-uri", target),
        ("x-original-method", method),
        ("x-forwarded-uri", target),
        ("x-forwarded-method", method),
        ("x-auth-request-redirect", target),
        // Auth servers choose their policy by the host, so a value that a trusted proxy has passed on is replaced.
        ("x-forwarded-host", head.host()),
        ("x-real-ip", &client),
        ("x-forwarded-for", &client),
    ];
    request.remove_if(|Field { spelled: sent, .. }| {
        describing_headers.iter().any(|(name, _)| is_same_name(name.as_bytes(), sent))
    });
    for (name, value) in describing_headers {
        request.append_header(name, value.as_bytes());
    }
    request
}

/// Sends the request to an auth server at another origin.
async fn call_remote(
    session: &Session,
    authority: &Authority,
    auth: &ExternalAuth,
    origin: &str,
    mut head: RequestHead,
) -> Result<(StatusCode, HeaderMap), String> {
    let uri: Uri = format!("{origin}{}", head.target()).parse().map_err(|_| "its URL is invalid for this request")?;
    head.remove(Name::OriginalHost);
    // HTTP/2 may split the cookies over several fields, and HTTP/1.1 may not.
    head.join_cookies();
    let mut request = Request::new(Empty::new());
    *request.method_mut() = head.method.clone();
    *request.uri_mut() = uri;
    *request.headers_mut() = head.to_map();
    let allowed = &session.activator.shared.config.auth_servers;
    let response = authority.client.send(request, allowed, &auth.namespace).await?;
    let (head, body) = response.into_parts();
    discard(body).await;
    Ok((head.status, head.headers))
}

/// Passes the request through this port's routes, so the auth server may be a service that scales to zero.
async fn call_own_route(
    client_session: &Session,
    unverified: &Unverified,
    mut head: RequestHead,
) -> Result<(StatusCode, HeaderMap), String> {
    let activator = client_session.activator.clone();
    let downstream = client_session.downstream.clone();
    let mut session = Session::new(activator, downstream, Instant::now());
    let routed = route::for_auth(&mut session, unverified, &mut head)?;
    let request = InboundRequest { head, body: RequestBody::Empty, interim: None, upgrade: None };
    let Reply { head, body } = admit_routed(session, routed, request).await.into_reply().await;
    // Only the auth server may let a request pass. A reason code marks a response that Zeroscale has generated, such as
    // a static response for the server's path.
    if let Some(reason) = head.get(Name::Reason) {
        return Err(format!("its route responded with the reason {:?}", String::from_utf8_lossy(reason)));
    }
    discard(body).await;
    Ok((head.status(), head.to_map()))
}

/// Makes a brief attempt to read a response's body to its end.
async fn discard(body: impl http_body::Body<Error: std::error::Error + Send + Sync + 'static>) {
    let _ = timeout(BODY_TIMEOUT, Limited::new(body, BODY_BYTES_MAX).collect()).await;
}

fn unavailable(session: &Session, text: &'static str) -> Box<Response<Body>> {
    Box::new(reject::by_policy(session, Refusal::because(ReasonCode::AuthUnavailable, text)))
}
