//! Reads the `canary-*` annotations, and compares a canary's other annotations with those of its main Ingress.

use super::Annotations;
use super::reader::{Reader, flag, parse};
use super::snippets::Snippets;
use crate::canary::Canary;

/// ingress-nginx raises a smaller total to this.
const WEIGHT_TOTAL_MIN: u32 = 100;

/// Returns `None` if the Ingress is no canary.
pub(super) fn read(reader: &mut Reader<'_>) -> Option<Canary> {
    match flag(reader.text("canary")?) {
        Ok(true) => {}
        Ok(false) => return None,
        // An Ingress with an invalid value counts as a canary, because as a main Ingress it could get all requests.
        Err(error) => reader.close("canary", &error),
    }
    let mut total = reader.count("canary-weight-total").unwrap_or(WEIGHT_TOTAL_MIN);
    if total < WEIGHT_TOTAL_MIN {
        reader.ignore("canary-weight-total", &format!("{total} is less than {WEIGHT_TOTAL_MIN}"));
        total = WEIGHT_TOTAL_MIN;
    }
    let weight = reader.count("canary-weight").unwrap_or(0).min(total);
    let mut canary = Canary::new(weight, total);
    if let Some(header) = reader.or_ignore("canary-by-header", |name| parse(name, "a header name")) {
        if reader.has("canary-by-header-value") {
            reader.or_ignore("canary-by-header-value", |value| canary.by_header_value(header, value));
        } else if reader.has("canary-by-header-pattern") {
            reader.or_ignore("canary-by-header-pattern", |pattern| canary.by_header_pattern(header, pattern));
        } else if let Err(error) = canary.by_header(&header) {
            reader.ignore("canary-by-header", &error);
        }
    }
    reader.or_ignore("canary-by-cookie", |name| canary.by_cookie(name));
    Some(canary)
}

impl Annotations {
    /// True if a canary has an access check that its main Ingress lacks.
    pub(crate) fn checks_more_than(&self, main: &Annotations) -> bool {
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
    pub(crate) fn adds_nothing_to(&self, main: &Annotations) -> bool {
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
            && agrees(&self.session_cookie, &main.session_cookie)
            && (self.snippets == Snippets::default() || self.snippets == main.snippets)
            && agrees(&self.redirect, &main.redirect)
            && agrees(&self.read_timeout, &main.read_timeout)
            && agrees(&self.send_timeout, &main.send_timeout)
    }
}

/// Whether the canary leaves a setting out, or repeats that of its main Ingress.
fn agrees<T: PartialEq>(own: &Option<T>, main: &Option<T>) -> bool {
    own.is_none() || own == main
}
