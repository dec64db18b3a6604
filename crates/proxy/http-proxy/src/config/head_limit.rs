//! The setting for the largest request head.

use crate::admission::memory::HEAD_LIMIT_MAX;
use runtime::config::env::Env;

/// Parses a limit in KiB, and returns it in bytes.
///
/// # Errors
/// When it is no whole number in the range that the servers support.
pub fn head_limit(kib: &str) -> Result<usize, String> {
    let range = 1..=HEAD_LIMIT_MAX >> 10;
    let limit = kib.trim().parse().ok().filter(|kib| range.contains(kib)).map(|kib: usize| kib << 10);
    limit.ok_or_else(|| format!("`{kib}` is not a number of KiB from {} to {}", range.start(), range.end()))
}

/// Reads the variable, and leaves any error in `env`.
pub fn read_head_limit(env: &mut Env) -> Option<usize> {
    env.own("ZEROSCALE_HEAD_KIB_MAX", head_limit)
}
