//! Released code that no program uses, kept so that its users compile.

pub mod hpa;
pub(crate) mod sks;

use crate::annotations::RequestedScaling;
use crate::pa::PodAutoscaler;

#[doc(hidden)]
impl PodAutoscaler {
    /// The released name of [`PodAutoscaler::requested_scaling`].
    pub fn wish(&self) -> RequestedScaling<'_> {
        self.requested_scaling()
    }
}
