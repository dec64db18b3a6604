//! Chooses the proxy for an API server from the environment, by the rules of Go's HTTP client, which kubectl follows.

use http::Uri;
use ipnet::IpNet;
use std::net::IpAddr;

/// Returns the proxy's URL, or `None` for a direct connection.
pub(super) fn from_variables(server: &Uri, variable: impl Fn(&str) -> Option<String>) -> Option<String> {
    let in_either_case =
        |name: &str| [name, &name.to_lowercase()].into_iter().filter_map(&variable).find(|value| !value.is_empty());
    let (name, default_port) =
        if server.scheme_str() == Some("http") { ("HTTP_PROXY", 80) } else { ("HTTPS_PROXY", 443) };
    let host = unbracketed(server.host()?).to_lowercase();
    let port = server.port_u16().unwrap_or(default_port);

    let is_loopback = host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
    let exceptions = in_either_case("NO_PROXY").unwrap_or_default().to_lowercase();
    let is_excepted = exceptions.split(',').any(|entry| covers(entry.trim(), &host, port));
    if is_loopback || is_excepted { None } else { in_either_case(name) }
}

/// Rewrites what Go accepts in a proxy's URL, but hyper does not: a path without a scheme, and `@` in the credentials.
pub(super) fn normalised(url: &str) -> String {
    let (scheme, rest) = url.split_once("://").unwrap_or(("http", url));
    match rest.rsplit_once('@') {
        Some((credentials, host)) => format!("{scheme}://{}@{host}", credentials.replace('@', "%40")),
        None => format!("{scheme}://{rest}"),
    }
}

/// Whether an entry of `NO_PROXY` covers a server.
fn covers(entry: &str, host: &str, port: u16) -> bool {
    if entry == "*" {
        return true;
    }
    // An entry with another port keeps it, and so matches no host.
    let entry = entry.strip_suffix(&format!(":{port}")).unwrap_or(entry);
    if let Ok(ip) = host.parse::<IpAddr>() {
        return unbracketed(entry).parse() == Ok(ip) || entry.parse().is_ok_and(|range: IpNet| range.contains(&ip));
    }
    let domain = entry.trim_start_matches("*.").trim_start_matches('.');
    host == entry || (!domain.is_empty() && host.ends_with(&format!(".{domain}")))
}

fn unbracketed(host: &str) -> &str {
    host.trim_start_matches('[').trim_end_matches(']')
}

#[cfg(test)]
mod tests {
    #[test]
    fn no_proxy_is_read_as_kubectl_reads_it() {
        for (server, direct, proxied) in [
            (
                "api.corp.test:6443",
                "* corp.test .CORP.test *.corp.test a,,corp.test:6443,",
                ", orp.test .api.corp.test corp.test:443",
            ),
            ("10.0.0.1", "a,* 10.0.0.0/8 10.0.0.1:443 <local>,10.0.0.1", "0.1 10.1.0.0/16 10.*"),
            ("[fd00::1]:6443", "fd00::/8 fd00:0::1 [fd00::1]:6443", "::1"),
            ("127.0.0.2", "a", ""),
            ("localhost", "a", ""),
        ] {
            let server = format!("https://{server}").parse().unwrap();
            for (lists, expected) in [(direct, None), (proxied, Some("proxy"))] {
                for list in lists.split_whitespace() {
                    let variables = std::collections::HashMap::from([("HTTPS_PROXY", "proxy"), ("no_proxy", list)]);
                    let proxy =
                        super::from_variables(&server, |name| variables.get(name).map(|value| value.to_string()));
                    assert_eq!(proxy.as_deref(), expected, "{server} with {list}");
                }
            }
        }
    }
}
