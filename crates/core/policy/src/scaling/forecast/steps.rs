//! Numbers the loads that a forecast can try, so that a binary search can work on integers.
//!
//! Step 0 is no load. The further steps are the numbers with four significant digits, in ascending order: 0.001,
//! 0.001001, 0.001002, and so on.

/// The steps in one power of ten, which have the digits 1000 to 9999.
const STEPS_PER_DECADE: u32 = 9000;
/// The power of ten that turns the digits 1000 into the lowest load, 0.001.
const LOWEST_EXPONENT: i32 = -6;
const DECADES: u32 = 12;

/// The highest step.
pub(super) const STEP_MAX: u32 = STEPS_PER_DECADE * DECADES;

/// Returns the load of the highest step.
pub(super) fn max_load() -> f64 {
    load_at(STEP_MAX)
}

/// Returns the load of `step`.
pub(super) fn load_at(step: u32) -> f64 {
    let Some(index) = step.checked_sub(1) else { return 0.0 };
    let digits = f64::from(1000 + index % STEPS_PER_DECADE);
    let exponent = LOWEST_EXPONENT + i32::try_from(index / STEPS_PER_DECADE).unwrap_or(0);
    // A negative power of ten is inexact. Dividing by the positive power gives the float nearest to the decimal value.
    if exponent < 0 { digits / 10_f64.powi(-exponent) } else { digits * 10_f64.powi(exponent) }
}

/// Returns the highest step whose load is at most `load`.
pub(super) fn step_of(load: f64) -> u32 {
    let mut low = 0;
    let mut high = STEP_MAX;
    while low < high {
        let middle = (low + high).div_ceil(2);
        if load_at(middle) <= load { low = middle } else { high = middle - 1 }
    }
    low
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_step_is_the_next_number_of_four_digits() {
        assert_eq!(
            (load_at(0), load_at(1), load_at(2), load_at(9000), load_at(9001)),
            (0.0, 0.001, 0.001001, 0.009999, 0.01)
        );
        assert_eq!((load_at(step_of(14.0)), load_at(step_of(14.0) + 1), max_load()), (14.0, 14.01, 999_900_000.0));
        for step in (0..=STEP_MAX).step_by(997) {
            assert_eq!(step_of(load_at(step)), step);
        }
        assert_eq!((step_of(0.0005), step_of(1e12), step_of(7.0009)), (0, STEP_MAX, step_of(7.0)));
    }
}
