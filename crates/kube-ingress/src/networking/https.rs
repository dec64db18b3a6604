//! Decides which rules of a host redirect to HTTPS.
//!
//! With the chart's `httpsRedirect`, the host's `tls` sections decide, as in ingress-nginx. Without it, a rule redirects
//! only if its Ingress asks for that or has a login.

use super::IngressInfo;
use super::neighbours::Neighbours;
use crate::annotations::ACME;
use crate::hosts::covering;
use crate::sources::Lookup;
use crate::{Problem, Reason, Translation};
use routes::Host;
use routes::guards::{Guards, HttpsRedirect};
use routes::rule::Route;
use std::sync::Arc;

pub(super) fn set_redirects(
    own: &IngressInfo,
    host: &Host,
    neighbours: &Neighbours<'_>,
    route: &mut Arc<Route>,
    lookup: &mut Lookup<'_>,
    result: &mut Translation,
) {
    let is_on_by_default = lookup.sources.options.redirects_to_https;
    let has_tls = neighbours.has_tls() || (is_on_by_default && has_tls_section(own, host, lookup));
    let no_guards = Guards::default();
    // Rules that shared their guards still do, and with them the passwords that were verified.
    let mut shared = None::<Arc<Guards>>;
    for index in 0..route.rules.len() {
        let rule = &route.rules[index];
        let guards = rule.guards.as_deref().unwrap_or(&no_guards);
        let has_login = guards.basic_auth.is_some() || guards.external_auth.is_some();
        let is_exempt = own.annotations().declines_https || rule.matches[0].path_text().starts_with(ACME);
        let redirect = match guards.https_redirect {
            Some(HttpsRedirect::Always | HttpsRedirect::Never) => guards.https_redirect,
            // Credentials are not asked for in clear text, even while the certificate is missing.
            None if has_tls && guards.basic_auth.is_some() => Some(HttpsRedirect::Always),
            Some(HttpsRedirect::WithCertificate) if has_tls && has_login => Some(HttpsRedirect::Always),
            as_written if !is_on_by_default => as_written,
            _ => (has_tls && !is_exempt).then_some(HttpsRedirect::ExceptChallenges),
        };
        if has_tls && redirect == Some(HttpsRedirect::Never) {
            let text = "the redirect to HTTPS is turned off, so the password is also asked for over plain HTTP";
            result.warnings.push(Problem::new(Reason::ClearTextPassword, text));
        }
        if redirect != guards.https_redirect {
            let changed = Guards { https_redirect: redirect, ..guards.clone() };
            if shared.as_deref() != Some(&changed) {
                shared = Some(Arc::new(changed));
            }
            Arc::make_mut(route).rules[index].guards.clone_from(&shared);
        }
    }
}

/// Whether any Ingress of the host, or of its wildcard, has a `tls` section. The section need not list the host.
fn has_tls_section(own: &IngressInfo, host: &Host, lookup: &mut Lookup<'_>) -> bool {
    if *host == Host::Any {
        return false;
    }
    if own.has_tls_section() {
        return true;
    }
    let reserves_hosts = lookup.sources.options.reserves_hosts;
    let mut peers = covering(host).flat_map(|host| lookup.ingresses_with_tls(&host));
    peers.any(|peer| peer.annotations().canary.is_none() && (!reserves_hosts || peer.shares_namespace(&own.id)))
}
