//! Reads an Ingress's annotations. Each of ingress-nginx's is carried out or reported, and one that
//! may control access *closes* the routes if it cannot be carried out: they then refuse all requests.

pub(crate) mod affinity;
mod canary;
mod directives;
mod guards;
pub mod own;
pub mod reader;
mod snippets;
mod unsupported;

use crate::backend_ref::BackendProtocol;
use crate::canary::Canary;
use crate::{Problem, Reason};
use affinity::SessionCookie;
use http::StatusCode;
use reader::{Reader, flag, parse};
use routes::guards::Guards;
use routes::pattern::Pattern;
use routes::rule::{Rewrite, Rule};
use snippets::Snippets;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// ingress-nginx leaves such paths without auth and redirect, so that certificates can be issued.
pub(crate) const ACME: &str = "/.well-known/acme-challenge";

#[derive(Default, PartialEq)]
pub(super) struct Annotations {
    /// Whether the Ingress has any annotation of ingress-nginx. Its paths then mean what they mean there.
    pub(super) is_nginx: bool,
    pub(super) guards: Option<Arc<Guards>>,
    /// Whether the rules that other Ingresses have for this one's hosts are closed too.
    pub(super) closes_hosts: bool,
    use_regex: bool,
    rewrite_target: Option<String>,
    redirect: Option<Arc<Rewrite>>,
    read_timeout: Option<Duration>,
    send_timeout: Option<Duration>,
    pub(super) protocol: BackendProtocol,
    /// Whether the Ingress turns off the redirect to HTTPS that its hosts may have by default.
    pub(super) declines_https: bool,
    session_cookie: Option<SessionCookie>,
    pub(super) snippets: Snippets,
    pub(super) canary: Option<Canary>,
    pub(super) problems: Vec<Problem>,
}

impl Annotations {
    /// Each step takes its annotations out of the reader, and the last reports those that are left.
    pub(super) fn read(all: &BTreeMap<String, String>, namespace: &str) -> Annotations {
        let reader = &mut Reader::new(all);
        let is_nginx = !reader.unread.is_empty();
        let snippets = Snippets::read(reader);
        let mut guards = read_guards(reader, all, namespace);
        guards.max_body_bytes = guards.max_body_bytes.or(snippets.location.max_body_bytes);

        reader.skip_if_empty("rewrite-target");
        let mut annotations = Annotations {
            is_nginx,
            rewrite_target: reader.or_close("rewrite-target", valid_target),
            use_regex: reader.flag("use-regex") == Some(true),
            redirect: redirect(reader, "temporal", StatusCode::FOUND)
                .or_else(|| redirect(reader, "permanent", StatusCode::MOVED_PERMANENTLY)),
            read_timeout: reader.or_ignore("proxy-read-timeout", seconds).or(snippets.location.read_timeout),
            send_timeout: reader.or_ignore("proxy-send-timeout", seconds).or(snippets.location.send_timeout),
            protocol: backend_protocol(reader),
            declines_https: declines_https(all, &guards),
            session_cookie: SessionCookie::read(reader),
            snippets,
            canary: canary::read(reader),
            ..Annotations::default()
        };
        reader.problems.extend(own::unknown(all));
        let has_unsupported_host_check = unsupported::report(reader, all);
        annotations.closes_hosts = has_unsupported_host_check || annotations.snippets.closes_hosts;

        let (closing, others): (Vec<_>, Vec<_>) =
            reader.problems.drain(..).partition(|problem| problem.reason == Reason::RouteClosed);
        if !closing.is_empty() {
            annotations.guards = Some(Guards::closed());
        } else if guards != Guards::default() {
            annotations.guards = Some(Arc::new(guards));
        }
        // The problems that close the routes come first, because only the first few problems become Events.
        annotations.problems = [closing, others].concat();
        annotations
    }

    /// Returns the rule for a path, without its match and backends. `pattern` is the path, if that is a regular expression.
    pub(super) fn rule(&self, path: &str, pattern: Option<&Pattern>, guards: Option<&Arc<Guards>>) -> Rule {
        let is_challenge = self.is_nginx && path.starts_with(ACME);
        Rule {
            guards: if is_challenge { guards.map(for_challenge) } else { guards.cloned() },
            rewrite: self.redirect.clone().or_else(|| self.rewrite(path, pattern?)),
            read_timeout: self.read_timeout,
            send_timeout: self.send_timeout,
            sends_scheme: self.is_nginx,
            sessions: self.session_cookie.as_ref().map(|cookie| Arc::new(cookie.for_rule(path))),
            ..self.snippets.location.to_rule()
        }
    }

    /// As in ingress-nginx, a path that equals its target is left alone.
    fn rewrite(&self, path: &str, pattern: &Pattern) -> Option<Arc<Rewrite>> {
        let target = self.rewrite_target.as_ref().filter(|target| *target != path)?;
        Rewrite::new(Some(pattern.clone()), target).ok().map(Arc::new)
    }

    /// Whether the annotations make this path a regular expression. ingress-nginx then treats every path of the host as
    /// a regular expression.
    pub(super) fn asks_for_regex(&self, path: &str) -> bool {
        self.use_regex || self.rewrite_target.as_ref().is_some_and(|target| target != path)
    }

    /// Whether [`Annotations::asks_for_regex`] holds for some path.
    pub(super) fn may_ask_for_regex(&self) -> bool {
        self.use_regex || self.rewrite_target.is_some()
    }

    /// Whether a request that matches no path stays with the Ingress's host, and goes to no wildcard or other default backend.
    pub(super) fn keeps_hosts(&self) -> bool {
        self.canary.is_none() && (self.is_nginx || self.controls_access())
    }

    pub(super) fn controls_access(&self) -> bool {
        self.guards.as_ref().is_some_and(|guards| guards.controls_access())
    }
}

/// Whether `ssl-redirect` or our own `httpsRedirect` is false.
fn declines_https(all: &BTreeMap<String, String>, guards: &Guards) -> bool {
    // This needs a new reader, because `read_guards` has taken the annotation out of the first.
    let by_nginx = Reader::new(all).flag("ssl-redirect") == Some(false);
    // `httpsRedirect: false` parses to `None`, like a missing key. With basic auth it parses to `Never`, which turns
    // the redirect off by itself.
    let by_guards = own::mentions_redirect(all) && guards.https_redirect.is_none();
    by_nginx || by_guards
}

fn for_challenge(guards: &Arc<Guards>) -> Arc<Guards> {
    Arc::new(Guards { basic_auth: None, external_auth: None, https_redirect: None, ..Guards::clone(guards) })
}

fn valid_target(text: &str) -> Result<String, String> {
    Rewrite::new(None, text)?;
    Ok(text.to_owned())
}

/// Reads the guards from ingress-nginx's annotations and from ours. An error adds a problem that closes the routes.
fn read_guards(reader: &mut Reader<'_>, all: &BTreeMap<String, String>, namespace: &str) -> Guards {
    let of_nginx = guards::read(reader, namespace);
    let merged = own::guards(all, namespace).and_then(|own| merge(own, of_nginx));
    merged.unwrap_or_else(|problem| {
        reader.problems.push(problem);
        Guards::default()
    })
}

/// Combines our guards with those of ingress-nginx's annotations. The error names a guard that both set.
fn merge(own: Guards, nginx: Guards) -> Result<Guards, Problem> {
    fn one<T>(field: &'static str, own: Option<T>, nginx: Option<T>) -> Result<Option<T>, Problem> {
        if own.is_some() && nginx.is_some() {
            return Err(Problem::closing(
                "zeroscale.dev/guards",
                format!("an annotation of ingress-nginx sets {field} too"),
            ));
        }
        Ok(own.or(nginx))
    }
    Ok(Guards {
        allow: one("allow", own.allow, nginx.allow)?,
        deny: one("deny", own.deny, nginx.deny)?,
        https_redirect: own.https_redirect.or(nginx.https_redirect),
        rate_limits: [own.rate_limits, nginx.rate_limits].concat(),
        max_connections: one("maxConnections", own.max_connections, nginx.max_connections)?,
        responses: own.responses,
        cors: one("cors", own.cors, nginx.cors)?,
        max_body_bytes: one("maxBodySize", own.max_body_bytes, nginx.max_body_bytes)?,
        basic_auth: one("basicAuth", own.basic_auth, nginx.basic_auth)?,
        external_auth: one("externalAuth", own.external_auth, nginx.external_auth)?,
        ..nginx
    })
}

/// Reads a redirect. An invalid one closes the routes, because the backend would get requests that it has never had.
fn redirect(reader: &mut Reader<'_>, kind: &str, default: StatusCode) -> Option<Arc<Rewrite>> {
    let name = format!("{kind}-redirect");
    let url = reader.text(&name)?;
    let status = reader.or_ignore(&format!("{name}-code"), |text| {
        let status = parse(text, "a status").ok().filter(StatusCode::is_redirection);
        status.ok_or_else(|| format!("{text:?} is not the status of a redirect"))
    });
    // The final `?` keeps the request's query from being appended to the URL.
    match format!("{url}?").parse() {
        Ok(target) => Some(Arc::new(Rewrite { pattern: None, target, redirect: Some(status.unwrap_or(default)) })),
        Err(error) => {
            reader.close(&name, &error);
            None
        }
    }
}

/// ingress-nginx takes a number alone, but people write a unit too.
fn seconds(text: &str) -> Result<Duration, String> {
    if text.ends_with(|last: char| last.is_ascii_digit())
        && let Ok(duration) = model::duration::parse(&format!("{text}s"))
    {
        return Ok(duration);
    }
    model::duration::parse(text)
}

/// Reads the protocol. An unknown one closes the routes, because clear text to a backend that expects TLS would show its
/// requests on the network.
fn backend_protocol(reader: &mut Reader<'_>) -> BackendProtocol {
    let text = reader.text("backend-protocol").unwrap_or("HTTP");
    let protocol = match text.to_ascii_uppercase().as_str() {
        "HTTP" => return BackendProtocol::Http,
        "GRPC" => return BackendProtocol::Grpc,
        "HTTPS" => BackendProtocol::Https,
        "GRPCS" => BackendProtocol::Grpcs,
        _ => {
            reader.close("backend-protocol", &format!("{text:?} is not supported, only HTTP, HTTPS, GRPC and GRPCS"));
            return BackendProtocol::Http;
        }
    };
    if reader.text("proxy-ssl-secret").is_some() {
        reader.close("proxy-ssl-secret", "Zeroscale neither verifies a backend nor shows it a certificate");
    }
    if reader
        .text("proxy-ssl-verify")
        .is_some_and(|value| !value.eq_ignore_ascii_case("off") && flag(value) != Ok(false))
    {
        reader.close("proxy-ssl-verify", "Zeroscale does not verify a backend's certificate");
    }
    protocol
}
