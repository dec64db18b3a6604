//! Checks of the times and lengths in a recorded state.

/// The largest Unix second that fits in an `i64` of nanoseconds, rounded up.
const SECONDS_MAX: i64 = 9_300_000_000;
/// Maximum buckets or candidates of one window: a day.
pub(super) const BUCKETS_MAX: usize = 86_400;

/// Rejects a second that could overflow time arithmetic.
pub(super) fn second(name: &str, second: i64) -> Result<i64, String> {
    let valid = (-SECONDS_MAX..=SECONDS_MAX).contains(&second);
    valid.then_some(second).ok_or_else(|| format!("`{name}`: {second} is not a valid second"))
}

pub(super) fn candidates(name: &str, all: Vec<(i64, i32)>) -> Result<Vec<(i64, i32)>, String> {
    if all.len() > BUCKETS_MAX {
        return Err(format!("`{name}`: too many candidates ({})", all.len()));
    }
    all.iter().try_for_each(|(at, _)| second(name, *at).map(drop))?;
    Ok(all)
}
