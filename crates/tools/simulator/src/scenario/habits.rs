//! Loads that only the tests and sweeps describe.

/// What open clients and their app do beyond the keys of a file.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Habits {
    /// Each second's requests arrive together, in this step of the second.
    pub paced_at: Option<u64>,
    /// The first request in each slot of a new pod takes so many seconds longer.
    pub warm_up: f64,
}
