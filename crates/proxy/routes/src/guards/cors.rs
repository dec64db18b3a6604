//! Which other origins may use a route, and the headers that say so.

use crate::pattern::Pattern;
use crate::text::List;
use http::header::{
    ACCESS_CONTROL_ALLOW_CREDENTIALS, ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS,
    ACCESS_CONTROL_ALLOW_ORIGIN, ACCESS_CONTROL_EXPOSE_HEADERS, ACCESS_CONTROL_MAX_AGE,
};
use http::{HeaderName, HeaderValue, Uri};

const ENTRIES_MAX: usize = 256;

#[derive(Clone, Debug, PartialEq)]
pub struct Cors {
    pub origins: AllowedOrigins,
    pub methods: Option<HeaderValue>,
    pub headers: Option<HeaderValue>,
    pub expose_headers: Option<HeaderValue>,
    pub credentials: bool,
    /// In seconds.
    pub max_age: u32,
}

#[derive(Clone, Debug, PartialEq)]
pub enum AllowedOrigins {
    /// All get `*`, for which browsers send no credentials.
    Star,
    /// All get their own name back.
    Any,
    Listed(Pattern),
}

/// What `*` in an origin's host stands for.
#[derive(Clone, Copy)]
pub enum Wildcard {
    OneLabel,
    AnyLabels,
}

impl AllowedOrigins {
    pub fn new(List(origins): &List, wildcard: Wildcard) -> Result<AllowedOrigins, String> {
        if origins.iter().any(|origin| origin == "*") {
            return Ok(AllowedOrigins::Star);
        }
        if origins.is_empty() || origins.len() > ENTRIES_MAX {
            return Err(format!("{} origins; list between 1 and {ENTRIES_MAX}", origins.len()));
        }
        let each: Vec<_> = origins.iter().map(|origin| expression(origin, wildcard)).collect::<Result<_, _>>()?;
        Pattern::new("the origins", &format!("^(?:{})$", each.join("|"))).map(AllowedOrigins::Listed)
    }
}

/// Matches the origin as browsers send it: in lower case, and without a default port.
fn expression(origin: &str, wildcard: Wildcard) -> Result<String, String> {
    let lower = origin.trim_end_matches('/').to_ascii_lowercase();
    let is_origin = |uri: Uri| uri.scheme().is_some() && uri.path_and_query().is_none_or(|target| target == "/");
    let is_valid = lower.replacen("://*", "://x", 1).parse().is_ok_and(is_origin)
        && lower.split_once('*').is_none_or(|(before, after)| {
            before.ends_with("://") && !after.contains('*') && (after.is_empty() || after.starts_with(['.', ':']))
        });
    if !is_valid && lower != "null" {
        return Err(format!("{origin:?} is not an origin such as https://example.com or https://*.example.com"));
    }
    let default_port = if lower.starts_with("https:") { ":443" } else { ":80" };
    let labels = match wildcard {
        Wildcard::OneLabel => "[a-z0-9_-]+",
        Wildcard::AnyLabels => "[a-z0-9_.-]+",
    };
    Ok(regex::escape(lower.strip_suffix(default_port).unwrap_or(&lower)).replace(r"\*", labels))
}

impl Cors {
    /// Methods or header names as one header value.
    pub fn list(List(entries): &List) -> Result<Option<HeaderValue>, String> {
        if entries.len() > ENTRIES_MAX {
            return Err(format!("{} entries; the limit is {ENTRIES_MAX}", entries.len()));
        }
        match entries.iter().find(|entry| entry.parse::<HeaderName>().is_err()) {
            Some(entry) => Err(format!("{entry:?} is not a method or header name")),
            None if entries.is_empty() => Ok(None),
            None => Ok(entries.join(", ").parse().ok()),
        }
    }

    /// The Gateway API lets every origin send credentials if the policy has both.
    pub fn with_credentials_from_any_origin(mut self) -> Cors {
        if self.credentials && self.origins == AllowedOrigins::Star {
            self.origins = AllowedOrigins::Any;
        }
        self
    }

    /// True if all of a response's headers are exposed, which takes their names: browsers read `*`
    /// literally if credentials are sent.
    pub fn exposes_all_by_name(&self) -> bool {
        let has_star =
            |names: &HeaderValue| names.as_bytes().split(|byte| *byte == b',').any(|name| name.trim_ascii() == b"*");
        self.credentials && self.origins != AllowedOrigins::Star && self.expose_headers.as_ref().is_some_and(has_star)
    }

    /// The headers for a response to `origin`. A preflight also has the method and headers that it asks for.
    pub fn headers(&self, origin: Option<&[u8]>, preflight: Option<[&[u8]; 2]>) -> Vec<(HeaderName, HeaderValue)> {
        let value = |bytes| HeaderValue::from_bytes(bytes).ok().filter(|value| !value.is_empty());
        let origin = match &self.origins {
            AllowedOrigins::Star => Some(HeaderValue::from_static("*")),
            AllowedOrigins::Any => origin.and_then(value),
            AllowedOrigins::Listed(pattern) => origin.filter(|origin| pattern.is_match(origin)).and_then(value),
        };
        let Some(origin) = origin else { return Vec::new() };
        let mut headers = vec![(ACCESS_CONTROL_ALLOW_ORIGIN, origin)];
        headers.extend(self.credentials.then(|| (ACCESS_CONTROL_ALLOW_CREDENTIALS, HeaderValue::from_static("true"))));
        if !self.exposes_all_by_name() {
            headers.extend(self.expose_headers.clone().map(|names| (ACCESS_CONTROL_EXPOSE_HEADERS, names)));
        }
        let Some([method, names]) = preflight else { return headers };
        for (name, allowed, asked) in [
            (ACCESS_CONTROL_ALLOW_METHODS, &self.methods, method),
            (ACCESS_CONTROL_ALLOW_HEADERS, &self.headers, names),
        ] {
            // Browsers take `*` literally if credentials are sent, and it never covers `Authorization`.
            let allowed = allowed.clone().and_then(|allowed| if allowed == "*" { value(asked) } else { Some(allowed) });
            headers.extend(allowed.map(|allowed| (name, allowed)));
        }
        headers.push((ACCESS_CONTROL_MAX_AGE, self.max_age.into()));
        headers
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_listed_origins_match() {
        let list = List::of("https://A.example:443/, https://*.b.example, http://localhost:3000 capacitor://localhost");
        let allows = |wildcard, origin: &str| matches!(AllowedOrigins::new(&list, wildcard), Ok(AllowedOrigins::Listed(it)) if it.is_match(origin.as_bytes()));
        for origin in ["https://a.example", "https://x.b.example", "http://localhost:3000", "capacitor://localhost"] {
            assert!(allows(Wildcard::OneLabel, origin), "{origin}");
        }
        for origin in ["http://a.example", "https://aXexample", "https://a.example.evil", "https://xb.example", "null"]
        {
            assert!(!allows(Wildcard::AnyLabels, origin), "{origin}");
        }
        assert!(
            allows(Wildcard::AnyLabels, "https://y.x.b.example")
                && !allows(Wildcard::OneLabel, "https://y.x.b.example")
        );
        for bad in ["", "example.com", "https://a/path", "https://*a.example", "https://a.*.example"] {
            assert!(AllowedOrigins::new(&List::of(bad), Wildcard::OneLabel).is_err(), "{bad}");
        }
    }
}
