//! Host patterns.

use std::fmt;
use std::net::Ipv6Addr;
use std::str::FromStr;
use std::sync::Arc;

/// The hosts that a listener, route or certificate is for. Names are in lower case, without a port.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Host {
    /// This name alone.
    Exact(Arc<str>),
    /// Exactly one label before this domain, as in an Ingress.
    OneLabel(Arc<str>),
    /// One or more labels before this domain, as in the Gateway API.
    Subdomains(Arc<str>),
    #[default]
    Any,
}

/// The longest DNS name.
const NAME_MAX: usize = 253;

impl FromStr for Host {
    type Err = String;

    /// Reads `example.com`, `*.example.com` or `*`, ignoring case and a final dot.
    fn from_str(text: &str) -> Result<Host, String> {
        let name = text.trim().to_ascii_lowercase();
        let name = name.strip_suffix('.').unwrap_or(&name);
        if name == "*" {
            return Ok(Host::Any);
        }
        if let Ok(address) = name.trim_matches(['[', ']']).parse::<Ipv6Addr>() {
            return Ok(Host::Exact(format!("[{address}]").into()));
        }
        if name.contains([':', '/']) {
            return Err(format!("{text:?} must be a host name alone, without a scheme, port or path"));
        }
        let domain = name.strip_prefix("*.");
        let is_label = |label: &str| {
            !label.is_empty() && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
        };
        if name.len() > NAME_MAX || !domain.unwrap_or(name).split('.').all(is_label) {
            return Err(format!("{text:?} is not a host name such as example.com or *.example.com"));
        }
        Ok(domain.map_or_else(|| Host::Exact(name.into()), |domain| Host::Subdomains(domain.into())))
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Host::Exact(name) => f.write_str(name),
            Host::OneLabel(domain) | Host::Subdomains(domain) => write!(f, "*.{domain}"),
            Host::Any => f.write_str("*"),
        }
    }
}

/// True if every name of `inner` is also one of `outer`.
pub fn covers(outer: &Host, inner: &Host) -> bool {
    match (outer, inner) {
        (Host::Any, _) => true,
        (Host::OneLabel(domain), Host::Exact(name)) => name.split_once('.').is_some_and(|(_, rest)| rest == &**domain),
        (Host::Subdomains(domain), Host::OneLabel(name) | Host::Subdomains(name)) if domain == name => true,
        (Host::Subdomains(domain), Host::Exact(name) | Host::OneLabel(name) | Host::Subdomains(name)) => {
            name.strip_suffix(&**domain).is_some_and(|labels| labels.ends_with('.'))
        }
        _ => outer == inner,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hosts_are_normalized_or_rejected() {
        assert_eq!(" Shop.Example. ".parse(), Ok(Host::Exact("shop.example".into())));
        assert_eq!("*.Example".parse(), Ok(Host::Subdomains("example".into())));
        assert_eq!("::1".parse(), Ok(Host::Exact("[::1]".into())));
        assert_eq!("*".parse(), Ok(Host::Any));
        for bad in ["", "a:80", "http://a", "a..b", "a.*.b", "*a", "a b", "ä.example", &"a".repeat(254)] {
            assert!(bad.parse::<Host>().is_err(), "{bad}");
        }
    }
}
