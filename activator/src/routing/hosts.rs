//! A map from host patterns to values, which is searched by host name.

use routes::Host;
use std::collections::HashMap;
use std::iter::once_with;
use std::sync::Arc;

/// A map by name. Its fast hasher is safe, because the keys come from the platform and clients cannot make them
/// collide.
pub(super) type Names<T> = HashMap<Arc<str>, T, foldhash::fast::RandomState>;

/// Values by host pattern, with one field for each variant of [`Host`]. A wildcard's key is its domain.
pub(super) struct HostMap<T> {
    exact: Names<T>,
    one_label: Names<T>,
    subdomains: Names<T>,
    any: Option<T>,
}

/// The longest DNS name, in bytes. Wildcards are not tried for a longer host, which bounds the work for a host with
/// many labels.
const NAME_MAX: usize = 253;

impl<T> Default for HostMap<T> {
    fn default() -> HostMap<T> {
        HostMap { exact: Names::default(), one_label: Names::default(), subdomains: Names::default(), any: None }
    }
}

impl<T> FromIterator<(Host, T)> for HostMap<T> {
    /// Keeps the first value of a pattern that occurs twice.
    fn from_iter<I: IntoIterator<Item = (Host, T)>>(entries: I) -> HostMap<T> {
        let mut map = HostMap::default();
        for (host, value) in entries {
            match host {
                Host::Exact(name) => map.exact.entry(name).or_insert(value),
                Host::OneLabel(domain) => map.one_label.entry(domain).or_insert(value),
                Host::Subdomains(domain) => map.subdomains.entry(domain).or_insert(value),
                Host::Any => map.any.get_or_insert(value),
            };
        }
        map
    }
}

impl<T> HostMap<T> {
    /// Returns the values whose pattern covers `host`, most specific first.
    pub(super) fn covering<'m>(&'m self, host: &str) -> impl Iterator<Item = &'m T> {
        let has_wildcards = !self.one_label.is_empty() || !self.subdomains.is_empty();
        let tries_wildcards = has_wildcards && host.len() <= NAME_MAX;
        // The search for dots skips the first byte, because a wildcard does not match an empty label.
        let positions = if tries_wildcards { 1..host.len() } else { 0..0 };
        let dots = positions.filter(move |position| host.as_bytes()[*position] == b'.');
        // The parent domains of `a.b.c` are `b.c` and `c`.
        let parent_domains = dots.map(move |dot| &host[dot + 1..]);

        let exact = once_with(move || self.exact.get(host));
        let one_label = parent_domains.clone().take(1).map(|domain| self.one_label.get(domain));
        let subdomains = parent_domains.map(|domain| self.subdomains.get(domain));
        exact.chain(one_label).chain(subdomains).flatten().chain(&self.any)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_cover_hosts_from_the_most_specific_to_the_least() {
        let parsed = ["*", "*.c", "*.b.c", "a.b.c"].map(|text| (text.parse().unwrap(), text));
        let map: HostMap<_> = parsed.into_iter().chain([(Host::OneLabel("b.c".into()), "label")]).collect();
        let covering = |host| map.covering(host).copied().collect::<Vec<_>>();
        assert_eq!(covering("a.b.c"), ["a.b.c", "label", "*.b.c", "*.c", "*"]);
        assert_eq!(covering("x.a.b.c"), ["*.b.c", "*.c", "*"]);
        assert_eq!(covering("b.c"), ["*.c", "*"]);
        for host in ["c", ".c", "ac", ""] {
            assert_eq!(covering(host), ["*"], "{host}");
        }
    }
}
