//! The escaping functions of Go's templates.

use model::compat::Compat;
use std::fmt::Write;
use unicode_properties::{GeneralCategoryGroup, UnicodeGeneralCategory};

/// `js`: escapes for a JavaScript string. Like Knative, strict mode writes `\'` and five-digit escapes, which are
/// invalid JSON. The default mode writes `\u0027` and surrogate pairs.
pub(super) fn js(out: &mut String, text: &str, compat: Compat) {
    let mut rest = text;
    loop {
        let (safe, tail) =
            rest.split_at(rest.bytes().position(|byte| !JS_SAFE[usize::from(byte)]).unwrap_or(rest.len()));
        out.push_str(safe);
        let mut chars = tail.chars();
        match chars.next() {
            None => return,
            Some('\\') => out.push_str("\\\\"),
            Some('"') => out.push_str("\\\""),
            Some('\'') if compat == Compat::Strict => out.push_str("\\'"),
            Some(c) if !c.is_ascii() && is_print(c) => out.push(c),
            Some(c) if compat == Compat::Strict => code(out, u32::from(c)),
            Some(c) => c.encode_utf16(&mut [0; 2]).iter().for_each(|unit| code(out, u32::from(*unit))),
        }
        rest = chars.as_str();
    }
}

/// The ASCII bytes that `js` leaves alone.
const JS_SAFE: [bool; 256] = {
    let mut safe = [false; 256];
    let mut byte = b' ';
    while byte.is_ascii() {
        safe[byte as usize] = !matches!(byte, b'\\' | b'"' | b'\'' | b'<' | b'>' | b'&' | b'=');
        byte += 1;
    }
    safe
};

fn code(out: &mut String, code: u32) {
    let _ = write!(out, "\\u{code:04X}");
}

/// Letters, marks, numbers, punctuation, symbols and the plain space, as
/// Go's `unicode.IsPrint`.
pub(super) fn is_print(c: char) -> bool {
    c == ' ' || !matches!(c.general_category_group(), GeneralCategoryGroup::Separator | GeneralCategoryGroup::Other)
}

/// `html`.
pub(super) fn html(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '"' => out.push_str("&#34;"),
            '\'' => out.push_str("&#39;"),
            '&' => out.push_str("&amp;"),
            '<' => out.push_str("&lt;"),
            '>' => out.push_str("&gt;"),
            '\0' => out.push('\u{fffd}'),
            c => out.push(c),
        }
    }
    out
}

/// `urlquery`.
pub(super) fn query(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for byte in text.bytes() {
        match byte {
            b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'-' | b'_' | b'.' | b'~' => out.push(char::from(byte)),
            b' ' => out.push('+'),
            byte => {
                let _ = write!(out, "%{byte:02X}");
            }
        }
    }
    out
}

/// A string as Go's `%q` writes it.
pub(super) fn quoted(text: &str) -> String {
    let mut out = String::from("\"");
    for c in text.chars() {
        match c {
            '"' => out.push_str("\\\""),
            '\\' => out.push_str("\\\\"),
            '\u{7}' => out.push_str("\\a"),
            '\u{8}' => out.push_str("\\b"),
            '\u{c}' => out.push_str("\\f"),
            '\n' => out.push_str("\\n"),
            '\r' => out.push_str("\\r"),
            '\t' => out.push_str("\\t"),
            '\u{b}' => out.push_str("\\v"),
            c if is_print(c) => out.push(c),
            c if c < ' ' || c == '\u{7f}' => {
                let _ = write!(out, "\\x{:02x}", u32::from(c));
            }
            c if u32::from(c) < 0x1_0000 => {
                let _ = write!(out, "\\u{:04x}", u32::from(c));
            }
            c => {
                let _ = write!(out, "\\U{:08x}", u32::from(c));
            }
        }
    }
    out.push('"');
    out
}
