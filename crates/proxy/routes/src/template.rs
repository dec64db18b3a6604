//! URLs and paths with nginx's variables, such as `https://$host/login?rd=$escaped_request_uri` or `/$2`.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use std::borrow::Cow;
use std::str::FromStr;

const TEXT_MAX: usize = 4096;
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
/// What would end a query parameter, or change its value.
const IN_QUERY: &AsciiSet = &AsciiSet::EMPTY.add(b'&').add(b';').add(b'+').add(b'=');

/// A part of the request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Variable {
    Scheme,
    /// Without the port.
    Host,
    HostAndPort,
    /// Path and query.
    Target,
    Path,
    /// Without the `?`.
    Query,
    /// `?` if there is a query.
    QueryMark,
    Method,
    /// A group of the path's pattern.
    Group(usize),
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Piece {
    Text(Box<str>),
    Verbatim(Variable),
    EscapedTarget,
    /// A part of the path that goes into the query.
    InQuery(Variable),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Template(Vec<Piece>);

impl FromStr for Template {
    type Err = String;

    fn from_str(text: &str) -> Result<Template, String> {
        if text.is_empty() || text.len() > TEXT_MAX {
            return Err(format!("must have between 1 and {TEXT_MAX} bytes"));
        }
        if !text.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err(format!("{text:?} must be percent-encoded, without blanks"));
        }
        let mut pieces = Vec::new();
        let mut rest = text;
        let mut in_query = false;
        while let Some((before, after)) = rest.split_once('$') {
            in_query |= before.contains('?');
            let (name, after) = name(after);
            let piece = match variable(name) {
                Some(variable @ (Variable::Group(_) | Variable::Path)) if in_query => Piece::InQuery(variable),
                Some(variable) => Piece::Verbatim(variable),
                None if name == "escaped_request_uri" => Piece::EscapedTarget,
                None => return Err(format!("the variable ${name} is not supported")),
            };
            pieces.extend([Piece::Text(before.into()), piece]);
            rest = after;
        }
        pieces.push(Piece::Text(rest.into()));
        Ok(Template(pieces))
    }
}

/// The name after a `$`, and what follows it.
fn name(text: &str) -> (&str, &str) {
    if let Some(braced) = text.strip_prefix('{').and_then(|rest| rest.split_once('}')) {
        return braced;
    }
    let end = match text.starts_with(|first: char| first.is_ascii_digit()) {
        true => 1,
        false => text.find(|next: char| !next.is_ascii_alphanumeric() && next != '_').unwrap_or(text.len()),
    };
    text.split_at(end)
}

fn variable(name: &str) -> Option<Variable> {
    Some(match name {
        "scheme" | "pass_access_scheme" => Variable::Scheme,
        "host" => Variable::Host,
        "http_host" | "best_http_host" => Variable::HostAndPort,
        "request_uri" => Variable::Target,
        "uri" => Variable::Path,
        "args" | "query_string" => Variable::Query,
        "is_args" => Variable::QueryMark,
        "request_method" => Variable::Method,
        _ => Variable::Group(name.parse().ok().filter(|group| (1..=9).contains(group))?),
    })
}

impl Template {
    pub fn expand<'v>(&self, value: impl Fn(Variable) -> Cow<'v, str>) -> String {
        let mut text = String::new();
        for piece in &self.0 {
            match piece {
                Piece::Text(literal) => text.push_str(literal),
                Piece::Verbatim(variable) => text.push_str(&value(*variable)),
                Piece::EscapedTarget => text.extend(utf8_percent_encode(&value(Variable::Target), RESERVED)),
                Piece::InQuery(variable) => text.extend(utf8_percent_encode(&value(*variable), IN_QUERY)),
            }
        }
        text
    }

    /// True if it ends in a `?` of its own.
    pub fn drops_query(&self) -> bool {
        matches!(self.0.last(), Some(Piece::Text(text)) if text.ends_with('?'))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variables_are_replaced_and_cannot_add_parameters() {
        let value = |variable| match variable {
            Variable::Group(1) => "a&admin=1".into(),
            Variable::Target => "/x?y=1".into(),
            other => format!("{other:?}").into(),
        };
        for (text, expanded) in [
            ("/$1/$12", "/a&admin=1/a&admin=12"),
            ("/?id=$1", "/?id=a%26admin%3D1"),
            ("$scheme://${host}x/?rd=$escaped_request_uri", "Scheme://Hostx/?rd=%2Fx%3Fy%3D1"),
        ] {
            assert_eq!(text.parse::<Template>().unwrap().expand(value), expanded);
        }
        for bad in ["", "/$", "/$0", "/$cookie_id", "/a b", "/a\r\nb: c", "/${host"] {
            assert!(bad.parse::<Template>().is_err(), "{bad}");
        }
    }
}
