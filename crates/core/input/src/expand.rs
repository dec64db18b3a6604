//! Expands `$(NAME)` as the kubelet does. A reference to an unknown variable stays as it is, and `$$` is a literal `$`.

/// Linux's limit on one variable.
const VARIABLE_BYTES_MAX: usize = 128 << 10;

/// The result ends soon after `bytes_max`. Variables that each repeat the previous one would otherwise grow exponentially.
pub fn bytes(text: &[u8], bytes_max: usize, mut value: impl FnMut(&[u8]) -> Option<Vec<u8>>) -> Vec<u8> {
    let mut rest = text;
    let mut whole = Vec::new();
    while !rest.is_empty() && whole.len() <= bytes_max {
        if rest.starts_with(b"$(")
            && let Some(end) = rest.iter().position(|byte| *byte == b')')
        {
            whole.extend(value(&rest[2..end]).unwrap_or_else(|| rest[..=end].to_vec()));
            rest = &rest[end + 1..];
        } else {
            whole.push(rest[0]);
            rest = rest.strip_prefix(b"$$").unwrap_or(&rest[1..]);
        }
    }
    whole
}

/// Expands the value of a variable.
pub fn variable(text: &str, mut value: impl FnMut(&str) -> Option<String>) -> String {
    let whole = bytes(text.as_bytes(), VARIABLE_BYTES_MAX, |name| value(str::from_utf8(name).ok()?).map(Vec::from));
    String::from_utf8_lossy(&whole).into_owned()
}

/// Returns the names that `text` refers to.
pub fn references(text: &str) -> Vec<String> {
    let mut names = Vec::new();
    variable(text, |name| {
        names.push(name.to_owned());
        None
    });
    names
}
