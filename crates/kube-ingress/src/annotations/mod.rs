//! Reads an Ingress's annotations. Each of ingress-nginx's is carried out or reported, and one that
//! may control access closes the routes if it cannot be carried out.

mod guards;
pub mod own;
pub mod reader;
mod snippets;
mod unsupported;

use crate::canary::Canary;
use crate::{Problem, Reason};
use http::StatusCode;
use reader::{Reader, flag, parse};
use routes::guards::Guards;
use routes::pattern::Pattern;
use routes::rule::{Rewrite, Rule};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// ingress-nginx leaves such paths without auth and redirect, so that certificates can be issued.
const ACME: &str = "/.well-known/acme-challenge";

/// ingress-nginx raises a smaller total to this.
const WEIGHT_TOTAL_MIN: u32 = 100;

#[derive(Default, PartialEq)]
pub(super) struct Annotations {
    /// It has some of ingress-nginx's, so its paths mean what they mean there.
    pub(super) is_nginx: bool,
    pub(super) guards: Option<Arc<Guards>>,
    /// Other Ingresses' rules for its hosts are closed too.
    pub(super) closes_hosts: bool,
    use_regex: bool,
    rewrite_target: Option<String>,
    redirect: Option<Arc<Rewrite>>,
    read_timeout: Option<Duration>,
    send_timeout: Option<Duration>,
    pub(super) is_grpc: bool,
    pub(super) canary: Option<Canary>,
    pub(super) problems: Vec<Problem>,
}

impl Annotations {
    pub(super) fn read(all: &BTreeMap<String, String>, namespace: &str) -> Annotations {
        let reader = &mut Reader::new(all);
        let is_nginx = !reader.unread.is_empty();
        let mut guards = guards::read(reader, namespace);
        match own::guards(all, namespace) {
            Ok(own) if own == Guards::default() => {}
            Ok(own) => {
                guards = merge(own, guards).unwrap_or_else(|field| {
                    reader.problems.push(Problem::closing(
                        "zeroscale.dev/guards",
                        format_args!("an annotation of ingress-nginx sets {field} too"),
                    ));
                    Guards::default()
                })
            }
            Err(problem) => reader.problems.push(problem),
        }
        reader
            .unread
            .retain(|name, value| !(value.is_empty() && ["rewrite-target", "backend-protocol"].contains(name)));
        let rewrite_target = reader.vital("rewrite-target", |text| Rewrite::new(None, text).map(|_| text.to_owned()));
        let mut read = Annotations {
            is_nginx,
            use_regex: reader.flag("use-regex") == Some(true),
            rewrite_target,
            redirect: redirect(reader, "temporal", StatusCode::FOUND)
                .or_else(|| redirect(reader, "permanent", StatusCode::MOVED_PERMANENTLY)),
            read_timeout: reader.optional("proxy-read-timeout", seconds),
            send_timeout: reader.optional("proxy-send-timeout", seconds),
            is_grpc: reader.vital("backend-protocol", is_grpc).unwrap_or(false),
            canary: canary(reader),
            ..Annotations::default()
        };
        reader.problems.extend(own::unknown(all));
        read.closes_hosts = unsupported::report(reader, all);
        read.problems = std::mem::take(&mut reader.problems);
        // Only so many become Events.
        read.problems.sort_by_key(|problem| problem.reason != Reason::RouteClosed);
        read.guards = match read.problems.first() {
            Some(problem) if problem.reason == Reason::RouteClosed => Some(Guards::closed()),
            _ => (guards != Guards::default()).then(|| Arc::new(guards)),
        };
        read
    }

    /// A rule with all but its match and backends. `pattern` is the path, if that is a regular expression.
    pub(super) fn rule(&self, path: &str, pattern: Option<&Pattern>, guards: Option<&Arc<Guards>>) -> Rule {
        let guards = guards.map(|guards| match self.is_nginx && path.starts_with(ACME) {
            true => Arc::new(Guards {
                basic_auth: None,
                external_auth: None,
                https_redirect: None,
                ..Guards::clone(guards)
            }),
            false => guards.clone(),
        });
        // As in ingress-nginx, a path that equals its target is left alone. A default backend has no pattern.
        let target = self.rewrite_target.as_ref().filter(|target| *target != path && pattern.is_some());
        let rewrite = target.and_then(|target| Rewrite::new(pattern.cloned(), target).ok().map(Arc::new));
        Rule {
            guards,
            rewrite: self.redirect.clone().or(rewrite),
            read_timeout: self.read_timeout,
            send_timeout: self.send_timeout,
            sends_scheme: self.is_nginx,
            ..Rule::default()
        }
    }

    /// True if they make a regular expression of this path. In ingress-nginx that makes one of every path of its host.
    pub(super) fn asks_for_regex(&self, path: &str) -> bool {
        self.use_regex || self.rewrite_target.as_ref().is_some_and(|target| target != path)
    }

    /// True if they can do so for some path.
    pub(super) fn may_ask_for_regex(&self) -> bool {
        self.use_regex || self.rewrite_target.is_some()
    }

    /// True if its hosts' unmatched requests stay there, rather than going to a wildcard or another default backend.
    pub(super) fn keeps_hosts(&self) -> bool {
        self.canary.is_none() && (self.is_nginx || self.controls_access())
    }

    pub(super) fn controls_access(&self) -> bool {
        self.guards.as_ref().is_some_and(|guards| guards.controls_access())
    }

    /// True if a canary has an access check that its main Ingress lacks.
    pub(super) fn checks_more_than(&self, main: &Annotations) -> bool {
        let Some(own) = &self.guards else { return false };
        let main = main.guards.as_deref().cloned().unwrap_or_default();
        let is_covered = (main.closed || !own.closed)
            && agrees(&own.allow, &main.allow)
            && agrees(&own.deny, &main.deny)
            && agrees(&own.basic_auth, &main.basic_auth)
            && agrees(&own.external_auth, &main.external_auth)
            && own.responses.iter().all(|response| main.responses.contains(response));
        !is_covered
    }

    /// True if a canary's annotations ask for nothing that its main Ingress does not do.
    pub(super) fn adds_nothing_to(&self, main: &Annotations) -> bool {
        let main_guards = main.guards.as_deref().cloned().unwrap_or_default();
        let adds_no_guard = self.guards.as_ref().is_none_or(|own| {
            agrees(&own.https_redirect, &main_guards.https_redirect)
                && own.rate_limits.iter().all(|limit| main_guards.rate_limits.contains(limit))
                && agrees(&own.max_connections, &main_guards.max_connections)
                && agrees(&own.unlimited, &main_guards.unlimited)
                && agrees(&own.cors, &main_guards.cors)
                && agrees(&own.max_body_bytes, &main_guards.max_body_bytes)
        });
        adds_no_guard
            && !self.checks_more_than(main)
            && agrees(&self.rewrite_target, &main.rewrite_target)
            && agrees(&self.redirect, &main.redirect)
            && agrees(&self.read_timeout, &main.read_timeout)
            && agrees(&self.send_timeout, &main.send_timeout)
    }
}

fn agrees<T: PartialEq>(own: &Option<T>, main: &Option<T>) -> bool {
    own.is_none() || own == main
}

/// Fails with the guard that both set.
fn merge(own: Guards, nginx: Guards) -> Result<Guards, &'static str> {
    fn one<T>(field: &'static str, own: Option<T>, nginx: Option<T>) -> Result<Option<T>, &'static str> {
        if own.is_some() && nginx.is_some() { Err(field) } else { Ok(own.or(nginx)) }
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

/// Without the redirect, its backend would get requests that it has never had.
fn redirect(reader: &mut Reader<'_>, kind: &str, default: StatusCode) -> Option<Arc<Rewrite>> {
    let name = format!("{kind}-redirect");
    let url = reader.text(&name)?;
    let status = reader.optional(&format!("{name}-code"), |text| {
        let status = parse(text, "a status").ok().filter(StatusCode::is_redirection);
        status.ok_or_else(|| format!("{text:?} is not the status of a redirect"))
    });
    // The final `?` keeps the request's query off it.
    let target = format!("{url}?").parse().map_err(|error: String| reader.close(&name, &error)).ok()?;
    Some(Arc::new(Rewrite { pattern: None, target, redirect: status.or(Some(default)) }))
}

/// ingress-nginx takes a number alone, but people write a unit too.
fn seconds(text: &str) -> Result<Duration, String> {
    if text.ends_with(|it: char| it.is_ascii_digit())
        && let Ok(duration) = model::duration::parse(&format!("{text}s"))
    {
        return Ok(duration);
    }
    model::duration::parse(text)
}

/// Plain HTTP to a backend that expects TLS would show its requests on the network.
fn is_grpc(protocol: &str) -> Result<bool, String> {
    match protocol.to_ascii_uppercase().as_str() {
        "HTTP" => Ok(false),
        "GRPC" => Ok(true),
        _ => Err(format!("{protocol:?} is not supported, only HTTP and GRPC")),
    }
}

fn canary(reader: &mut Reader<'_>) -> Option<Canary> {
    // A canary that is taken for a main Ingress could get all requests.
    reader.unread.retain(|name, value| !(*name == "canary" && value.is_empty()));
    let is_canary = flag(reader.unread.remove("canary")?).map_err(|error| reader.close("canary", &error));
    if is_canary == Ok(false) {
        return None;
    }
    let total = reader.count("canary-weight-total").unwrap_or(WEIGHT_TOTAL_MIN);
    if total < WEIGHT_TOTAL_MIN {
        reader.ignore("canary-weight-total", &format!("{total} is less than {WEIGHT_TOTAL_MIN}"));
    }
    let total = total.max(WEIGHT_TOTAL_MIN);
    let weight = reader.count("canary-weight").unwrap_or(0).min(total);
    let mut canary = Canary::new(weight, total);
    if let Some(name) = reader.optional("canary-by-header", |name| parse(name, "a header name")) {
        let is_matched = ["canary-by-header-value", "canary-by-header-pattern"]
            .map(|it| reader.unread.get(it).is_some_and(|it| !it.is_empty()));
        match is_matched {
            [true, _] => reader.optional("canary-by-header-value", |value| canary.by_header_value(name, value)),
            [_, true] => reader.optional("canary-by-header-pattern", |text| canary.by_header_pattern(name, text)),
            _ => canary.by_header(&name).ok(),
        };
    }
    reader.optional("canary-by-cookie", |name| canary.by_cookie(name));
    Some(canary)
}
