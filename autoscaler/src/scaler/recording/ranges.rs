//! Checks of the times and lengths in a recorded state. Each error message names the `field` that is invalid.

/// The largest Unix second that fits in an `i64` of nanoseconds, rounded up.
const SECONDS_MAX: i64 = 9_300_000_000;
/// The most buckets that one window may have: the seconds of a day.
pub(super) const BUCKETS_MAX: usize = 86_400;

/// Returns `second`, unless it could overflow time arithmetic.
pub(super) fn checked_second(field: &str, second: i64) -> Result<i64, String> {
    if !(-SECONDS_MAX..=SECONDS_MAX).contains(&second) {
        return Err(format!("`{field}`: {second} is not a valid second"));
    }
    Ok(second)
}

/// Returns `candidates`, unless there are too many or one has an invalid time. The candidates are the entries of a
/// sliding window that may yet become its maximum. Each is a bucket index and a pod count.
pub(super) fn checked_candidates(field: &str, candidates: Vec<(i64, i32)>) -> Result<Vec<(i64, i32)>, String> {
    if candidates.len() > BUCKETS_MAX {
        return Err(format!("`{field}`: too many candidates ({})", candidates.len()));
    }
    for &(bucket, _) in &candidates {
        checked_second(field, bucket)?;
    }
    Ok(candidates)
}
