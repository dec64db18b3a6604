//! Derives the cluster's DNS domain from `resolv.conf`.

const DEFAULT_DOMAIN: &str = "cluster.local";

/// Returns what follows `svc.` in the first search domain that starts with it, or else the default domain.
pub(super) fn from_resolv_conf(text: &str) -> String {
    let search_lines = text.lines().filter_map(|line| line.trim_start().strip_prefix("search"));
    let mut search_domains = search_lines.flat_map(str::split_whitespace);
    let domain = search_domains.find_map(|domain| domain.strip_prefix("svc.")).unwrap_or(DEFAULT_DOMAIN);
    domain.strip_suffix('.').unwrap_or(domain).to_owned()
}

#[cfg(test)]
mod tests {
    use super::from_resolv_conf;

    #[test]
    fn the_first_service_domain_is_taken() {
        let text =
            "nameserver 10.96.0.10\nsearch ns.svc.prod.example svc.prod.example. prod.example\noptions ndots:5\n";
        assert_eq!(from_resolv_conf(text), "prod.example");
        for text in ["", "search example.com\n", "nameserver 1.1.1.1\n"] {
            assert_eq!(from_resolv_conf(text), "cluster.local");
        }
    }
}
