//! Mends the harmless slips in a response's head that nginx or Go's reverse proxy would serve.

use super::lines::{trim_blanks_end, unfold};
use crate::protocol::cause::Cause;
use http::HeaderName;

/// The most bytes of a header's name that an error shows.
const NAME_SHOWN_MAX: usize = 64;

/// Returns a valid head for a whole one that the parser has refused. `is_strict` allows only what Go allows.
#[cold]
pub(super) fn head(head: &[u8], is_strict: bool) -> Result<Vec<u8>, Cause> {
    let head = unfold(head).ok_or("a folded line continues the status, Content-Length, Transfer-Encoding or Host")?;
    let mut lines = head.split(|byte| *byte == b'\n').map(without_carriage_returns);
    let mut out = status_line(lines.next().unwrap_or_default()).ok_or("malformed HTTP response")?;
    for line in lines.filter(|line| !line.is_empty()) {
        if header(line, is_strict, &mut out).is_none() {
            // The value stays out of the log, because it may be a secret.
            let name = line.trim_ascii().split(|byte| b": =".contains(byte)).next().unwrap_or_default();
            let name = name[..name.len().min(NAME_SHOWN_MAX)].escape_ascii();
            return Err(format!("invalid response header `{name}`").into());
        }
    }
    out.extend_from_slice(b"\r\n");
    Ok(out)
}

fn without_carriage_returns(mut line: &[u8]) -> &[u8] {
    while let Some(shorter) = line.strip_suffix(b"\r") {
        line = shorter;
    }
    line
}

fn status_line(line: &[u8]) -> Option<Vec<u8>> {
    let (version, rest) = match line.strip_prefix(b"HTTP/")? {
        [b'1', b'.', b'0', b' ', rest @ ..] => (b"HTTP/1.0 ", rest),
        [b'1'..=b'9', b'.', b'0'..=b'9', b' ', rest @ ..] => (b"HTTP/1.1 ", rest),
        _ => return None,
    };
    let (code, reason) = rest.trim_ascii_start().split_at_checked(3)?;
    let is_code = code.iter().all(u8::is_ascii_digit) && !reason.first().is_some_and(u8::is_ascii_digit);
    if !is_code || may_hide_a_line(line) {
        return None;
    }
    let mut out = [&version[..], code, b" "].concat();
    end_line(reason.trim_ascii(), &mut out);
    Some(out)
}

/// Writes the header, or drops it if it has no valid name. `None` refuses the response.
fn header(line: &[u8], is_strict: bool, out: &mut Vec<u8>) -> Option<()> {
    let colon = line.iter().position(|byte| *byte == b':');
    let (name, colon_and_value) = line.split_at(colon.unwrap_or(line.len()));
    let has_valid_value = colon.is_some() && !colon_and_value.iter().any(is_control);
    let is_valid = has_valid_value && HeaderName::from_bytes(name).is_ok();
    let is_served_by_go =
        has_valid_value && name.iter().all(|byte| *byte == b' ' || HeaderName::from_bytes(&[*byte]).is_ok());
    if may_hide_a_line(line) || (!is_valid && resembles_framing(line)) || (is_strict && !is_served_by_go) {
        return None;
    }
    // Go drops a header with a space before its colon, where browsers read it.
    let name = if is_strict { name } else { trim_blanks_end(name) };
    if colon.is_some() && HeaderName::from_bytes(name).is_ok() {
        out.extend_from_slice(name);
        end_line(colon_and_value, out);
    }
    Some(())
}

/// Some parsers end a line at these bytes.
fn may_hide_a_line(line: &[u8]) -> bool {
    line.contains(&b'\r') || line.contains(&0)
}

fn resembles_framing(line: &[u8]) -> bool {
    let letters: Vec<u8> = line.iter().filter(|byte| byte.is_ascii_alphabetic()).map(u8::to_ascii_lowercase).collect();
    letters.starts_with(b"contentlength") || letters.starts_with(b"transferencoding")
}

fn is_control(byte: &u8) -> bool {
    byte.is_ascii_control() && *byte != b'\t'
}

/// Writes the rest of a line, with spaces in place of control bytes.
fn end_line(text: &[u8], out: &mut Vec<u8>) {
    out.extend(text.iter().map(|byte| if is_control(byte) { b' ' } else { *byte }));
    out.extend_from_slice(b"\r\n");
}
