//! Finds the end of a head and unfolds obsolete line folding.

/// How much of an incomplete head has been scanned, so that it is not reparsed after every read.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Scan {
    looked: usize,
    pub(super) unfinished: bool,
}

impl Scan {
    /// Length of the head, its empty line included, once that is there.
    pub(super) fn end(&mut self, input: &[u8]) -> Option<usize> {
        let from = self.looked.min(input.len());
        let mut line_ends = memchr::memchr_iter(b'\n', &input[from..]).map(|at| from + at);
        let end = line_ends.find(|at| input[..*at].ends_with(b"\n") || input[..*at].ends_with(b"\n\r"));
        self.looked = input.len();
        end.map(|at| at + 1)
    }

    /// From now on, look for the end first.
    pub(super) fn wait(&mut self) {
        self.unfinished = true;
    }
}

/// The length of the empty lines before a head. Some clients send them after a body.
pub(super) fn empty_lines(input: &[u8]) -> usize {
    let mut at = 0;
    loop {
        match &input[at..] {
            [b'\n', ..] => at += 1,
            [b'\r', b'\n', ..] => at += 2,
            _ => return at,
        }
    }
}

/// True if a line begins with a blank: a folded field, or no HTTP at all.
pub(super) fn has_fold(input: &[u8]) -> bool {
    input.windows(2).any(|pair| pair[0] == b'\n' && is_blank(pair[1]))
}

fn is_blank(byte: u8) -> bool {
    byte == b' ' || byte == b'\t'
}

pub(super) fn trim_blanks_end(line: &[u8]) -> &[u8] {
    let length = line.iter().rposition(|byte| !is_blank(*byte)).map_or(0, |last| last + 1);
    &line[..length]
}

/// A line without its line ending and outer blanks. A bare CR or any other control stays, so that the parser refuses it.
fn content(line: &[u8]) -> &[u8] {
    let line = line.strip_suffix(b"\r\n").or_else(|| line.strip_suffix(b"\n")).unwrap_or(line);
    let start = line.iter().take_while(|byte| is_blank(**byte)).count();
    trim_blanks_end(&line[start..])
}

/// Joins folded lines with a space. `None` if no header precedes the fold, or if that header
/// affects framing or routing, where parsers could disagree.
pub(super) fn unfold(head: &[u8]) -> Option<Vec<u8>> {
    let mut out = Vec::with_capacity(head.len());
    let mut last_field = None;
    for (number, line) in head.split_inclusive(|byte| *byte == b'\n').enumerate() {
        if !line.first().is_some_and(|byte| is_blank(*byte)) {
            last_field = (number > 0).then_some(out.len());
            out.extend_from_slice(line);
            continue;
        }
        let field_start = last_field?;
        let field = &out[field_start..];
        if [&b"content-length:"[..], b"transfer-encoding:", b"host:"]
            .iter()
            .any(|name| field.get(..name.len()).is_some_and(|start| start.eq_ignore_ascii_case(name)))
        {
            return None;
        }
        out.truncate(field_start + content(field).len());
        let more = content(line);
        if !more.is_empty() {
            out.push(b' ');
        }
        out.extend_from_slice(more);
        out.extend_from_slice(b"\r\n");
    }
    Some(out)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn folds_are_joined_by_one_space() {
        for (head, whole) in [
            (&b"GET / HTTP/1.1\r\nX-A: 1\r\n  2\r\n\r\n"[..], &b"GET / HTTP/1.1\r\nX-A: 1 2\r\n\r\n"[..]),
            (b"GET / HTTP/1.1\nX-A: 1 \n\t2\n \n 3\nB: c\n\n", b"GET / HTTP/1.1\nX-A: 1 2 3\r\nB: c\n\n"),
            (b"GET / HTTP/1.1\r\nX-A:\r\n 2\r\n\r\n", b"GET / HTTP/1.1\r\nX-A: 2\r\n\r\n"),
            (b"GET / HTTP/1.1\r\nX-A: to:\r\n me\r\n\r\n", b"GET / HTTP/1.1\r\nX-A: to: me\r\n\r\n"),
        ] {
            assert_eq!(unfold(head).unwrap().escape_ascii().to_string(), whole.escape_ascii().to_string());
        }
    }

    #[test]
    fn ambiguous_folds_are_refused() {
        for head in [
            &b"GET / HTTP/1.1\r\n X-A: 1\r\n\r\n"[..],
            b" GET / HTTP/1.1\r\n\r\n",
            b"GET / HTTP/1.1\r\nTransfer-Encoding:\r\n chunked\r\n\r\n",
            b"GET / HTTP/1.1\r\ncontent-length: 1\r\n 2\r\n\r\n",
            b"GET / HTTP/1.1\r\nHOST: a\r\n b\r\n\r\n",
        ] {
            assert!(unfold(head).is_none(), "{}", head.escape_ascii());
        }
    }

    #[test]
    fn a_fold_reaches_no_earlier_header_and_hides_no_control() {
        let before = "GET / HTTP/1.1\r\nTransfer-Encoding:\r\n";
        let controls = |head: &str| head.replace("\r\n", "\n").matches(['\r', '\x0c']).count();
        for seed in 0..5000 {
            let mut random = fastrand::Rng::with_seed(seed);
            let pieces = ["\r", "\n", "\r\n", " ", "\t", "\x0c", "a:", "chunked"];
            let lines: String = (0..8).filter_map(|_| random.choice(pieces)).collect();
            let input = format!("{before}{lines}\n\n");
            let head = &input[..Scan::default().end(input.as_bytes()).unwrap()];
            let Some(whole) = unfold(head.as_bytes()) else { continue };
            let whole = String::from_utf8(whole).unwrap();
            assert!(whole.starts_with(before), "{head:?} became {whole:?}");
            assert_eq!(controls(&whole), controls(head), "{head:?} became {whole:?}");
        }
    }

    #[test]
    fn the_end_of_a_head_is_found_in_pieces() {
        for head in [&b"GET / HTTP/1.1\r\nA: 1\r\n\r\nbody\n\n"[..], b"GET / HTTP/1.1\nA: 1\n\nbody\n\n"] {
            let end = head.windows(4).position(|four| four == b"body").unwrap();
            for step in 1..head.len() {
                let mut scan = Scan::default();
                let found = (0..=head.len()).step_by(step).find_map(|length| scan.end(&head[..length]));
                assert_eq!(found.or_else(|| scan.end(head)), Some(end), "step {step}");
            }
        }
    }
}
