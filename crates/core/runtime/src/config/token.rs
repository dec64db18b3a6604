//! Bearer tokens from a file.

use http::header::{AUTHORIZATION, HeaderName, HeaderValue};
use std::path::Path;

/// The `authorization` header for the token in `file`, if there is a file.
/// Read it for each call, because the kubelet replaces a token before it expires.
///
/// # Errors
/// When the file cannot be read or holds no token.
pub fn headers(file: Option<&Path>) -> Result<Vec<(HeaderName, HeaderValue)>, String> {
    let Some(file) = file else { return Ok(Vec::new()) };
    let failed = |error: &dyn std::fmt::Display| format!("ZEROSCALE_TOKEN_FILE: {}: {error}", file.display());
    let token = input::read_text(file, 1).map_err(|error| failed(&error))?;
    let value = HeaderValue::try_from(format!("Bearer {}", token.trim())).map_err(|error| failed(&error))?;
    Ok(vec![(AUTHORIZATION, value)])
}
