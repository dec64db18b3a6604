//! What a platform reports of a dozing pod.

use crate::moment::Moment;
use std::collections::BTreeMap;

/// The state of a dozing pod.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Doze {
    pub since: Moment,
    /// Bytes in memory before the reclaim and after the warm-up, once both are measured.
    pub memory: Option<(u64, u64)>,
    pub problems: Problems,
}

/// Why less came back than could have: a message for each reason code.
pub type Problems = BTreeMap<String, String>;
