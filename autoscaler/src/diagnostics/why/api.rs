//! Handles `GET /why/NAME[?at=TIME][&format=text]` for `autoscaler` and `zeroscale`. NAME is a
//! service, a revision or `namespace/revision`.

use super::{Explanation, Refused, Why, time, words};
use crate::Autoscaler;
use model::moment::Moment;
use runtime::clock;
use serde::{Deserialize, Serialize};

/// The endpoint's path prefix.
pub const PREFIX: &str = "/why/";

/// Maximum length of `namespace/revision`, in bytes.
const NAME_MAX: usize = 512;

/// An HTTP response.
#[derive(Clone, Debug, PartialEq)]
pub struct Answer {
    /// 200, 400 (invalid time) or 404 (unknown service, or a time before its history).
    pub code: u16,
    /// Whether the body is JSON rather than plain text.
    pub json: bool,
    /// The explanation or the error.
    pub body: String,
}

/// The body of a successful response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Answers {
    /// One for each revision of the service.
    pub revisions: Vec<Why>,
}

/// [`Answers`] with the signals, which the endpoint adds where a revision has any.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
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
    /// Similar names.
    pub near: Vec<String>,
    /// When the history begins, in seconds since 1970.
    pub since: Option<f64>,
}

/// Returns `None` unless `path` starts with [`PREFIX`]. Blocks for up to a few milliseconds.
pub fn answer(autoscaler: &Autoscaler, path: &str, query: Option<&str>, now: Moment) -> Option<Answer> {
    let name = decoded(path.strip_prefix(PREFIX)?);
    let pairs: Vec<(String, String)> = query.unwrap_or_default().split('&').map(pair).collect();
    let value = |key: &str| pairs.iter().rev().find(|(name, _)| name == key).map(|(_, value)| value.as_str());
    let zone = time::zone();
    let at = match value("at").map(|at| time::parse(at, clock::to_wall(now), &zone)).transpose() {
        Ok(at) => at,
        Err(error) => return Some(failure(400, "bad_time", error, Vec::new(), None)),
    };
    let asked = if name.len() <= NAME_MAX {
        autoscaler.explanations(&name, at.map(clock::from_wall), now)
    } else {
        Err(Refused::Unknown(Vec::new()))
    };
    Some(match asked {
        Ok(all) if value("format") == Some("text") => {
            Answer { code: 200, json: false, body: words::explain(&all, &zone) }
        }
        Ok(all) => json(200, &Explanations { revisions: all }),
        Err(refused) => refuse(&name, at, refused),
    })
}

fn refuse(name: &str, at: Option<Moment>, refused: Refused) -> Answer {
    match refused {
        Refused::Unknown(near) => {
            let hint = match near.as_slice() {
                [] => String::new(),
                near => format!("; did you mean {}?", near.join(" or ")),
            };
            failure(404, "unknown", format!("no service or revision is named `{name}`{hint}"), near, None)
        }
        Refused::TooEarly { revision, since: Some(since) } => {
            let since = clock::to_wall(since);
            let asked = at.map(|at| format!(", after the requested time {}", time::rfc3339(at))).unwrap_or_default();
            let error = format!("the history of {revision} begins at {}{asked}", time::rfc3339(since));
            failure(404, "too_early", error, Vec::new(), Some(since.unix_millis() as f64 / 1000.0))
        }
        Refused::TooEarly { revision, since: None } => {
            failure(404, "too_early", format!("{revision} has no decision yet"), Vec::new(), None)
        }
        Refused::Future => failure(400, "future", "the requested time is in the future".to_owned(), Vec::new(), None),
    }
}

fn failure(code: u16, kind: &str, error: String, near: Vec<String>, since: Option<f64>) -> Answer {
    json(code, &Fault { kind: kind.to_owned(), error, near, since })
}

fn json(code: u16, value: &impl Serialize) -> Answer {
    match serde_json::to_string(value) {
        Ok(body) => Answer { code, json: true, body: body + "\n" },
        Err(error) => Answer { code: 500, json: false, body: format!("{error}\n") },
    }
}

fn pair(text: &str) -> (String, String) {
    let (name, value) = text.split_once('=').unwrap_or((text, ""));
    (decoded(name), decoded(value))
}

/// Percent-decodes. `+` is kept, because it occurs in time zone offsets.
fn decoded(text: &str) -> String {
    let mut bytes = Vec::with_capacity(text.len());
    let mut rest = text.as_bytes();
    while let Some((&first, after)) = rest.split_first() {
        let hex = |at: usize| after.get(at).and_then(|byte| char::from(*byte).to_digit(16));
        match (first, hex(0), hex(1)) {
            (b'%', Some(high), Some(low)) => {
                bytes.push((high * 16 + low) as u8);
                rest = &after[2..];
            }
            _ => {
                bytes.push(first);
                rest = after;
            }
        }
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

/// The request path for a client.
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
        assert_eq!(decoded("a%20b/%C3%BC"), "a b/ü");
        assert_eq!(decoded("%zz%2"), "%zz%2");
        assert_eq!(pair("at=1%3A2+3"), ("at".to_owned(), "1:2+3".to_owned()));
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
