//! Decides which rules of a host redirect to HTTPS.
//!
//! With the chart's `httpsRedirect`, the host's `tls` sections decide, as in ingress-nginx. Without it, a rule redirects
//! only if its Ingress asks for that or has a login.

use super::IngressInfo;
use super::host_facts::TlsSection;
use super::neighbours::Neighbours;
use crate::annotations::ACME;
use crate::hosts::covering;
use crate::sources::{Lookup, tls_key};
use crate::{Problem, Reason, Translation};
use routes::Host;
use routes::guards::{Guards, HttpsRedirect};
use routes::rule::Route;
use std::sync::Arc;

/// Sets `https_redirect` in the guards of each rule of `route`, which the Ingress `own` has for `host`.
pub(super) fn set_redirects(
    own: &IngressInfo,
    host: &Host,
    neighbours: &Neighbours<'_>,
    route: &mut Arc<Route>,
    lookup: &mut Lookup<'_>,
    result: &mut Translation,
) {
    let follows_nginx = lookup.sources.options.redirects_to_https;
    let tls = if follows_nginx { tls_section(own, host, lookup) } else { TlsSection::Absent };
    let is_https_host = tls == TlsSection::ListsHost || neighbours.has_tls();
    let default = match tls {
        TlsSection::ListsHost => Some(HttpsRedirect::ExceptChallenges),
        // ingress-nginx makes up a certificate for such a host. Without one, the redirect would break the site.
        TlsSection::ForOtherHosts => Some(HttpsRedirect::WithCertificate),
        TlsSection::Absent => None,
    };
    let no_guards = Guards::default();
    // Equal guards get one `Arc`, so that their rules share the cache of verified passwords.
    let mut last_changed = None::<Arc<Guards>>;
    for index in 0..route.rules.len() {
        let rule = &route.rules[index];
        let guards = rule.guards.as_deref().unwrap_or(&no_guards);
        let is_exempt = own.annotations().declines_https || rule.matches[0].path_text().starts_with(ACME);
        let is_fixed = matches!(guards.https_redirect, Some(HttpsRedirect::Always | HttpsRedirect::Never));
        let redirect = if is_https_host && login_needs_https(guards) {
            Some(HttpsRedirect::Always)
        } else if follows_nginx && !is_fixed {
            default.filter(|_| !is_exempt)
        } else {
            guards.https_redirect
        };
        // Only guards with basic auth ever have `Never`, so such a rule asks for a password.
        if (is_https_host || default.is_some()) && redirect == Some(HttpsRedirect::Never) {
            let text = "the redirect to HTTPS is turned off, so the password is also asked for over plain HTTP";
            result.warnings.push(Problem::new(Reason::ClearTextPassword, text));
        }
        if redirect != guards.https_redirect {
            let changed = Guards { https_redirect: redirect, ..guards.clone() };
            if last_changed.as_deref() != Some(&changed) {
                last_changed = Some(Arc::new(changed));
            }
            Arc::make_mut(route).rules[index].guards.clone_from(&last_changed);
        }
    }
}

/// Whether the guards have a login that must redirect even while the host's certificate is missing. Basic auth must
/// unless it has opted out. External auth must only if it would redirect once the certificate is there.
fn login_needs_https(guards: &Guards) -> bool {
    let by_basic_auth = guards.basic_auth.is_some() && guards.https_redirect != Some(HttpsRedirect::Never);
    let by_external_auth =
        guards.external_auth.is_some() && guards.https_redirect == Some(HttpsRedirect::WithCertificate);
    by_basic_auth || by_external_auth
}

/// Returns what the Ingresses of the host, and of its wildcard, say of it under `tls`.
fn tls_section(own: &IngressInfo, host: &Host, lookup: &mut Lookup<'_>) -> TlsSection {
    if *host == Host::Any {
        return TlsSection::Absent;
    }
    let in_own = own.tls_section(host);
    if in_own == TlsSection::ListsHost {
        return in_own;
    }
    let in_servers = covering(host).map(|host| {
        lookup.depend_on_ingresses(tls_key(&host));
        lookup.host(&host, own).server_of(own).tls
    });
    in_servers.fold(in_own, TlsSection::max)
}
