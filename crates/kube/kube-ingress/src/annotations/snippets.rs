//! Reads the snippets that hold only tuning and constant headers.
//!
//! Any other directive closes the routes, because it may control access.

use super::reader::{Reader, parse};
use super::{directives, seconds};
use http::{HeaderName, HeaderValue};
use routes::HeaderChanges;
use routes::rule::Rule;
use routes::text::Size;
use std::time::Duration;

/// The directives that only tune nginx, whatever their values.
const TUNING: [&str; 33] = [
    "access_log",
    "chunked_transfer_encoding",
    "client_body_buffer_size",
    "client_body_timeout",
    "client_header_buffer_size",
    "client_header_timeout",
    "error_log",
    "grpc_buffer_size",
    "grpc_connect_timeout",
    "grpc_socket_keepalive",
    "http2_max_field_size",
    "http2_max_header_size",
    "keepalive_requests",
    "keepalive_timeout",
    "large_client_header_buffers",
    "log_not_found",
    "proxy_buffer_size",
    "proxy_buffering",
    "proxy_buffers",
    "proxy_busy_buffers_size",
    "proxy_cache_bypass",
    "proxy_connect_timeout",
    "proxy_headers_hash_bucket_size",
    "proxy_headers_hash_max_size",
    "proxy_max_temp_file_size",
    "proxy_request_buffering",
    "proxy_socket_keepalive",
    "proxy_temp_file_write_size",
    "send_timeout",
    "sendfile",
    "server_tokens",
    "tcp_nodelay",
    "tcp_nopush",
];
/// The directives and values that ask for what the ingress does anyway.
const AS_WE_DO: [(&str, &str); 8] = [
    ("gzip", "off"),
    ("proxy_cache", "off"),
    ("proxy_http_version", "1.1"),
    ("proxy_intercept_errors", "off"),
    ("proxy_redirect", "off"),
    ("proxy_ssl_verify", "off"),
    ("ssl_verify_client", "off"),
    ("underscores_in_headers", "on"),
];

const HOSTS: &[&str] = &["$host", "$http_host", "$best_http_host"];
const SCHEMES: &[&str] = &["$scheme", "$pass_access_scheme"];

/// A header that we send, and the values in nginx's terms that mean the same.
type Sent = (&'static str, &'static [&'static str]);

/// The headers that we send both to the app and to the auth server.
const TO_BOTH: [Sent; 6] = [
    ("x-forwarded-for", &["$proxy_add_x_forwarded_for", "$full_x_forwarded_for"]),
    ("x-forwarded-host", HOSTS),
    ("x-forwarded-port", &["$server_port", "$pass_port"]),
    ("x-forwarded-proto", SCHEMES),
    ("x-real-ip", &["$remote_addr"]),
    ("x-request-id", &["$req_id", "$request_id"]),
];
const TO_APP: [Sent; 5] = [
    ("connection", &["", "keep-alive", "upgrade", "$connection_upgrade"]),
    ("host", HOSTS),
    ("upgrade", &["$http_upgrade"]),
    ("x-forwarded-scheme", SCHEMES),
    ("x-scheme", SCHEMES),
];
const TO_AUTH_SERVER: [Sent; 8] = [
    ("x-auth-request-redirect", &["$request_uri"]),
    ("x-forwarded-for", &["$remote_addr"]),
    ("x-forwarded-method", &["$request_method"]),
    ("x-forwarded-uri", &["$request_uri"]),
    ("x-original-method", &["$request_method"]),
    ("x-original-uri", &["$request_uri"]),
    ("x-original-url", &["$scheme://$http_host$request_uri", "$scheme://$host$request_uri"]),
    ("x-scheme", SCHEMES),
];

/// What one snippet asks for.
#[derive(Default, PartialEq)]
pub(crate) struct Snippet {
    request_headers: HeaderChanges,
    response_headers: HeaderChanges,
    /// From `add_header` without `always`.
    success_headers: Vec<(HeaderName, HeaderValue)>,
    /// Whether it has any `add_header`, even one with an empty value, which adds nothing.
    has_add_header: bool,
    sends_only_client: bool,
    pub(super) max_body_bytes: Option<u64>,
    pub(super) read_timeout: Option<Duration>,
    pub(super) send_timeout: Option<Duration>,
}

#[derive(Default, PartialEq)]
pub(crate) struct Snippets {
    /// `configuration-snippet`, which is for the Ingress's own paths.
    pub(crate) location: Snippet,
    /// The response headers of `server-snippet`, which are for all paths of its hosts.
    pub(crate) server: Option<Snippet>,
    /// Whether `server-snippet` is not supported, which closes all paths of its hosts.
    pub(super) closes_hosts: bool,
}

impl Snippets {
    pub(super) fn read(reader: &mut Reader<'_>) -> Snippets {
        reader.or_close("auth-snippet", check_auth_snippet);
        let location = reader.or_close("configuration-snippet", Snippet::parse).unwrap_or_default();
        let has_server_snippet = reader.has("server-snippet");
        let Some(written) = reader.or_close("server-snippet", Snippet::parse) else {
            return Snippets { location, server: None, closes_hosts: has_server_snippet };
        };
        // ingress-nginx sets request headers, the body size and the timeouts in each location, which overrides a server's.
        if written.request_headers != HeaderChanges::default() {
            reader.ignore("server-snippet", "as in ingress-nginx, proxy_set_header belongs in configuration-snippet");
        }
        let Snippet { response_headers, success_headers, .. } = written;
        let server = Snippet { response_headers, success_headers, ..Snippet::default() };
        Snippets { location, server: (server != Snippet::default()).then_some(server), closes_hosts: false }
    }
}

fn check_auth_snippet(text: &str) -> Result<(), String> {
    match directives::split(text)?.iter().find(|words| !changes_nothing(words, &TO_AUTH_SERVER)) {
        Some(words) => Err(format!("the directive {:?} is not supported", words[0])),
        None => Ok(()),
    }
}

/// Whether a directive only tunes nginx, or sets a header as we do. `sent` has the headers that we send to
/// this recipient in addition to [`TO_BOTH`].
fn changes_nothing(words: &[String], sent: &[Sent]) -> bool {
    let words = Vec::from_iter(words.iter().map(|word| word.to_ascii_lowercase()));
    match Vec::from_iter(words.iter().map(String::as_str))[..] {
        ["proxy_set_header", header, value] => {
            TO_BOTH.iter().chain(sent).any(|(name, values)| *name == header && values.contains(&value))
        }
        [name, value] => TUNING.contains(&name) || AS_WE_DO.contains(&(name, value)),
        // Two values are the most that is accepted. More would suggest a missing semicolon before another directive.
        [name, _, _] => TUNING.contains(&name),
        _ => false,
    }
}

impl Snippet {
    fn parse(text: &str) -> Result<Snippet, String> {
        let mut snippet = Snippet::default();
        for words in directives::split(text)?.iter().filter(|words| !changes_nothing(words, &TO_APP)) {
            let words = Vec::from_iter(words.iter().map(String::as_str));
            let result = snippet.add(&words).and_then(|()| snippet.to_rule().validate());
            result.map_err(|cause| format!("the directive {:?} is not supported: {cause}", words[0]))?;
        }
        Ok(snippet)
    }

    fn add(&mut self, words: &[&str]) -> Result<(), String> {
        self.has_add_header |= words[0] == "add_header";
        match *words {
            ["add_header", _, ""] | ["add_header", _, "", "always"] => {}
            ["add_header", name, value] => self.success_headers.push(constant_header(name, value)?),
            ["add_header", name, value, "always"] => self.response_headers.add.push(constant_header(name, value)?),
            ["more_set_headers", ref lines @ ..] => {
                for line in lines {
                    let (name, value) = line.split_once(':').unwrap_or((line, ""));
                    replace(&mut self.response_headers, name, value)?;
                }
            }
            // Unlike `more_clear_headers`, this hides only the app's header, and not one that a directive sets.
            ["proxy_hide_header", name] => self.response_headers.remove.push(parse(name, "a header's name")?),
            ["more_clear_headers", ref names @ ..] => {
                for name in names {
                    replace(&mut self.response_headers, name.trim_end_matches([':', ' ']), "")?;
                }
            }
            ["proxy_set_header", name, "$remote_addr"] if name.eq_ignore_ascii_case("x-forwarded-for") => {
                self.sends_only_client = true;
            }
            ["proxy_set_header", name, value] => replace(&mut self.request_headers, name, value)?,
            ["client_max_body_size", size] => {
                let Size(bytes) = size.parse()?;
                self.max_body_bytes = (bytes > 0).then_some(bytes);
            }
            ["proxy_read_timeout" | "grpc_read_timeout", time] => self.read_timeout = Some(seconds(time)?),
            ["proxy_send_timeout" | "grpc_send_timeout", time] => self.send_timeout = Some(seconds(time)?),
            _ => return Err("it may control access".to_owned()),
        }
        Ok(())
    }

    /// Returns a rule that has only the snippet's headers.
    pub(super) fn to_rule(&self) -> Rule {
        let has_headers = self.has_add_header || !self.response_headers.set.is_empty();
        let mut rule =
            Rule { sends_only_client: self.sends_only_client, adds_to_own_responses: has_headers, ..Rule::default() };
        rule.filters.request_headers = self.request_headers.clone();
        rule.filters.response_headers = self.response_headers.clone();
        rule.success_headers.clone_from(&self.success_headers);
        rule
    }

    /// Adds a server's response headers to a rule. Those of the rule's own snippet, `location`, take precedence.
    pub(crate) fn pass_down(&self, location: &Snippet, rule: &mut Rule) {
        rule.adds_to_own_responses = true;
        let own = &mut rule.filters.response_headers;
        for (name, value) in &self.response_headers.set {
            if !own.remove.contains(name) && own.set.iter().all(|(own_name, _)| own_name != name) {
                own.set.push((name.clone(), value.clone()));
            }
        }
        own.remove.extend_from_slice(&self.response_headers.remove);
        // A location with any `add_header` inherits none.
        if !location.has_add_header {
            own.add.clone_from(&self.response_headers.add);
            rule.success_headers.clone_from(&self.success_headers);
        }
    }
}

/// Sets a header in place of what an earlier directive has set. An empty value removes the header.
fn replace(changes: &mut HeaderChanges, name: &str, value: &str) -> Result<(), String> {
    let (name, value) = constant_header(name, value)?;
    changes.set.retain(|(earlier, _)| *earlier != name);
    if value.is_empty() {
        changes.remove.push(name);
    } else {
        changes.set.push((name, value));
    }
    Ok(())
}

fn constant_header(name: &str, value: &str) -> Result<(HeaderName, HeaderValue), String> {
    if name.starts_with('-') || name.contains(['*', '$']) {
        return Err(format!("{name:?} is an option or a pattern"));
    }
    // The value is not quoted in errors, because it may be a secret.
    if value.contains('$') {
        return Err(format!("the value of {name:?} has a variable"));
    }
    let value =
        value.trim().as_bytes().try_into().map_err(|_| format!("the value of {name:?} is not valid in HTTP"))?;
    Ok((parse(name, "a header's name")?, value))
}
