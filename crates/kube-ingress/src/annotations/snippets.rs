//! Recognizes snippets that only ask for what the ingress does anyway.

const HOSTS: &[&str] = &["$host", "$http_host", "$best_http_host"];
const SCHEMES: &[&str] = &["$scheme", "$pass_access_scheme"];

/// A header that we send, and the values in nginx's terms that mean the same.
type Sent = (&'static str, &'static [&'static str]);

const TO_BOTH: [Sent; 6] = [
    ("x-forwarded-for", &["$proxy_add_x_forwarded_for", "$full_x_forwarded_for", "$remote_addr"]),
    ("x-forwarded-host", HOSTS),
    ("x-forwarded-port", &["$server_port", "$pass_port"]),
    ("x-forwarded-proto", SCHEMES),
    ("x-real-ip", &["$remote_addr"]),
    ("x-request-id", &["$req_id", "$request_id"]),
];
const TO_APP: [Sent; 5] = [
    ("connection", &["upgrade", "$connection_upgrade"]),
    ("host", HOSTS),
    ("upgrade", &["$http_upgrade"]),
    ("x-forwarded-scheme", SCHEMES),
    ("x-scheme", SCHEMES),
];
const TO_AUTH_SERVER: [Sent; 7] = [
    ("x-auth-request-redirect", &["$request_uri"]),
    ("x-forwarded-method", &["$request_method"]),
    ("x-forwarded-uri", &["$request_uri"]),
    ("x-original-method", &["$request_method"]),
    ("x-original-uri", &["$request_uri"]),
    ("x-original-url", &["$scheme://$http_host$request_uri", "$scheme://$host$request_uri"]),
    ("x-scheme", SCHEMES),
];

/// True if the annotation is a snippet, and each of its directives sets a header as we do.
pub(super) fn changes_nothing(name: &str, snippet: &str) -> bool {
    let own: &[Sent] = match name {
        "configuration-snippet" | "server-snippet" => &TO_APP,
        "auth-snippet" => &TO_AUTH_SERVER,
        _ => return false,
    };
    let text: Vec<_> = snippet.lines().filter_map(|line| line.split('#').next()).collect();
    let text = text.join(" ").to_ascii_lowercase();
    let mut directives = text.split(';').filter(|directive| !directive.trim().is_empty());
    directives.all(|directive| match directive.split_whitespace().map(unquoted).collect::<Vec<_>>()[..] {
        ["proxy_http_version", "1.1"] => true,
        ["proxy_set_header", header, value] => {
            TO_BOTH.iter().chain(own).any(|(sent, values)| *sent == header && values.contains(&value))
        }
        _ => false,
    })
}

fn unquoted(word: &str) -> &str {
    ['"', '\''].iter().find_map(|quote| word.strip_prefix(*quote)?.strip_suffix(*quote)).unwrap_or(word)
}
