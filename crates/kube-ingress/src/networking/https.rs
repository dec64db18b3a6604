//! The redirect to HTTPS on a host that is listed under `tls`.

use crate::{Problem, Reason, Translation};
use routes::guards::{Guards, HttpsRedirect};
use routes::rule::Route;
use std::sync::Arc;

/// Redirects the rules with a login even while the host's certificate is missing.
pub(super) fn keep_passwords_encrypted(route: &mut Arc<Route>, result: &mut Translation) {
    for index in 0..route.rules.len() {
        let Some(guards) = route.rules[index].guards.clone() else { continue };
        if guards.https_redirect == Some(HttpsRedirect::Never) {
            let text = "the redirect to HTTPS is turned off, so the password is also asked for over plain HTTP";
            result.warnings.push(Problem::new(Reason::ClearTextPassword, text));
        }
        if needs_redirect(&guards) {
            replace_guards(
                route,
                &guards,
                Guards { https_redirect: Some(HttpsRedirect::Always), ..Guards::clone(&guards) },
            );
        }
    }
}

fn needs_redirect(guards: &Guards) -> bool {
    match guards.https_redirect {
        Some(HttpsRedirect::Always | HttpsRedirect::Never) => false,
        Some(HttpsRedirect::WithCertificate) => guards.basic_auth.is_some() || guards.external_auth.is_some(),
        None => guards.basic_auth.is_some(),
    }
}

/// Rules that shared their guards still do, and with them the passwords that were verified.
fn replace_guards(route: &mut Arc<Route>, old: &Arc<Guards>, new: Guards) {
    let new = Arc::new(new);
    for rule in &mut Arc::make_mut(route).rules {
        if rule.guards.as_ref().is_some_and(|guards| Arc::ptr_eq(guards, old)) {
            rule.guards = Some(new.clone());
        }
    }
}
