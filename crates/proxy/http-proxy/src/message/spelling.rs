//! The spelling of header names. CGI and WSGI servers read `X_User` as `X-User`.

/// True if apps may take the two names for the same.
#[inline]
pub fn is_same_name(one: &[u8], other: &[u8]) -> bool {
    let normal = |byte: &u8| if *byte == b'_' { b'-' } else { byte.to_ascii_lowercase() };
    one.len() == other.len() && one.iter().map(normal).eq(other.iter().map(normal))
}

/// True for the headers in which a proxy describes its client, in any spelling.
#[inline]
pub fn describes_client(name: &[u8]) -> bool {
    const PREFIX: &[u8] = b"x-forwarded-";
    matches!(name, [b'x' | b'X', ..])
        && (name.get(..PREFIX.len()).is_some_and(|start| is_same_name(start, PREFIX))
            || is_same_name(name, b"x-real-ip"))
}

/// True for such a header with an underscore. No proxy writes that, so it is a client's even if the
/// peer is trusted.
#[inline]
pub(crate) fn is_disguised(name: &[u8]) -> bool {
    describes_client(name) && name.contains(&b'_')
}

/// Spells a name `Like-This`, as Knative does, because some apps are case-sensitive.
#[inline]
pub(crate) const fn capitalize(name: &mut [u8]) {
    let mut starts_word = true;
    let mut at = 0;
    while at < name.len() {
        name[at] = if starts_word { name[at].to_ascii_uppercase() } else { name[at].to_ascii_lowercase() };
        starts_word = name[at] == b'-';
        at += 1;
    }
}
