//! What a platform reports about a dozing pod.

use crate::moment::Moment;
use std::collections::BTreeMap;

/// The state of a dozing pod.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Doze {
    /// When the pod began to doze.
    pub since: Moment,
    /// The pod's memory in bytes before it was paged out and after its warm-up, once both are measured.
    pub memory: Option<(u64, u64)>,
    pub problems: Problems,
}

/// The reasons why a doze freed less memory than it could have, as a message for each reason code.
pub type Problems = BTreeMap<String, String>;
