//! Recognises credentials with which a server may log in a whole connection, and not only one request.

use super::fields::Fields;
use super::name::Name;

const SCHEMES: [&[u8]; 4] = [b"ntlm", b"negotiate", b"nego2", b"kerberos"];

/// True for such a value of `Authorization`.
#[inline]
pub fn is_connection_bound(value: &[u8]) -> bool {
    SCHEMES.iter().any(|scheme| value.get(..scheme.len()).is_some_and(|start| start.eq_ignore_ascii_case(scheme)))
}

/// True if a request with these headers may log its connection in.
#[inline]
pub(crate) fn binds_connection(fields: &Fields) -> bool {
    fields.get_all(Name::Authorization).any(is_connection_bound)
}
