//! Handles `GET /why/NAME[?at=TIME][&format=text]` for `autoscaler` and `zeroscale`. NAME is a
//! service, a revision or `namespace/revision`.

use super::{Explanation, Refused, time, words};
use crate::Autoscaler;
use model::moment::Moment;
use runtime::clock;
use serde::{Deserialize, Serialize};
use std::collections::HashMap;

/// The endpoint's path prefix.
pub(crate) const PREFIX: &str = "/why/";

/// Maximum length of `namespace/revision`, in bytes.
const NAME_MAX: usize = 512;

/// An HTTP response.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Answer {
    /// 200, 400 (invalid time) or 404 (unknown service, or a time before its history).
    pub(crate) code: u16,
    /// Whether the body is JSON rather than plain text.
    pub(crate) json: bool,
    /// The explanation or the error.
    pub(crate) body: String,
}

/// The body of a successful response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Explanations {
    /// One for each revision of the service.
    pub revisions: Vec<Explanation>,
}

/// The body of an error response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Fault {
    /// `unknown`, `too_early`, `future` or `bad_time`.
    pub kind: String,
    /// A one-sentence message.
    pub error: String,
    /// The names that resemble an unknown name.
    pub near: Vec<String>,
    /// When the history begins, in seconds since 1970.
    pub since: Option<f64>,
}

impl Fault {
    fn new(kind: &str, error: String) -> Fault {
        Fault { kind: kind.to_owned(), error, near: Vec::new(), since: None }
    }
}

/// Responds with the explanation, and with what the platform says about each revision now. Returns `None` if the path
/// is not this endpoint's.
pub(crate) fn answer(
    autoscaler: &Autoscaler,
    amend: impl FnOnce(&mut [Explanation]),
    path: &str,
    query: Option<&str>,
    now: Moment,
) -> Option<Answer> {
    let name = percent_decode(path.strip_prefix(PREFIX)?);
    // If a parameter repeats, its last value applies.
    let parameters: HashMap<String, String> = query.unwrap_or_default().split('&').map(parse_parameter).collect();
    let zone = time::zone();
    // The user's time is on the system clock, whereas the history and `now` are on the monotonic clock.
    let at = match parameters.get("at").map(|text| time::parse(text, clock::to_wall(now), &zone)) {
        None => None,
        Some(Ok(at)) => Some(at),
        Some(Err(error)) => return Some(json(400, &Fault::new("bad_time", error))),
    };
    if name.len() > NAME_MAX {
        let no_suggestions = Vec::new();
        return Some(refuse(&name, at, Refused::Unknown(no_suggestions)));
    }
    let mut revisions = match autoscaler.explanations(&name, at.map(clock::from_wall), now) {
        Ok(revisions) => revisions,
        Err(refused) => return Some(refuse(&name, at, refused)),
    };
    amend(&mut revisions);
    if parameters.get("format").is_some_and(|format| format == "text") {
        Some(Answer { code: 200, json: false, body: words::explain(&revisions, &zone) })
    } else {
        Some(json(200, &Explanations { revisions }))
    }
}

/// Returns the error response to a query for `name`. `at` is the requested time on the system clock.
fn refuse(name: &str, at: Option<Moment>, refused: Refused) -> Answer {
    match refused {
        Refused::Unknown(near) => {
            let mut error = format!("no service or revision is named `{name}`");
            if !near.is_empty() {
                error += &format!("; did you mean {}?", near.join(" or "));
            }
            json(404, &Fault { near, ..Fault::new("unknown", error) })
        }
        Refused::TooEarly { revision, since: Some(since) } => {
            let since = clock::to_wall(since);
            let mut error = format!("the history of {revision} begins at {}", time::rfc3339(since));
            if let Some(at) = at {
                error += &format!(", after the requested time {}", time::rfc3339(at));
            }
            let since_seconds = since.unix_millis() as f64 / 1000.0;
            json(404, &Fault { since: Some(since_seconds), ..Fault::new("too_early", error) })
        }
        Refused::TooEarly { revision, since: None } => {
            json(404, &Fault::new("too_early", format!("{revision} has no decision yet")))
        }
        Refused::Future => json(400, &Fault::new("future", "the requested time is in the future".to_owned())),
    }
}

fn json(code: u16, value: &impl Serialize) -> Answer {
    match serde_json::to_string(value) {
        Ok(body) => Answer { code, json: true, body: body + "\n" },
        Err(error) => Answer { code: 500, json: false, body: format!("{error}\n") },
    }
}

/// Splits `name=value`, and decodes both.
fn parse_parameter(text: &str) -> (String, String) {
    let (name, value) = text.split_once('=').unwrap_or((text, ""));
    (percent_decode(name), percent_decode(value))
}

/// Decodes each `%XX`. A `+` does not become a space, because it occurs in time zone offsets.
fn percent_decode(text: &str) -> String {
    percent_encoding::percent_decode_str(text).decode_utf8_lossy().into_owned()
}

/// Returns the path and query with which a client asks about `name`, now or `at` an earlier time.
pub fn path(name: &str, at: Option<Moment>) -> String {
    let mut path = PREFIX.to_owned();
    for byte in name.bytes() {
        match byte {
            b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'-' | b'.' | b'_' | b'/' => path.push(char::from(byte)),
            other => path.push_str(&format!("%{other:02X}")),
        }
    }
    if let Some(at) = at {
        path.push_str(&format!("?at={}", time::rfc3339(at)));
    }
    path
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_and_queries_are_percent_encoded() {
        let at = time::parse("2026-05-04T07:30:00Z", Moment::default(), &jiff::tz::TimeZone::UTC).unwrap();
        assert_eq!(path("a b/ü", Some(at)), "/why/a%20b/%C3%BC?at=2026-05-04T07:30:00.000Z");
        assert_eq!(percent_decode("a%20b/%C3%BC"), "a b/ü");
        assert_eq!(percent_decode("%zz%2"), "%zz%2");
        assert_eq!(parse_parameter("at=1%3A2+3"), ("at".to_owned(), "1:2+3".to_owned()));
    }

    #[test]
    fn errors_suggest_a_valid_name_or_time() {
        let near = refuse("shpo", None, Refused::Unknown(vec!["shop".to_owned()]));
        assert!(near.code == 404 && near.body.contains("is named `shpo`; did you mean shop?"), "{near:?}");
        let since = Some(Moment::from_unix_millis(1_000));
        let early =
            refuse("shop", Some(Moment::default()), Refused::TooEarly { revision: "default/shop".to_owned(), since });
        assert!(
            early.code == 404
                && early
                    .body
                    .contains("at 1970-01-01T00:00:01.000Z, after the requested time 1970-01-01T00:00:00.000Z"),
            "{early:?}"
        );
        assert_eq!(refuse("shop", None, Refused::Future).code, 400);
    }
}
