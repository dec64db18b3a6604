//! Lookup by host pattern.

use routes::Host;
use std::collections::HashMap;
use std::iter::once_with;
use std::sync::Arc;

/// Keys come from the platform, so clients cannot make them collide.
pub(super) type Names<T> = HashMap<Arc<str>, T, foldhash::fast::RandomState>;

pub(super) struct HostMap<T> {
    exact: Names<T>,
    one_label: Names<T>,
    subdomains: Names<T>,
    any: Option<T>,
}

/// No pattern is longer, which bounds the work for a host of many labels.
const NAME_MAX: usize = 253;

impl<T> Default for HostMap<T> {
    fn default() -> HostMap<T> {
        HostMap { exact: Names::default(), one_label: Names::default(), subdomains: Names::default(), any: None }
    }
}

impl<T> FromIterator<(Host, T)> for HostMap<T> {
    /// Of equal patterns the first is kept.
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
    /// The values whose pattern covers `host`, most specific first.
    pub(super) fn covering<'m>(&'m self, host: &str) -> impl Iterator<Item = &'m T> {
        let has_wildcards = !(self.one_label.is_empty() && self.subdomains.is_empty());
        let dots = if has_wildcards && host.len() <= NAME_MAX { 1..host.len() } else { 0..0 };
        let domains = dots.filter(move |at| host.as_bytes()[*at] == b'.').map(move |at| &host[at + 1..]);
        once_with(move || self.exact.get(host))
            .chain(domains.clone().take(1).map(|domain| self.one_label.get(domain)))
            .chain(domains.map(|domain| self.subdomains.get(domain)))
            .flatten()
            .chain(&self.any)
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
